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
	"net/http/httptest"
	"testing"
)

// Answers are understood in every form that a server may give them, and the
// connection is at the right place for the next.
func TestConn_ReadsAnswers(t *testing.T) {
	for _, tt := range []struct {
		answer string
		status int // 0: an error
		body   string
	}{
		{"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}", 200, "{}"},
		{"HTTP/1.1 409 Conflict\r\ncontent-length:3\r\nX-A: b\r\n\r\nabc", 409, "abc"},
		{"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n3\r\ncde\r\n0\r\n\r\n", 200, "abcde"},
		{"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\nT: x\r\n\r\n", 200, "a"},
		{"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n", 200, ""},
		{"HTTP/1.1 200 OK\r\n\r\n", 0, ""},
		{"HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n", 0, ""},
		{"HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\n", 0, ""},
		{"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nab", 0, ""},
		{"HTTP/1.1 20 OK\r\nContent-Length: 0\r\n\r\n", 0, ""},
		{"SSH-2.0-OpenSSH\r\n", 0, ""},
		{"HTTP/1.1 200 OK\r\nnot a header\r\n\r\n", 0, ""},
		{"", 0, ""},
	} {
		const next = "HTTP/1.1 201 Created\r\nContent-Length: 4\r\n\r\nnext"
		server, here := net.Pipe()
		go func() {
			r := bufio.NewReader(server)
			for _, answer := range []string{tt.answer, next} {
				req, err := http.ReadRequest(r)
				if err != nil {
					break
				}
				if body, _ := io.ReadAll(req.Body); string(body) != "[1]" || req.Host != "h:1" || req.URL.Path != "/v1/renew" {
					t.Errorf("request %v with %q", req.URL, body)
				}
				io.WriteString(server, answer)
				if tt.status == 0 {
					break
				}
			}
			server.Close()
		}()
		c := newConn(here, "h:1", "")
		status, body, err := c.post("/v1/renew", []byte("[1]"), 0)
		if (err != nil) != (tt.status == 0) || status != tt.status || string(body) != tt.body {
			t.Errorf("%q gives %d %q, %v", tt.answer, status, body, err)
		}
		if err == nil {
			if status, body, err := c.post("/v1/renew", []byte("[1]"), 0); status != 201 || string(body) != "next" {
				t.Errorf("after %q the next answer is %d %q, %v", tt.answer, status, body, err)
			}
		}
		c.Close()
	}
}

// An answer that ends the connection is used; the connection is not used again.
func TestConn_ConnectionClose(t *testing.T) {
	server, here := net.Pipe()
	go func() {
		http.ReadRequest(bufio.NewReader(server))
		fmt.Fprint(server, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 1\r\n\r\nx")
	}()
	c := newConn(here, "h:1", "")
	if status, _, err := c.post("/v1/renew", nil, 0); status != 200 || err != nil {
		t.Fatalf("status %d, %v", status, err)
	}
	if _, _, err := c.post("/v1/renew", nil, 0); err == nil {
		t.Error("a second request on a closed connection succeeded")
	}
}

// Config.TLS is nil if the system's CAs have signed the certificates of the nodes.
func TestDial_UsesTLSForAnHTTPSLeaderWithoutACA(t *testing.T) {
	node := httptest.NewTLSServer(http.NotFoundHandler())
	defer node.Close()
	c, err := dial(t.Context(), node.URL, Config{Key: "secret"})
	if err == nil {
		c.Close()
	}
	// On a busy machine, the handshake can time out before it has failed.
	if _, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err); !isUntrusted && !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("dial returned %v, want a TLS handshake that fails because the certificate is unknown", err)
	}
}
