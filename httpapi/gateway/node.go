package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"leasehold/httpapi/wire"
)

const (
	statusPath = "/v1/status"

	nodeHeader    = "X-Leasehold-Node"
	clusterHeader = "X-Leasehold-Cluster"
	lifeHeader    = "X-Leasehold-Life"

	// probeTimeout limits a probe, and also a TLS handshake.
	probeTimeout = 3 * time.Second
	// maxStatus limits the size of a node's status, in bytes.
	maxStatus = 1 << 20
)

// node is an address at which the gateway expects a node.
type node struct {
	address   string
	scheme    string
	transport *http.Transport
	contact
}

// contact is what the probes of one node have shown. The directory's mutex guards it.
type contact struct {
	probing      bool
	probedAt     time.Time // when the latest probe began
	respondedAt  time.Time // when a probe last got a response; zero after a failure
	knewLeaderAt time.Time // when a probe last showed that the node leads or knows a leader
	origin       origin
	status       wire.Status // from the latest probe whose key the node has accepted
	refused      *apiKey     // the key of the latest probe, if the node has refused it
	logged       string      // the latest failure that was logged
	loggedAt     time.Time
}

func newNode(address string, cfg Config) *node {
	n := &node{address: address, scheme: "http", transport: &http.Transport{
		DialContext:         cfg.Dial,
		TLSClientConfig:     cfg.TLS,
		TLSHandshakeTimeout: probeTimeout,
		DisableCompression:  true,
		MaxIdleConnsPerHost: 1024,
		IdleConnTimeout:     idleTimeout / 2, // a node must not close a connection just as it is reused
	}}
	if cfg.TLS != nil {
		n.scheme = "https"
	}
	return n
}

// send changes the address of r to the node's address, and sends r.
func (n *node) send(r *http.Request) (*http.Response, error) {
	r.URL.Scheme, r.URL.Host, r.Host = n.scheme, n.address, ""
	return n.transport.RoundTrip(r)
}

func (n *node) probe(ctx context.Context, key apiKey) (report, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	res, err := n.send(statusRequest(ctx, key))
	if err != nil {
		n.transport.CloseIdleConnections() // the node may have a new IP address
		return report{}, err
	}
	return readReport(res)
}

func (n *node) leads() bool { return n.status.Role == "leader" }

func (n *node) knowsLeader() bool { return n.status.Leader != nil }

func (n *node) hasRefused(key apiKey) bool { return n.refused != nil && *n.refused == key }

// isBetterThan reports whether n is more likely to serve a request. A leader is better than a node that
// knows a leader, which is better than any other node. Among equals, the later term is better.
func (n *node) isBetterThan(other *node) bool {
	switch {
	case n.leads() != other.leads():
		return n.leads()
	case n.knowsLeader() != other.knowsLeader():
		return n.knowsLeader()
	}
	return n.status.Term > other.status.Term
}

// apiKey holds the two headers in which a client can send its key.
type apiKey struct{ header, authorization string }

func keyOf(r *http.Request) apiKey {
	return apiKey{r.Header.Get(wire.KeyHeader), r.Header.Get("Authorization")}
}

// isPresent reports whether a node would find a key. Any other authorization is meant for a proxy.
func (k apiKey) isPresent() bool {
	return k.header != "" || strings.HasPrefix(strings.ToLower(k.authorization), "bearer ")
}

func statusRequest(ctx context.Context, key apiKey) *http.Request {
	r := &http.Request{Method: http.MethodGet, URL: &url.URL{Path: statusPath}, Header: make(http.Header)}
	r.Header.Set(wire.KeyHeader, key.header)
	r.Header.Set("Authorization", key.authorization)
	return r.WithContext(ctx)
}

// origin is the cluster and life from which a response comes. Both are empty for a node that has no
// cluster yet.
type origin struct{ cluster, life string }

func originOf(res *http.Response) origin {
	return origin{res.Header.Get(clusterHeader), res.Header.Get(lifeHeader)}
}

func (o origin) isUnknown() bool { return o.cluster == "" }

// admits reports whether other names no different cluster or life. A proxy may drop the life header.
func (o origin) admits(other origin) bool {
	sameLife := o.life == other.life || o.life == "" || other.life == ""
	return other.isUnknown() || o.cluster == other.cluster && sameLife
}

// report is a node's response to a request for its status.
type report struct {
	origin origin
	status *wire.Status // nil if the node has refused the key
}

func readReport(res *http.Response) (report, error) {
	defer res.Body.Close()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxStatus))
	if err != nil {
		return report{}, err
	}
	if res.StatusCode == http.StatusUnauthorized && res.Header.Get(nodeHeader) != "" {
		return report{origin: originOf(res)}, nil
	}
	var s wire.Status
	if json.Unmarshal(body, &s) != nil || s.ID == "" {
		return report{}, fmt.Errorf("the response is not the status of a node: %s: %.300s", res.Status, body)
	}
	return report{origin{s.ClusterID, s.LifeID}, &s}, nil
}

// members returns the node and its peers, sorted by ID.
func (r report) members() []wire.Node {
	if r.status == nil {
		return nil
	}
	members := []wire.Node{{ID: r.status.ID, Address: r.status.Address}}
	for _, peer := range r.status.Peers {
		members = append(members, peer.Node)
	}
	slices.SortFunc(members, func(a, b wire.Node) int { return cmp.Compare(a.ID, b.ID) })
	return members
}
