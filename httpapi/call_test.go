package httpapi

import (
	"fmt"
	"io"
	"net"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/lease"
)

// The server ignores a byte-order mark, which some editors and shells put before a body.
func TestServer_ByteOrderMark(t *testing.T) {
	b := newFake()
	if w := do(t, newServer(t, b), "POST", "/v1/acquire", "\ufeff"+acquireBody); w.Code != 200 || b.calls[0].(lease.Acquire).Name == "" {
		t.Errorf("got %d %s and the backend calls %+v, want 200 and an acquire", w.Code, w.Body, b.calls)
	}
}

// Responses do not escape HTML characters, so a URL with & in a value can be copied as it is.
func TestServer_WritesPlainText(t *testing.T) {
	b := newFake()
	b.view.Lease = &lease.Lease{Name: "jobs/a", Grant: &lease.Grant{Token: 1, Holder: "h", Value: "http://h/?a=<1>&b=2"}}
	if w := do(t, newServer(t, b), "GET", "/v1/leases/jobs/a", ""); !strings.Contains(w.Body.String(), `"value":"http://h/?a=<1>&b=2"`) {
		t.Errorf("got %s, want the value without escapes", w.Body)
	}
}

// A request whose Content-Length is too large is rejected before its body is sent, with or without
// "Expect: 100-continue".
func TestServer_DeclaredTooLarge(t *testing.T) {
	b := newFake()
	inBubble(t, b, func(t *testing.T, _ *Server, l *pipeListener) {
		for _, expect := range []string{"", "Expect: 100-continue\r\n"} {
			conn, began := l.dial(), time.Now()
			send(conn, fmt.Sprintf("POST /v1/acquire HTTP/1.1\r\nHost: h1\r\n%sContent-Length: %d\r\n\r\n", expect, maxBody+1))
			resp, body := receive(t, conn)
			if resp.StatusCode != 413 || time.Since(began) != 0 || !resp.Close {
				t.Errorf("%q: got %d %s after %v, want an immediate 413 that closes the connection", expect, resp.StatusCode, body, time.Since(began))
			}
			conn.Close()
		}
		if len(b.calls) != 0 {
			t.Errorf("the backend was called %d times, want 0", len(b.calls))
		}
		synctest.Wait()
	})
}

// A request whose target is not a path is rejected with an explanation.
func TestServer_NoPath(t *testing.T) {
	s := newServer(t, newFake())
	for request, says := range map[string]string{"OPTIONS *": "whole server", "CONNECT h1:1": "not a proxy"} {
		method, target, _ := strings.Cut(request, " ")
		w := do(t, s, method, target, "")
		if p := problemIn(t, w); w.Code != 400 || p.Field != "path" || !strings.Contains(p.Detail, says) {
			t.Errorf("%s: got %d %+v, want 400 about the path with %q", request, w.Code, p, says)
		}
	}
}

// The server does not execute a write whose client has already disconnected, as happens when the
// node was paused. No client would receive the result.
func TestServer_ClientGaveUpBefore(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("on other systems, unread bytes hide the end of a connection")
	}
	overTCP(t, checkClientGaveUpBefore)
}

func checkClientGaveUpBefore(t *testing.T, l net.Listener, dial func() net.Conn) {
	b := newFake()
	s := newServer(t, b)
	renew := `{"name":"jobs/a","holder":"h","token":12}`
	many := `{"holder":"h","renewals":[{"name":"jobs/a","token":12}]}`
	var conns []net.Conn
	for call, body := range map[string]string{
		"POST /v1/acquire": acquireBody, "POST /v1/renew": renew, "POST /v1/renew-many": many, "POST /v1/batch": batchBody,
		"PUT /v1/registers/r": `{"value":"v"}`, "POST /v1/remove-node": `{"id":"n2"}`, "POST /v1/transfer": `{}`,
		"DELETE /apis/coordination.k8s.io/v1/namespaces/a/leases/b": "",
	} {
		conn := dial()
		fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: h1\r\nContent-Length: %d\r\n\r\n%s", call, len(body), body)
		closeWrite(t, conn)
		conns = append(conns, conn)
	}
	go s.Serve(l)
	defer s.Close()
	for _, conn := range conns {
		_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
		if answer, err := io.ReadAll(conn); err != nil || len(answer) > 0 {
			t.Errorf("got %q, %v, want the connection closed without a response", answer, err)
		}
		conn.Close()
	}
	if len(b.calls) != 0 {
		t.Errorf("the backend received %+v, want no calls", b.calls)
	}
}

// A release is executed even if its client has disconnected, alone or in a batch. Otherwise the
// lease would stay held until its TTL expires.
func TestServer_ReleaseOfClientThatLeft(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("on other systems, unread bytes hide the end of a connection")
	}
	overTCP(t, checkReleaseOfClientThatLeft)
}

func checkReleaseOfClientThatLeft(t *testing.T, l net.Listener, dial func() net.Conn) {
	b := newFake()
	s := newServer(t, b)
	release := `{"name":"jobs/a","holder":"h","token":12}`
	var conns []net.Conn
	for path, body := range map[string]string{
		"release": release, "batch": `{"calls":[{"acquire":` + acquireBody + `},{"release":` + release + `}]}`,
	} {
		conn := dial()
		fmt.Fprintf(conn, "POST /v1/%s HTTP/1.1\r\nHost: h1\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body)
		closeWrite(t, conn)
		conns = append(conns, conn)
	}
	go s.Serve(l)
	defer s.Close()
	for _, conn := range conns {
		_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
		_, _ = io.ReadAll(conn)
		conn.Close()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	want := lease.Release{Name: "jobs/a", Holder: "h", Token: 12}
	asked := func(want any) bool {
		return slices.ContainsFunc(b.calls, func(c any) bool { return reflect.DeepEqual(c, want) })
	}
	if len(b.calls) != 2 || !asked(want) || !asked([]lease.Command{want}) {
		t.Errorf("the backend received %+v, want only the two releases", b.calls)
	}
}
