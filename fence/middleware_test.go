package fence_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/fence"
)

// inMemory returns a configuration whose guard stores no marks.
func inMemory() fence.Config {
	c := fence.DefaultConfig()
	c.Guard.InMemory = true
	return c
}

// wrap returns a handler behind the middleware, with the path as resource.
func wrap(t *testing.T, c fence.Config, next http.HandlerFunc) http.Handler {
	t.Helper()
	c.Resource = func(r *http.Request) string { return strings.TrimPrefix(r.URL.Path, "/") }
	middleware, err := fence.Middleware(c)
	if err != nil {
		t.Fatal(err)
	}
	return middleware(next)
}

// put sends a request with some headers, given as pairs.
func put(h http.Handler, path string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPut, path, nil)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// echo responds with the token that the middleware has accepted.
func echo(w http.ResponseWriter, r *http.Request) {
	token, ok := fence.TokenFrom(r.Context())
	fmt.Fprint(w, token, ok)
}

// A read that a cache serves would not raise the mark, so the former holder could still write after it.
func TestMiddleware_ForbidsCaching(t *testing.T) {
	r, w := httptest.NewRequest(http.MethodGet, "/doc", nil), httptest.NewRecorder()
	r.Header.Set(fence.TokenHeader, "7")
	wrap(t, inMemory(), echo).ServeHTTP(w, r)
	if got := w.Result().Header.Get("Cache-Control"); w.Code != http.StatusOK || got != "no-store" {
		t.Errorf("a read got the status %d and Cache-Control %q, want 200 and no-store", w.Code, got)
	}
}

// Each kind of refusal has its own status, code and fields. The handler runs only for an accepted
// request, and can read its token.
func TestMiddleware_AcceptsOrRefusesEachRequest(t *testing.T) {
	c := inMemory()
	c.Guard.MaxResources = 1
	if err := c.Guard.Check("doc", 7); err != nil {
		t.Fatal(err)
	}
	pinned, open := c, c
	pinned.ClusterID, open.AllowMissing = "c1", true
	const token, cluster = "Fencing-Token", "Fencing-Cluster"
	for _, test := range []struct {
		name    string
		config  fence.Config
		path    string
		headers []string
		status  int
		code    string // the error code, or the body of a successful response
	}{
		{"equal", c, "/doc", []string{token, "7"}, 200, "7 true"},
		{"older", c, "/doc", []string{token, "6"}, 412, "stale_token"},
		{"missing", c, "/doc", nil, 428, "token_required"},
		{"missing, allowed", open, "/doc", nil, 200, "0 false"},
		{"older, missing allowed", open, "/doc", []string{token, "6"}, 412, "stale_token"},
		{"empty, missing allowed", open, "/doc", []string{token, ""}, 400, "invalid_argument"},
		{"zero", c, "/doc", []string{token, "0"}, 400, "invalid_argument"},
		{"leading zero", c, "/doc", []string{token, "07"}, 400, "invalid_argument"},
		{"negative", c, "/doc", []string{token, "-7"}, 400, "invalid_argument"},
		{"plus", c, "/doc", []string{token, "+7"}, 400, "invalid_argument"},
		{"space", c, "/doc", []string{token, "7 "}, 400, "invalid_argument"},
		{"hexadecimal", c, "/doc", []string{token, "0x7"}, 400, "invalid_argument"},
		{"fraction", c, "/doc", []string{token, "7.0"}, 400, "invalid_argument"},
		{"list", c, "/doc", []string{token, "7, 8"}, 400, "invalid_argument"},
		{"too large", c, "/doc", []string{token, "18446744073709551616"}, 400, "invalid_argument"},
		{"long", c, "/doc", []string{token, strings.Repeat("9", 5000)}, 400, "invalid_argument"},
		{"twice", c, "/doc", []string{token, "7", token, "8"}, 400, "invalid_argument"},
		{"guard full", c, "/other", []string{token, "7"}, 429, "too_many_resources"},
		{"no resource", c, "/", []string{token, "7"}, 500, "no_resource"},
		{"cluster not required", c, "/doc", []string{token, "7", cluster, "c9"}, 200, "7 true"},
		{"pinned", pinned, "/doc", []string{token, "7", cluster, "c1"}, 200, "7 true"},
		{"pinned, older", pinned, "/doc", []string{token, "6", cluster, "c1"}, 412, "stale_token"},
		{"pinned, another", pinned, "/doc", []string{token, "9", cluster, "c2"}, 412, "wrong_cluster"},
		{"pinned, none", pinned, "/doc", []string{token, "9"}, 412, "wrong_cluster"},
		{"pinned, two", pinned, "/doc", []string{token, "9", cluster, "c1", cluster, "c2"}, 412, "wrong_cluster"},
		{"largest", c, "/doc", []string{token, "18446744073709551615"}, 200, "18446744073709551615 true"},
		{"older than the largest", c, "/doc", []string{token, "7"}, 412, "stale_token"},
	} {
		t.Run(test.name, func(t *testing.T) {
			called := false
			h := wrap(t, test.config, func(w http.ResponseWriter, r *http.Request) { called = true; echo(w, r) })
			w := put(h, test.path, test.headers...)
			if w.Code != test.status || called != (test.status == 200) {
				t.Fatalf("status %d, handler called: %v; want %d; %s", w.Code, called, test.status, w.Body)
			}
			if test.status == 200 {
				if w.Body.String() != test.code {
					t.Errorf("the handler saw %q, want %q", w.Body, test.code)
				}
				return
			}
			if got := w.Header().Get("Content-Type"); got != "application/problem+json" {
				t.Errorf("Content-Type is %q, want application/problem+json", got)
			}
			var p struct {
				Type, Title, Code, Detail string
				Status                    int
				HighestToken              uint64 `json:"highest_token"`
			}
			if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil {
				t.Fatal(err)
			}
			if p.Code != test.code || p.Status != test.status || p.Type == "" || p.Title == "" || p.Detail == "" || len(p.Detail) > 300 {
				t.Errorf("problem %s, want code %q", w.Body, test.code)
			}
			if (p.HighestToken != 0) != (p.Code == "stale_token") {
				t.Errorf("highest_token = %d with the code %s, want it only with stale_token", p.HighestToken, p.Code)
			}
		})
	}
}

