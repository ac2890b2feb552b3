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

// TestMiddleware_PausedClient ensures that a client that was paused in the middle of
// its body does not keep a newer holder from writing, and that the connection of
// one that was overtaken can be used again.
func TestMiddleware_PausedClient(t *testing.T) {
	entered := make(chan struct{}, 1)
	overtaken := make(chan error, 1)
	server := httptest.NewServer(wrap(t, fence.DefaultConfig(), func(w http.ResponseWriter, r *http.Request) {
		entered <- struct{}{}
		if _, err := io.ReadAll(r.Body); err != nil {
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
			t.Errorf("token %s: status %d", token, resp.StatusCode)
		}
	}
	if err := <-overtaken; !errors.Is(err, fence.ErrStale) {
		t.Errorf("the paused one was told %v, want ErrStale", err)
	}
}

// TestMiddleware_Overtaken_SameConnection ensures that a connection on which a
// request was overtaken serves the next ones, and that their contexts are sound, however
// much of its body the overtaken one had read.
func TestMiddleware_Overtaken_SameConnection(t *testing.T) {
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
	config := fence.DefaultConfig()
	config.AllowMissing = true
	server := httptest.NewServer(wrap(t, config, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(fence.TokenHeader) == "33" {
			read(r.Body)
			entered <- struct{}{}
			<-r.Context().Done()
			if _, err := io.Copy(io.Discard, r.Body); err != nil && !errors.Is(err, fence.ErrStale) && !errors.Is(err, http.ErrBodyReadAfterClose) {
				t.Errorf("reading on: %v, want ErrStale", err)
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
	answers := bufio.NewReader(conn)
	for _, header := range []string{"Fencing-Token: 33\r\n", "Fencing-Token: 34\r\n", ""} {
		fmt.Fprintf(conn, "PUT /doc HTTP/1.1\r\nHost: x\r\n%s%s", header, framing)
		if strings.Contains(header, "33") {
			<-entered
			if err := config.Guard.Check("doc", 34); err != nil {
				t.Fatal(err)
			}
		}
		resp, err := http.ReadResponse(answers, nil)
		if err != nil {
			t.Fatalf("%q: %v", header, err)
		}
		text, err := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK || err != nil {
			t.Errorf("%q: %d %s, %v", header, resp.StatusCode, text, err)
		}
	}
}

// TestMiddleware_Overtaken_WhileItAnswers ensures that the connection of an overtaken request
// is not used again if the server has read its body by itself: it does so when a handler
// answers without reading, and then takes the deadline for the end of the client.
func TestMiddleware_Overtaken_WhileItAnswers(t *testing.T) {
	entered := make(chan struct{}, 1)
	config := fence.DefaultConfig()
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
		if resp.StatusCode != http.StatusOK || err != nil && token != "33" { // that one may be cut off
			t.Errorf("token %s: %d %s, %v", token, resp.StatusCode, text, err)
		}
		resp.Body.Close()
	}
}
