package stopwatch

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// response says that the cluster did something that needs a majority.
type response struct {
	at   time.Time // when the answer had come
	took time.Duration
	node string // that led
	term uint64
}

// probe asks one node again and again. Every node has its own, because only the
// leader serves, nobody knows who is next, and one that is paused must not keep the
// others waiting.
//
// It asks for a renewal of a grant that never was. That is a log entry like any other
// write: it is refused once a majority has it on disk and the leader has applied it,
// and it leaves nothing behind, however the measurement ends.
type probe struct {
	url    string // of the call
	key    string
	client *http.Client
	served chan<- response
	latest *atomic.Pointer[response] // of any probe; nil before the first
	crash  *crashDetector
}

const (
	// probeEvery is the interval between the requests to one node. A measured gap may be too long
	// by that much at each end, so it must be well below the 10 ms of a quick fast failover.
	probeEvery = 2 * time.Millisecond
	// standbyEvery is the interval while another node serves. These requests only keep the
	// connections open, and more of them would slow down the cluster that is being measured.
	standbyEvery = 100 * time.Millisecond
	// probeTimeout is longer than the 2 s in which a node answers. Giving up earlier
	// gains nothing: a node that was paused finds the request when it wakes.
	probeTimeout = 3 * time.Second
)

func newProbe(cfg client.Config, address string, served chan<- response, latest *atomic.Pointer[response]) *probe {
	scheme := "http://"
	if cfg.TLS != nil {
		scheme = "https://"
	}
	// The probe has its own connections, and uses no proxy.
	transport := &http.Transport{
		TLSClientConfig: cfg.TLS.Clone(), DialContext: (&net.Dialer{Timeout: probeTimeout}).DialContext,
		TLSHandshakeTimeout: probeTimeout, ResponseHeaderTimeout: probeTimeout,
	}
	return &probe{
		url: scheme + address + "/v1/renew", key: cfg.Key, served: served, latest: latest,
		crash: newCrashDetector(scheme+address, cfg.Key, transport),
		client: &http.Client{
			Timeout: probeTimeout, Transport: transport,
			// The leader is asked by its own probe.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// run asks until ctx ends.
func (p *probe) run(ctx context.Context) {
	defer p.client.CloseIdleConnections()
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	var asked time.Time
	var own *response // the latest response of this node
	for {
		latest := p.latest.Load()
		anotherServes := latest != nil && latest != own && time.Since(latest.at) < 2*probeEvery
		if !anotherServes || time.Since(asked) >= standbyEvery {
			asked = time.Now()
			p.crash.watch(ctx)
			if s, ok := p.ask(ctx); ok {
				own = &s
				p.latest.Store(own)
				select {
				case p.served <- s:
				case <-ctx.Done():
				}
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// neverGranted has the index of the log's first entry, which names the members: no grant
// has this token.
var neverGranted = wire.RenewRequest{Name: "stopwatch", Holder: "stopwatch", Token: 1}

func (p *probe) ask(ctx context.Context) (response, bool) {
	body, err := json.Marshal(neverGranted)
	if err != nil {
		return response{}, false
	}
	asked := time.Now()
	answer, err := sendWithKey(ctx, p.client, p.key, http.MethodPost, p.url, body)
	if err != nil {
		return response{}, false
	}
	defer answer.Body.Close()
	_, err = io.Copy(io.Discard, answer.Body) // or the connection could not be used again
	term, notTerm := strconv.ParseUint(answer.Header.Get("X-Leasehold-Term"), 10, 64)
	if err != nil || notTerm != nil || answer.StatusCode != http.StatusGone {
		return response{}, false
	}
	now := time.Now()
	return response{now, now.Sub(asked), answer.Header.Get("X-Leasehold-Node"), term}, true
}

// sendWithKey sends one request, with the API key if there is one.
func sendWithKey(ctx context.Context, c *http.Client, key, method, url string, body []byte) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if key != "" {
		r.Header.Set(wire.KeyHeader, key)
	}
	return c.Do(r)
}
