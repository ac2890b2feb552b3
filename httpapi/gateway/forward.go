package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"leasehold/httpapi/internal/browser"
	"leasehold/httpapi/wire"
	"leasehold/internal/utf8text"
)

// The gateway sends a request again only in these cases:
//
//   - The request got no connection, so nothing was sent.
//   - The node redirected it, or refused it because the node belongs to another cluster.
//   - The request is a read.
//
// The loss of any other response is reported to the client, which alone knows whether a retry is safe.

// maxAttempts limits the attempts for one request. A waiter is redirected at each change of leader.
const maxAttempts = 16

var (
	errNotSent  = errors.New("the gateway cannot reach the node, so the request was not sent")
	errLost     = errors.New("the gateway got no response from the node, so the request may or may not have been applied")
	errStranger = errors.New("another node has responded at the member's address, so the request may or may not have been applied")
)

// sender adapts a function to http.RoundTripper.
type sender func(*http.Request) (*http.Response, error)

func (s sender) RoundTrip(r *http.Request) (*http.Response, error) { return s(r) }

// sendToLeader sends a request to the leader. If no leader responds, another member gets the request,
// and either serves it or redirects it.
func (g *gateway) sendToLeader(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	var redirectedTo *node
	counted := time.Now() // the time up to which a wait has been shortened
	for range maxAttempts {
		target := redirectedTo
		if target == nil {
			target = g.nodes.choose(r)
		}
		if target == nil && g.nodes.cluster().isUnknown() {
			return nil, unavailable(r, "the gateway has not found its cluster, because most of its servers are down or are not members")
		} else if target == nil {
			return nil, unavailable(r, "the gateway reaches no node of its cluster")
		}
		res, err := g.sendUnlessReplaced(r, target)
		switch {
		case err == nil && res.StatusCode != http.StatusTemporaryRedirect:
			return res, nil
		case err == nil:
			if redirectedTo = g.followRedirect(r, res); redirectedTo == nil {
				return nil, unavailable(r, "the gateway does not know the new leader yet")
			}
			if r.URL.Path == "/v1/acquire" {
				shortenWait(r, time.Since(counted))
				counted = time.Now()
			}
		case r.Context().Err() != nil, !isRead(r) && !errors.Is(err, errNotSent):
			return nil, err
		case redirectedTo != nil && !g.nodes.isReplaced(target):
			return nil, unavailable(r, "the leader does not respond to the gateway")
		default:
			redirectedTo = nil
		}
	}
	return nil, unavailable(r, "the gateway has made too many attempts")
}

// followRedirect returns the member to which a response redirects, or nil if the address is not a
// member's. It gives r the query of the redirect, which keeps a waiter's position in the queue.
func (g *gateway) followRedirect(r *http.Request, res *http.Response) *node {
	_, _ = io.CopyN(io.Discard, res.Body, maxBody) // so that the connection can be reused
	res.Body.Close()
	location, err := res.Location()
	if err != nil {
		return nil
	}
	r.URL.RawQuery = location.RawQuery
	return g.nodes.member(hasAddress(location.Host))
}

// shortenWait subtracts elapsed from the wait of an acquire, because the next node would otherwise
// begin the whole wait again. A node has validated the body before it redirected the acquire.
func shortenWait(r *http.Request, elapsed time.Duration) {
	reader, _ := r.GetBody() // reads from memory
	body, _ := io.ReadAll(reader)
	body, _ = utf8text.Plain(body)
	var fields map[string]json.RawMessage
	if json.Unmarshal(body, &fields) != nil {
		return
	}
	var wait float64
	if json.Unmarshal(fields["wait_ms"], &wait) != nil || wait < 1 {
		return
	}
	left := max(int64(wait)-elapsed.Milliseconds(), 1) // with 0, the error would not be wait_timeout
	fields["wait_ms"] = strconv.AppendInt(nil, left, 10)
	body, _ = json.Marshal(fields) // the values are valid JSON
	setBody(r, body)
}

func hasAddress(address string) func(wire.Node) bool {
	return func(m wire.Node) bool { return m.Address == address }
}

