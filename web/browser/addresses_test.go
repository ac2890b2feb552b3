package browser_test

import (
	"bytes"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

func TestUI_MovesFromLocalhostToTheNodesAddress(t *testing.T) {
	c := startCluster(t, 3, steady...)
	home := c.node("n1")
	p := open(t, "about:blank")
	eval[string](p, "location.href = %s", viaLocalhost(home.Address)+"/#events") // unlike navigate, it allows a redirect during the load
	p.waitFor("location.href === %s", home.url+"/#events")
	p.waitForStatus("3 of 3 nodes up")
	p.waitFor("!document.querySelector('.notices')")
}

func viaLocalhost(address string) string {
	return "http://" + strings.Replace(address, "127.0.0.1", "localhost", 1)
}

// A UI that is opened at localhost normally redirects to the node's own address. Through a tunnel it must
// not, because on the browser's machine that address may belong to another program.
func TestUI_StaysAtTheAddressOfATunnel(t *testing.T) {
	c := startCluster(t, 3, append(steady, "--lab")...)
	leader := c.leader()
	follower := c.others(leader)[0]
	for _, n := range []*node{follower, leader} {
		url := viaLocalhost(openTunnel(t, n.Address).address)
		p := open(t, url)
		p.waitForText(".notices", "the browser can reach only "+n.ID)
		p.waitForText(".notices", "gateway --server "+n.Address)
		p.waitForStatus("Leader: "+leader.ID, "3 of 3 nodes up")
		if n == leader {
			checkLeases(p, c, "jobs-")
		}
		if got := eval[string](p, "location.origin"); got != url {
			t.Errorf("the UI has moved from %s to %s", url, got)
		}
		p.navigate("about:blank")
	}
}

func TestUI_ReconnectsAfterASilentBreak(t *testing.T) {
	c := newCluster(t, 1)
	n := c.node("n1")
	tun := openTunnel(t, n.Address)
	n.Args = []string{"serve", "--id", n.ID, "--address", tun.address, "--bind", n.Address, "--data", n.Data, "--cluster", n.ID + "=" + tun.address}
	c.start()
	p := open(t, "http://"+tun.address+"/#events")
	c.acquire("jobs/before", "alice")
	p.waitForText("main", "jobs/before")

	p.expectConnectionErrors("http://" + tun.address)
	tun.setBroken(true)
	p.waitForStatus("No node responds")
	tun.setBroken(false)
	p.waitForStatus("1 of 1 node up")
	c.acquire("jobs/after", "alice")
	p.waitForText("main", "jobs/after")

	// This break is too brief for the UI to report the node as down, but it silences the event stream.
	tun.setBroken(true)
	tun.setBroken(false)
	c.acquire("jobs/later", "alice")
	p.waitForText("main", "jobs/later")
}

func TestUI_FollowsAProxyFromNodeToNode(t *testing.T) {
	c := startCluster(t, 3, append(steady, "--lab")...)
	var target atomic.Pointer[node]
	first := c.leader()
	target.Store(first)
	proxy := httptest.NewServer(http.StripPrefix("/leasehold", &httputil.ReverseProxy{
		Rewrite:  func(r *httputil.ProxyRequest) { r.Out.URL.Scheme, r.Out.URL.Host = "http", target.Load().Address },
		ErrorLog: log.New(io.Discard, "", 0),
	}))
	t.Cleanup(proxy.Close)
	p := open(t, proxy.URL+"/leasehold/")
	p.waitForStatus("Leader: "+first.ID, "3 of 3 nodes up")
	checkLeases(p, c, "before-")

	p.expectConnectionErrors(proxy.URL)
	p.expectStatus(http.StatusBadGateway, "/leasehold/v1/")
	first.kill()
	p.waitForStatus("No node responds")
	second := c.leader()
	target.Store(second)
	p.waitForStatus("Leader: "+second.ID, "2 of 3 nodes up")
	p.waitForText(".notices", "the browser can reach only "+second.ID)
	checkLeases(p, c, "after-")

	// This time the proxy switches while its node keeps running.
	first.start()
	c.waitUntilReady()
	target.Store(first)
	c.call("POST", "/v1/transfer", map[string]string{"to": first.ID}, nil)
	p.expectStatus(http.StatusServiceUnavailable, "/leasehold/v1/leases")
	p.waitForStatus("Leader: "+first.ID, "3 of 3 nodes up")
	p.waitForText(".notices", "the browser can reach only "+first.ID)
	checkLeases(p, c, "later-")
}

// A tunnel forwards TCP connections, as ssh -L does. One goroutine accepts connections, and two
// goroutines copy the bytes of each. Closing the listener and the connections ends all of them.
type tunnel struct {
	address string

	mu        sync.Mutex // guards the fields below, so that no connection is added during a break
	broken    bool
	near, far []net.Conn
}

func openTunnel(t *testing.T, to string) *tunnel {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	tun := &tunnel{address: l.Addr().String()}
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			tun.forward(near, to)
		}
	})
	t.Cleanup(func() {
		l.Close()
		accepting.Wait()
		for _, conn := range append(tun.near, tun.far...) {
			conn.Close()
		}
	})
	return tun
}

func (tun *tunnel) forward(near net.Conn, to string) {
	tun.mu.Lock()
	defer tun.mu.Unlock()
	if tun.broken {
		near.Close()
		return
	}
	far, err := net.Dial("tcp", to)
	if err != nil {
		near.Close()
		return
	}
	tun.near, tun.far = append(tun.near, near), append(tun.far, far)
	requests := new(streamDetector)
	go func() {
		_, _ = io.Copy(far, io.TeeReader(near, requests)) // until either side is closed
		far.Close()
	}()
	go func() {
		_, _ = io.Copy(near, far)
		if !requests.found.Load() {
			near.Close()
		}
	}()
}

// setBroken breaks or repairs the tunnel. A break closes all connections except the browser's end of
// an event stream, which stays open and silent.
func (tun *tunnel) setBroken(broken bool) {
	tun.mu.Lock()
	defer tun.mu.Unlock()
	tun.broken = broken
	for _, far := range tun.far {
		far.Close()
	}
}

// A streamDetector notices a request for the event stream.
type streamDetector struct{ found atomic.Bool }

func (d *streamDetector) Write(request []byte) (int, error) {
	if bytes.HasPrefix(request, []byte("GET /v1/events")) {
		d.found.Store(true)
	}
	return len(request), nil
}
