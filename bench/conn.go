package bench

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"leasehold/httpapi/wire"
)

// conn is one keep-alive HTTP/1.1 connection that carries one request at a time. It is
// used instead of http.Client because load and servers often share a machine, and http.Client
// takes much more of the CPU that the servers need.
type conn struct {
	net.Conn
	r    *bufio.Reader
	host string
	key  string // of the client; empty if none is asked for

	out []byte // the request, kept for its memory
	in  []byte // the body of the answer, likewise
}

// callTimeout bounds one request. A server answers within 2 s, or that much after the wait
// that it was asked for.
const callTimeout = 5 * time.Second

// maxBody bounds an answer; those of the calls made here are below 10 KB.
const maxBody = 1 << 20

func dial(ctx context.Context, address string, config Config) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var d interface {
		DialContext(ctx context.Context, network, address string) (net.Conn, error)
	} = new(net.Dialer)
	if config.TLS != nil {
		d = &tls.Dialer{Config: config.TLS}
	}
	c, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return newConn(c, address, config.Key), nil
}

func newConn(c net.Conn, host, key string) *conn {
	return &conn{Conn: c, r: bufio.NewReader(c), host: host, key: key}
}

// post sends a request and returns the status and the body of the answer, which is valid
// until the next call. After an error the connection is of no use. wait is how long the
// server was asked to wait.
func (c *conn) post(path string, body []byte, wait time.Duration) (int, []byte, error) {
	if err := c.SetDeadline(time.Now().Add(wait + callTimeout)); err != nil {
		return 0, nil, err
	}
	c.out = append(c.out[:0], "POST "...)
	c.out = append(c.out, path...)
	c.out = append(c.out, " HTTP/1.1\r\nHost: "...)
	c.out = append(c.out, c.host...)
	if c.key != "" {
		c.out = append(c.out, "\r\n"+wire.KeyHeader+": "...)
		c.out = append(c.out, c.key...)
	}
	c.out = append(c.out, "\r\nContent-Type: application/json\r\nContent-Length: "...)
	c.out = strconv.AppendInt(c.out, int64(len(body)), 10)
	c.out = append(c.out, "\r\n\r\n"...)
	c.out = append(c.out, body...)
	if _, err := c.Write(c.out); err != nil {
		return 0, nil, err
	}
	return c.answer()
}

func (c *conn) answer() (int, []byte, error) {
	answer, err := http.ReadResponse(c.r, nil)
	if err != nil {
		return 0, nil, err
	}
	defer answer.Body.Close()
	switch {
	case answer.StatusCode < 200:
		return 0, nil, fmt.Errorf("unexpected response status %s", answer.Status)
	case answer.ContentLength < 0 && len(answer.TransferEncoding) == 0:
		return 0, nil, errors.New("the response has no Content-Length")
	case answer.ContentLength > maxBody:
		return 0, nil, fmt.Errorf("unexpected response length %d", answer.ContentLength)
	}
	if err := c.readBody(answer); err != nil {
		return 0, nil, err
	}
	if answer.Close {
		// The answer counts; the next request fails and finds a new connection.
		c.Close()
	}
	return answer.StatusCode, c.in, nil
}

// readBody reads the whole body, with the memory of the one before.
func (c *conn) readBody(answer *http.Response) (err error) {
	if answer.ContentLength < 0 { // in chunks
		c.in, err = io.ReadAll(io.LimitReader(answer.Body, maxBody))
		return err
	}
	if int64(cap(c.in)) < answer.ContentLength {
		c.in = make([]byte, answer.ContentLength)
	}
	c.in = c.in[:answer.ContentLength]
	_, err = io.ReadFull(answer.Body, c.in)
	return err
}