// unavailable returns the error for a request that no node has executed.
func unavailable(r *http.Request, cause string) error {
	e := refusef(http.StatusServiceUnavailable, "no_leader", "%s; nothing happened, so retry the request", cause)
	if e.RequestID = r.URL.Query().Get("request_id"); e.RequestID != "" {
		e.Detail = cause + "; the request may still be in the queue, so retry it with the same request_id"
	}
	return e
}

// sendUnlessReplaced sends a request to a node, and gives up if that node is silent while another node
// leads. A frozen leader would otherwise hold the request forever, and a client of the gateway has
// nobody else to ask. The same holds for the body of the response, which may be a stream.
func (g *gateway) sendUnlessReplaced(r *http.Request, n *node) (*http.Response, error) {
	ctx, abandon := context.WithCancel(r.Context()) // ends with r, after the response has been copied
	// Every node reports its own status, which clients need most when there is no leader.
	p := &pending{node: n, key: keyOf(r), anyNode: r.URL.Path == statusPath, abandon: abandon}
	done := g.nodes.watch(p)
	res, err := g.send(r.WithContext(ctx), n)
	done()
	if err == nil {
		p.hasResponse, p.isStream = true, res.Header.Get("X-Accel-Buffering") == "no"
		res.Body = watchedBody{res.Body, g.nodes, p}
	}
	return res, err
}

// sendToMember sends a request to one member. It follows no redirect, but makes the redirect point to
// the gateway, which finds the leader.
func (g *gateway) sendToMember(r *http.Request, id string) (*http.Response, error) {
	g.nodes.probeAll(keyOf(r))
	hasID := func(m wire.Node) bool { return m.ID == id }
	n := g.nodes.member(hasID)
	if n == nil {
		// The member may be new. The client learns the members only if a node accepts its key.
		status := statusRequest(r.Context(), keyOf(r))
		status.Header.Set(browser.PublishedHeader, r.Header.Get(browser.PublishedHeader))
		res, err := g.sendToLeader(status)
		if err != nil || res.StatusCode != http.StatusOK {
			return res, err
		}
		report, err := readReport(res)
		if err != nil {
			return nil, errNotSent
		}
		g.nodes.learnMembers(report, keyOf(r))
		if n = g.nodes.member(hasID); n == nil {
			return nil, unknownMember(id, report.members())
		}
	}
	res, err := g.send(r, n)
	if err != nil {
		return nil, err
	}
	if from := res.Header.Get(nodeHeader); from != id {
		res.Body.Close()
		return nil, errStranger
	}
	if location, err := res.Location(); err == nil {
		res.Header.Set("Location", location.RequestURI())
	}
	return res, nil
}

func unknownMember(id string, members []wire.Node) error {
	var ids []string
	for _, m := range members {
		ids = append(ids, m.ID)
	}
	return refusef(http.StatusNotFound, "not_found", "node %s is not a member; the members are %s", utf8text.Clip(id), strings.Join(ids, ", "))
}

// send makes one attempt. It accepts a response only from the gateway's cluster.
func (g *gateway) send(r *http.Request, n *node) (*http.Response, error) {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	r = r.Clone(httptrace.WithClientTrace(r.Context(), trace))
	if r.GetBody != nil {
		r.Body, _ = r.GetBody() // reads from memory
	}
	if r.Header.Get(clusterHeader) == "" {
		r.Header.Set(clusterHeader, g.nodes.cluster().cluster)
	}
	res, err := n.send(r)
	if err != nil {
		if r.Context().Err() == nil {
			g.nodes.failed(n, err)
		}
		if connected.Load() {
			return nil, errLost
		}
		return nil, errNotSent
	}
	if res.StatusCode == http.StatusUnauthorized || g.nodes.admits(r, originOf(res)) {
		return res, nil
	}
	res.Body.Close()
	g.nodes.failed(n, errOtherCluster)
	if res.StatusCode == http.StatusMisdirectedRequest {
		return nil, errNotSent
	}
	return nil, errStranger
}
