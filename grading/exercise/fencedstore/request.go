package fencedstore

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
)

// operation is a read or a write. Its String method describes it in a story.
type operation interface {
	fmt.Stringer
	request() string
}

// read is a read by any client.
type read struct{ file string }

func (r read) String() string { return fmt.Sprintf("a client reads %q", r.file) }

func (r read) request() string { return getRequest(r.file) }

// write is a write of a holder.
type write struct {
	holder, file string
	token        uint64
	value        string
}

func (w write) String() string {
	return fmt.Sprintf("%s writes %s to %q with token %d", w.holder, quote(w.value), w.file, w.token)
}

func (w write) request() string { return putRequest(w.file, strconv.FormatUint(w.token, 10), w.value) }

// The requests are plain text, so that the check decides when each byte is sent.
const commonHeaders = "Host: store\r\nConnection: close\r\n"

func getRequest(file string) string {
	return "GET /files/" + file + " HTTP/1.1\r\n" + commonHeaders + "\r\n"
}

// putRequest omits the header if the token is empty.
func putRequest(file, token, value string) string {
	if token != "" {
		token = "Fencing-Token: " + token + "\r\n"
	}
	return fmt.Sprintf("PUT /files/%s HTTP/1.1\r\n%s%sContent-Length: %d\r\n\r\n%s", file, commonHeaders, token, len(value), value)
}

// quote shortens a value for the story.
func quote(value string) string {
	const longest = 40
	if len(value) <= longest {
		return strconv.Quote(value)
	}
	return fmt.Sprintf("%q (%d bytes)", strings.TrimRight(value[:longest], " ")+"…", len(value))
}

type response struct {
	status int
	body   string
}

func (r response) accepted() bool { return r.status == http.StatusNoContent }

func (r response) String() string {
	switch r.status {
	case http.StatusNoContent:
		return "204 accepted"
	case http.StatusPreconditionFailed:
		return "412 rejected"
	}
	return fmt.Sprintf("%d %s", r.status, quote(r.body))
}

// call is a request in flight. Its goroutine sets the response or the error, and then closes done.
type call struct {
	done     chan struct{}
	response response
	err      error
}

func (c *call) finished() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// send sends a request on a connection of its own.
func (t *trial) send(request string) *call {
	now := make(chan struct{})
	close(now)
	return t.sendUntil(request, now)
}

// sendUntil is like send, but holds back the last byte of the request until finish is closed.
func (t *trial) sendUntil(request string, finish <-chan struct{}) *call {
	c, ctx, address := &call{done: make(chan struct{})}, t.ctx, t.address
	go func() {
		defer close(c.done)
		c.response, c.err = exchange(ctx, address, request, finish)
	}()
	return c
}

func exchange(ctx context.Context, address, request string, finish <-chan struct{}) (response, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return response{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	// A store may respond before it has read everything, so only the response decides.
	last := len(request) - 1
	_, _ = io.WriteString(conn, request[:last])
	select {
	case <-finish:
	case <-ctx.Done():
	}
	_, _ = io.WriteString(conn, request[last:])
	const maxResponse = 2 << 20
	r, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxResponse)), nil)
	if err != nil {
		return response{}, err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	return response{r.StatusCode, string(body)}, err
}
