package browser_test

import (
	"bytes"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// tunnel forwards connections to another address, as ssh -L does.
type tunnel struct {
	address string

	mu    sync.Mutex
	isCut bool
	far   []net.Conn // to the other address
}

func openTunnel(t *testing.T, to string) *tunnel {
	t.Helper()
	l, err := net.Listen("tcp", freeAddresses(t, 1)[0])
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	tun := &tunnel{address: l.Addr().String()}
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			t.Cleanup(func() { near.Close() })
			tun.forward(near, to)
		}
	}()
	return tun
}

func (tun *tunnel) forward(near net.Conn, to string) {
	tun.mu.Lock()
	defer tun.mu.Unlock()
	if tun.isCut {
		near.Close()
		return
	}
	far, err := net.Dial("tcp", to)
	if err != nil {
		near.Close()
		return
	}
	tun.far = append(tun.far, far)
	var hearsEvents atomic.Bool
	go func() {
		defer far.Close()
		for request := make([]byte, 4096); ; {
			n, err := near.Read(request)
			if err != nil {
				return
			}
			if bytes.HasPrefix(request[:n], []byte("GET /v1/events")) {
				hearsEvents.Store(true)
			}
			if _, err := far.Write(request[:n]); err != nil {
				return
			}
		}
	}()
	go func() {
		_, _ = io.Copy(near, far) // until one of them is closed
		if !hearsEvents.Load() {
			near.Close()
		}
	}()
}

// cut breaks all connections. Who hears events on one is not told, and waits for more.
func (tun *tunnel) cut() {
	tun.mu.Lock()
	defer tun.mu.Unlock()
	tun.isCut = true
	for _, far := range tun.far {
		far.Close()
	}
}

func (tun *tunnel) heal() {
	tun.mu.Lock()
	defer tun.mu.Unlock()
	tun.isCut = false
}

// The page hears events again after a break in the network of which its connections never heard.
func TestEventsAfterBreak(t *testing.T) {
	c := newCluster(t, 1)
	n := c.nodes[0]
	bind := freeAddresses(t, 1)[0]
	tun := openTunnel(t, bind)
	n.args = []string{"serve", "--id", n.id, "--address", tun.address, "--bind", bind, "--data", n.data, "--cluster", n.id + "=" + tun.address}
	n.address = bind // the test does not go through the tunnel
	c.start(t)
	p := open(t, "http://"+tun.address)
	c.acquire(t, "jobs/before", "alice")
	p.waitForText(t, "#events", "alice holds jobs/before")

	p.mayFail("http://" + tun.address)
	tun.cut()
	p.waitForText(t, "#headline", "No node answers.")
	tun.heal()
	p.waitForText(t, "#headline", "1 of 1 node answers.")
	c.acquire(t, "jobs/after", "alice")
	p.waitForText(t, "#events", "alice holds jobs/after")

	tun.cut() // too short for the node to seem silent
	tun.heal()
	c.acquire(t, "jobs/later", "alice")
	p.waitForText(t, "#events", "alice holds jobs/later")
}
