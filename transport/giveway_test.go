package transport

import (
	"bytes"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/transport/memory"
)

func TestTransport_ClientsGiveWay_ServesAllProtocols(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, n1, n2 := openPair(t, func(c *Config) { c.ClientsGiveWay = func() bool { return true } })
		checkOneAddress(t, m.Host("client"), n1, n2)
	})
}

func TestTransport_ClientsGiveWay_AppliesToAcceptsAndReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var wasAsked atomic.Bool
		m := memory.New()
		serveHTTP(t, open(t, "n1", m.Host("n1:1"), "n1:1", func(c *Config) {
			c.ClientsGiveWay = func() bool {
				wasAsked.Store(true)
				return true
			}
		}))
		check := func(event string) {
			t.Helper()
			synctest.Wait()
			if !wasAsked.Swap(false) {
				t.Errorf("ClientsGiveWay was not called for %s", event)
			}
		}
		var last io.Writer
		for range 20 {
			c, err := m.Host("client").Dial(soon(t), "n1:1")
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			last = c
		}
		check("a burst of silent connections")
		io.WriteString(last, "G")
		check("the first byte of a client")
		io.WriteString(last, "ET")
		check("data on an established connection")
	})
}

func TestTransport_ClientsGiveWay_ClosesLateClientsButNotNodes(t *testing.T) {
	for name, usesTLS := range map[string]bool{"plaintext": false, "TLS": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { checkLateClients(t, usesTLS) })
		})
	}
}

func checkLateClients(t *testing.T, usesTLS bool) {
	var log bytes.Buffer
	var calls atomic.Int64
	var isSlow atomic.Bool
	starved := func(c *Config) {
		c.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
		c.ClientsGiveWay = func() bool {
			// The second call holds the first client at the head of the queue while the other clients arrive.
			if calls.Add(1) == 2 || isSlow.Load() {
				time.Sleep(500 * time.Millisecond)
			}
			return true
		}
	}
	m := memory.New()
	var network Network = m.Host("client")
	cert1, cert2 := func(*Config) {}, func(*Config) {}
	if usesTLS {
		dir := t.TempDir()
		cert1, cert2 = certified(t, dir, "n1"), certified(t, dir, "n2")
		network = overTLS{network, trusting(t, dir, "n1")}
	}
	n1 := open(t, "n1", m.Host("n1:1"), "n1:1", cert1, starved)
	n2 := open(t, "n2", m.Host("n2:1"), "n2:1", cert2)
	serveHTTP(t, n1)
	isServed := func() bool {
		c, err := network.Dial(soon(t), "n1:1")
		if err != nil {
			return false
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(time.Minute))
		io.WriteString(c, "GET / HTTP/1.0\r\n\r\n")
		response, _ := io.ReadAll(c)
		return len(response) > 0
	}

	var clients sync.WaitGroup
	var closed atomic.Uint64
	for range 30 {
		clients.Go(func() {
			if !isServed() {
				closed.Add(1)
			}
		})
		synctest.Wait()
	}
	began := time.Now()
	if _, err := n2.Probe(soon(t), "n1:1"); err != nil || time.Since(began) > 0 {
		t.Errorf("a node's probe took %v and returned %v; want an immediate response", time.Since(began), err)
	}
	isSlow.Store(true)
	clients.Wait()
	isSlow.Store(false)
	synctest.Wait()

	if lines := strings.Count(log.String(), errWaitedTooLong.Error()); closed.Load() < 2 || lines != 1 {
		t.Errorf("%d connections were closed, with %d warnings; want several connections and 1 warning", closed.Load(), lines)
	}
	if got := n1.RefusedHandshakes(); usesTLS && got != closed.Load() {
		t.Errorf("%d handshakes were counted as refused; want %d", got, closed.Load())
	}
	if !isServed() {
		t.Error("a client was not served after the queue had drained")
	}
}
