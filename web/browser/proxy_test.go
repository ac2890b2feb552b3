package browser_test

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"sync/atomic"
	"testing"
)

// The proxy serves the leader under a path prefix, and switches to the next leader after a crash.
func TestPageBehindProxy(t *testing.T) {
	c := startCluster(t, 3)
	var leader atomic.Pointer[node]
	leader.Store(c.leader(t))
	proxy := httptest.NewServer(http.StripPrefix("/leasehold", &httputil.ReverseProxy{
		Rewrite:  func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", leader.Load().address },
		ErrorLog: log.New(io.Discard, "", 0),
	}))
	t.Cleanup(proxy.Close)
	p := open(t, proxy.URL+"/leasehold/")
	c.acquire(t, "jobs/before", "alice")
	p.waitForText(t, "#events", "alice holds jobs/before")

	p.mayFail(proxy.URL)
	leader.Load().kill()
	leader.Store(c.leader(t))
	p.waitForText(t, "#headline", leader.Load().id+" leads")
	p.submit(t, "acquire", map[string]string{"name": "jobs/after", "holder": "bob"})
	p.waitForText(t, "#events", "bob holds jobs/after")
}
