package stopwatch

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/internal/loopback"
)

// response records that the cluster has served a request that needs a quorum.
type response struct {
	at   time.Time // when the response arrived
	took time.Duration
	node string // the leader that responded
	term uint64
}

// probe sends requests to one node in a loop. Each node has its own probe, because only the leader
// serves, the next leader is unknown, and a paused node must not delay requests to the others.
//
// The request renews a grant that never existed. It becomes a log entry like any other write, and
// is rejected only after a majority has stored it and the leader has applied it. It leaves no lease
// behind, however the measurement ends.
type probe struct {
	url     string // the node's base URL
	cluster string // the ID of the cluster that is measured
	key     string
	// isMember is set while the node's latest response came from a member. Only then is the key sent.
	isMember bool

	client *http.Client
	served chan<- response
	latest *atomic.Pointer[response] // the latest response to any probe; nil before the first
	crash  *crashDetector
}

const (
	// probeEvery is the interval between the requests to one node. A measured gap may be too long
	// by that much at each end, so it must be well below the 10 ms of a quick fast failover.
	probeEvery = 2 * time.Millisecond
	// standbyEvery is the interval while another node serves. These requests only keep the
	// connections open, and more of them would slow down the cluster that is being measured.
	standbyEvery = 100 * time.Millisecond
	// probeTimeout is longer than the 2 s within which a node responds. Giving up earlier would
	// gain nothing, because a paused node finds the request when it resumes.
	probeTimeout = 3 * time.Second
)

const clusterHeader = "X-Leasehold-Cluster"

// memberURLs returns the base URL of each member, by node ID. If the server is a gateway, the URLs lead
// through it, because the members' own addresses may be unreachable or belong to another cluster.
func memberURLs(ctx context.Context, cfg client.Config, server string, members []wire.Member) (map[string]string, error) {
	once := &http.Client{Timeout: probeTimeout, Transport: &http.Transport{
		TLSClientConfig: cfg.TLS.Clone(), DialContext: loopback.Dialer{}.DialContext, DisableKeepAlives: true,
	}}
	resp, err := sendWithKey(ctx, once, "", http.MethodGet, server+"/livez", nil)
	if err != nil {
		return nil, err
	}
	resp.Body.Close()
	scheme, host := resp.Request.URL.Scheme+"://", resp.Request.URL.Host
	urls := make(map[string]string)
	for _, m := range members {
		urls[m.ID] = scheme + m.Address
		if resp.Header.Get("X-Leasehold-Gateway") == "true" {
			urls[m.ID] = scheme + host + "/nodes/" + url.PathEscape(m.ID)
		}
	}
	return urls, nil
}

func newProbe(cfg client.Config, baseURL, cluster string, served chan<- response, latest *atomic.Pointer[response]) *probe {
	// The probe has its own connections, and uses no proxy.
	transport := &http.Transport{
		TLSClientConfig: cfg.TLS.Clone(), DialContext: loopback.Dialer{Timeout: probeTimeout}.DialContext,
		TLSHandshakeTimeout: probeTimeout, ResponseHeaderTimeout: probeTimeout,
	}
	return &probe{
		url: baseURL, cluster: cluster, key: cfg.Key, served: served, latest: latest,
		crash: newCrashDetector(baseURL, cfg.Key, transport),
		client: &http.Client{
			Timeout: probeTimeout, Transport: transport,
			// Do not follow redirects, because the leader has its own probe.
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		},
	}
}

// run sends requests until ctx ends.
func (p *probe) run(ctx context.Context) {
	defer p.client.CloseIdleConnections()
	tick := time.NewTicker(probeEvery)
	defer tick.Stop()
	var sent time.Time
	var own *response // the latest response of this node
	for {
		latest := p.latest.Load()
		anotherServes := latest != nil && latest != own && time.Since(latest.at) < 2*probeEvery
		if !anotherServes || time.Since(sent) >= standbyEvery {
			sent = time.Now()
			if s, ok := p.send(ctx); ok {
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

// neverGranted is the probes' request. Its token is the index of the first log entry, which lists
// the members, so no grant has this token.
var neverGranted = wire.RenewRequest{Name: "stopwatch", Holder: "stopwatch", Token: 1}

// mayUseKey reports whether the API key may be sent to the node. As for a client's spare, the address must
// first respond as a member to a request without the key, at the start and after every failure.
func (p *probe) mayUseKey(ctx context.Context) bool {
	if p.key == "" || p.isMember {
		return true
	}
	resp, err := sendWithKey(ctx, p.client, "", http.MethodGet, p.url+"/livez", nil)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK && resp.Header.Get(clusterHeader) == p.cluster
}

func (p *probe) send(ctx context.Context) (response, bool) {
	if !p.mayUseKey(ctx) {
		return response{}, false
	}
	p.crash.watch(ctx)
	body, err := json.Marshal(neverGranted)
	if err != nil {
		return response{}, false
	}
	sent := time.Now()
	resp, err := sendWithKey(ctx, p.client, p.key, http.MethodPost, p.url+"/v1/renew", body)
	p.isMember = err == nil && resp.Header.Get(clusterHeader) == p.cluster
	if err != nil {
		return response{}, false
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body) // drain the body so that the connection can be reused
	term, parseErr := strconv.ParseUint(resp.Header.Get("X-Leasehold-Term"), 10, 64)
	if err != nil || parseErr != nil || resp.StatusCode != http.StatusGone {
		return response{}, false
	}
	now := time.Now()
	return response{now, now.Sub(sent), resp.Header.Get("X-Leasehold-Node"), term}, true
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
