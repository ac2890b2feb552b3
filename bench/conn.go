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
	"strings"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/internal/loopback"
)

// conn is one keep-alive HTTP/1.1 connection that carries one request at a time. It is
// used instead of http.Client because load and servers often share a machine, and http.Client
// takes much more of the CPU that the servers need.
type conn struct {
	net.Conn
	r    *bufio.Reader
	host string
	key  string // API key; empty if the nodes do not require one

	out []byte // buffer for the request, reused between calls
	in  []byte // buffer for the response body, reused between calls
}

// callTimeout limits the duration of one request, in addition to any wait in a queue. A server
// responds within 2 s, or within 2 s after the requested wait has ended.
const callTimeout = 5 * time.Second

// maxBody limits the size of a response body. The responses to this package's requests are smaller
// than 10 KB.
const maxBody = 1 << 20

// dial connects to a base URL. Its scheme decides about TLS, as it has for the client that found it.
func dial(ctx context.Context, server string, config Config) (*conn, error) {
	scheme, address, _ := strings.Cut(server, "://")
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	var d interface {
		DialContext(ctx context.Context, network, address string) (net.Conn, error)
	} = loopback.Dialer{}
	if scheme == "https" {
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

// post sends a request and returns the status and body of the response. The body is valid until the
// next call. wait is how long the request may wait in a queue. After an error, the connection must
// not be used again.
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
	return c.readResponse()
}

func (c *conn) readResponse() (int, []byte, error) {
	resp, err := http.ReadResponse(c.r, nil)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode < 200:
		return 0, nil, fmt.Errorf("unexpected response status %s", resp.Status)
	case resp.ContentLength < 0 && len(resp.TransferEncoding) == 0:
		return 0, nil, errors.New("the response has no Content-Length")
	case resp.ContentLength > maxBody:
		return 0, nil, fmt.Errorf("unexpected response length %d", resp.ContentLength)
	}
	if err := c.readBody(resp); err != nil {
		return 0, nil, err
	}
	if resp.Close {
		// This response is still valid. The next request will fail, and the worker will then
		// reconnect.
		c.Close()
	}
	return resp.StatusCode, c.in, nil
}

// readBody reads the whole body into c.in. It reuses the buffer if the length is known.
func (c *conn) readBody(resp *http.Response) (err error) {
	if resp.ContentLength < 0 { // chunked encoding
		c.in, err = io.ReadAll(io.LimitReader(resp.Body, maxBody))
		return err
	}
	if int64(cap(c.in)) < resp.ContentLength {
		c.in = make([]byte, resp.ContentLength)
	}
	c.in = c.in[:resp.ContentLength]
	_, err = io.ReadFull(resp.Body, c.in)
	return err
}
