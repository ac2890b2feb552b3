package fence_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"leasehold/fence"
)

// A client that is paused in the middle of its request body does not block a newer holder. The newer
// token overtakes the paused request: its read of the body fails, and its context ends with ErrStale.
func TestMiddleware_PausedClientDoesNotBlockANewerHolder(t *testing.T) {
	entered := make(chan struct{}, 1)
	overtaken := make(chan error, 1)
	server := httptest.NewServer(wrap(t, inMemory(), func(w http.ResponseWriter, r *http.Request) {
		entered <- struct{}{}
		if _, err := io.ReadAll(r.Body); err != nil {
			<-r.Context().Done() // reads fail a moment before the context ends
			overtaken <- context.Cause(r.Context())
			w.WriteHeader(http.StatusConflict)
		}
	}))
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "PUT /doc HTTP/1.1\r\nHost: x\r\nFencing-Token: 33\r\nContent-Length: 100\r\n\r\nhalf of i")
	<-entered
	for _, token := range []string{"34", "35", "36"} {
		r, err := http.NewRequest(http.MethodPut, server.URL+"/doc", strings.NewReader("all of it"))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set(fence.TokenHeader, token)
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		<-entered
		if resp.StatusCode != http.StatusOK { // a request that waits for the paused client gets 503
			t.Errorf("the request with token %s got status %d, want 200", token, resp.StatusCode)
		}
	}
	if err := <-overtaken; !errors.Is(err, fence.ErrStale) {
		t.Errorf("the context of the paused request has the cause %v, want ErrStale", err)
	}
}

// After a newer token has overtaken a request, the connection can serve further requests, and their
// contexts are not cancelled. It does not matter how much of the body the overtaken handler had read.
func TestMiddleware_Overtaken_KeepsTheConnectionUsable(t *testing.T) {
	for name, read := range map[string]func(io.ReadCloser){
		"all":     func(b io.ReadCloser) { _, _ = io.Copy(io.Discard, b) },
		"nothing": func(io.ReadCloser) {},
		"a part":  func(b io.ReadCloser) { _, _ = io.ReadFull(b, make([]byte, 2)) },
		"closed":  func(b io.ReadCloser) { b.Close() },
	} {
		for _, framing := range []string{"Content-Length: 4\r\n\r\ntext", "Transfer-Encoding: chunked\r\n\r\n4\r\ntext\r\n0\r\n\r\n", "Content-Length: 0\r\n\r\n"} {
			t.Run(name+" of "+framing, func(t *testing.T) { sameConnection(t, read, framing) })
		}
	}
}

func sameConnection(t *testing.T, read func(io.ReadCloser), framing string) {
	entered := make(chan struct{}, 1)
	config := inMemory()
	config.AllowMissing = true
	server := httptest.NewServer(wrap(t, config, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(fence.TokenHeader) == "33" {
			read(r.Body)
			entered <- struct{}{}
			<-r.Context().Done()
			if _, err := io.Copy(io.Discard, r.Body); err != nil && !errors.Is(err, fence.ErrStale) && !errors.Is(err, http.ErrBodyReadAfterClose) {
				t.Errorf("reading the rest of the body returned %v, want ErrStale", err)
			}
		} else if err := r.Context().Err(); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}))
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	responses := bufio.NewReader(conn)
	for _, header := range []string{"Fencing-Token: 33\r\n", "Fencing-Token: 34\r\n", ""} {
		fmt.Fprintf(conn, "PUT /doc HTTP/1.1\r\nHost: x\r\n%s%s", header, framing)
		if strings.Contains(header, "33") {
			<-entered
			if err := config.Guard.Check("doc", 34); err != nil {
				t.Fatal(err)
			}
		}
		resp, err := http.ReadResponse(responses, nil)
		if err != nil {
			t.Fatalf("reading the response to the request with %q: %v", header, err)
		}
		text, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK || err != nil {
			t.Errorf("the request with %q got %d %s (error %v), want 200", header, resp.StatusCode, text, err)
		}
	}
}

// If a handler responds without reading the body, net/http reads the body itself. When a newer token
// then overtakes the request, net/http mistakes the middleware's read deadline for a disconnect. That
// connection must not be reused, because its next request would have a cancelled context.
func TestMiddleware_OvertakenWhileResponding_DoesNotAffectTheNextRequest(t *testing.T) {
	entered := make(chan struct{}, 1)
	config := inMemory()
	server := httptest.NewServer(wrap(t, config, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(fence.TokenHeader) == "33" {
			if err := http.NewResponseController(w).Flush(); err != nil {
				t.Error(err)
			}
			entered <- struct{}{}
			<-r.Context().Done()
		} else if err := r.Context().Err(); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}))
	defer server.Close()
	client := &http.Client{Transport: &http.Transport{}}
	defer client.CloseIdleConnections()
	for _, token := range []string{"33", "34"} {
		r, err := http.NewRequest(http.MethodPut, server.URL+"/doc", strings.NewReader("text"))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set(fence.TokenHeader, token)
		resp, err := client.Do(r)
		if err != nil {
			t.Fatalf("token %s: %v", token, err)
		}
		if token == "33" {
			<-entered
			if err := config.Guard.Check("doc", 34); err != nil {
				t.Fatal(err)
			}
		}
		text, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK || err != nil && token != "33" { // the overtaken response may be truncated
			t.Errorf("the request with token %s got %d %s (error %v), want 200", token, resp.StatusCode, text, err)
		}
		resp.Body.Close()
	}
}