// A request with a newer token reaches its handler only after the older handler has returned or
// panicked. If that takes too long, the response is 503.
func TestMiddleware_NewerWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume := make(chan struct{})
		var order []string
		h := wrap(t, inMemory(), func(_ http.ResponseWriter, r *http.Request) {
			token := r.Header.Get(fence.TokenHeader)
			if token == "33" {
				<-resume
			}
			order = append(order, token)
			if token == "33" {
				panic(http.ErrAbortHandler)
			}
		})
		var all sync.WaitGroup
		all.Go(func() {
			defer func() { _ = recover() }() // as net/http does
			put(h, "/doc", fence.TokenHeader, "33")
		})
		synctest.Wait()
		start := time.Now()
		w := put(h, "/doc", fence.TokenHeader, "34")
		if w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" || time.Since(start) != 10*time.Second {
			t.Errorf("a request behind a blocked handler got %d after %v, want 503 with Retry-After after 10s; %s", w.Code, time.Since(start), w.Body)
		}
		all.Go(func() {
			if w := put(h, "/doc", fence.TokenHeader, "34"); w.Code != http.StatusOK {
				t.Errorf("a request behind a handler that panics got %d, want 200", w.Code)
			}
		})
		synctest.Wait()
		if w := put(h, "/doc", fence.TokenHeader, "33"); w.Code != http.StatusPreconditionFailed {
			t.Errorf("an older request got %d while a newer request waits, want 412", w.Code)
		}
		close(resume)
		all.Wait()
		if got := strings.Join(order, " "); got != "33 34" {
			t.Errorf("order of the writes %q, want 33 34", got)
		}
	})
}

// A client disconnects while its request waits for an older request. The wait ends, and the handler
// never runs for that client. This test uses real connections.
func TestMiddleware_DisconnectEndsTheWait(t *testing.T) {
	entered, resume := make(chan struct{}), make(chan struct{})
	written := make(chan string, 10)
	connected, disconnect := context.WithCancel(t.Context())
	defer disconnect()
	h := wrap(t, inMemory(), func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get(fence.TokenHeader) == "1" {
			close(entered)
			<-r.Context().Done() // the newer request has begun to wait
			disconnect()
			<-resume
		}
		written <- r.Header.Get(fence.TokenHeader)
	})
	disconnected := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.ServeHTTP(w, r)
		if r.Header.Get(fence.TokenHeader) == "2" {
			close(disconnected)
		}
	}))
	defer server.Close()
	send := func(ctx context.Context, token string) (int, error) {
		r, err := http.NewRequestWithContext(ctx, http.MethodPut, server.URL+"/doc", nil)
		if err != nil {
			return 0, err
		}
		r.Header.Set(fence.TokenHeader, token)
		resp, err := (&http.Client{Timeout: time.Minute}).Do(r)
		if err != nil {
			return 0, err
		}
		defer resp.Body.Close()
		_, err = io.Copy(io.Discard, resp.Body)
		return resp.StatusCode, err
	}
	var all sync.WaitGroup
	all.Go(func() {
		if status, err := send(t.Context(), "1"); status != 200 || err != nil {
			t.Errorf("the oldest request got %d (error %v), want 200", status, err)
		}
	})
	<-entered
	if status, err := send(connected, "2"); err == nil {
		t.Errorf("a newer request got %d while the older request is in progress, want no response", status)
	}
	<-disconnected // the server has noticed the disconnect while the older request is still in progress
	close(resume)
	all.Wait()
	if status, err := send(t.Context(), "3"); status != 200 || err != nil {
		t.Errorf("the newest request got %d (error %v), want 200", status, err)
	}
	close(written)
	var order []string
	for token := range written {
		order = append(order, token)
	}
	if got := strings.Join(order, " "); got != "1 3" {
		t.Errorf("the handler ran for the tokens %q, want 1 3", got)
	}
}

// Middleware rejects an incomplete configuration immediately, instead of failing at the first request.
func TestConfig_Validate(t *testing.T) {
	complete := inMemory()
	complete.Resource = func(*http.Request) string { return "a" }
	for name, change := range map[string]func(*fence.Config){
		"Guard":    func(c *fence.Config) { c.Guard = nil },
		"Resource": func(c *fence.Config) { c.Resource = nil },
		"MaxWait":  func(c *fence.Config) { c.MaxWait = 0 },
	} {
		c := complete
		change(&c)
		if _, err := fence.Middleware(c); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("Middleware without %s returned %v, want an error that names the field", name, err)
		}
	}
	if _, err := fence.Middleware(complete); err != nil {
		t.Error(err)
	}
}
