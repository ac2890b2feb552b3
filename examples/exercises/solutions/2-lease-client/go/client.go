package main

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// retryPause keeps a client from flooding a cluster that is electing a leader.
const retryPause = 50 * time.Millisecond

// Client acquires leases from one cluster.
type Client struct {
	servers []string      // the nodes, as host:port
	holder  string        // the name under which this client holds leases
	timeout time.Duration // limits an Acquire or a Release with all its retries
	first   atomic.Int64  // index of the server at which the last call succeeded
}

// NewClient returns a client. It sends no request.
func NewClient(servers []string, holder string, timeout time.Duration) *Client {
	return &Client{servers: servers, holder: holder, timeout: timeout}
}

// Lease is one grant of a lease.
//
//	Held ⇄ Uncertain → Lost       by the clock; a confirmed renewal leads back to Held
//	Held, Uncertain → Lost        by a refused renewal
//	Held, Uncertain → Released    by Release
//
// The renewal goroutine races with the clock and with Release. Every change first computes the
// state under the mutex, and none leaves Lost or Released, so the first end is final.
type Lease struct {
	Token uint64

	client *Client
	name   string
	ttl    time.Duration

	mu    sync.Mutex // guards the fields below
	start time.Time  // a moment before the server last started the TTL
	ended State      // Lost or Released; empty until then
}

// Acquire acquires a lease, and keeps renewing it in the background. If the lease is lost later,
// the client calls onLost once, with the reason. The error is an *Error.
func (c *Client) Acquire(name string, ttl time.Duration, onLost func(reason string)) (*Lease, error) {
	request := Request{Name: name, Holder: c.holder, TTLMillis: ttl.Milliseconds(), RequestID: rand.Text()}
	// A retry may return the grant that the first attempt made, so the TTL counts from here.
	start := time.Now()
	response, _, err := c.call("acquire", request, ttl, start.Add(c.timeout))
	if err != nil {
		return nil, err
	}
	l := &Lease{Token: response.Token, client: c, name: name, ttl: ttl, start: start}
	go l.keepAlive(start, onLost)
	return l, nil
}

// State returns what the program may assume about the lease now. It sends no request.
func (l *Lease) State() State {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stateLocked()
}

// stateLocked reads the clock, because no timer is reliable: the process may just have been paused.
func (l *Lease) stateLocked() State {
	if l.ended == "" && !time.Now().Before(l.deadline(l.start)) {
		l.ended = Lost
	}
	switch {
	case l.ended != "":
		return l.ended
	case time.Since(l.start) >= l.ttl/2:
		return Uncertain
	}
	return Held
}

// deadline leaves a margin, because the server's clock may run faster than the client's.
func (l *Lease) deadline(start time.Time) time.Time { return start.Add(l.ttl - l.ttl/20) }

// Release stops the renewals and gives the lease back. The error is an *Error.
func (l *Lease) Release() error {
	l.end(Released) // first, because a rival may get the lease before the response arrives
	_, _, err := l.client.call("release", l.request(), l.ttl, time.Now().Add(l.client.timeout))
	if e, ok := errors.AsType[*Error](err); ok && e.Kind == LeaseLost {
		return nil // the grant has already ended
	}
	return err
}

func (l *Lease) request() Request {
	return Request{Name: l.name, Holder: l.client.holder, Token: l.Token}
}

// keepAlive renews the lease until it has ended, and reports a loss.
func (l *Lease) keepAlive(start time.Time, onLost func(reason string)) {
	reason := "no renewal was confirmed before the deadline"
	for {
		time.Sleep(time.Until(start.Add(l.ttl / 3)))
		if state := l.State(); state == Lost || state == Released {
			break
		}
		_, sent, err := l.client.call("renew", l.request(), l.ttl, l.deadline(start))
		if err != nil { // the renewal was refused, or the deadline has passed
			reason = err.Error()
			break
		}
		start = sent
		l.confirm(start)
	}
	if l.end(Lost) == Lost {
		onLost(reason)
	}
}

// confirm restarts the TTL. A confirmation that comes after the deadline has no effect.
func (l *Lease) confirm(start time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if state := l.stateLocked(); state == Held || state == Uncertain {
		l.start = start
	}
}

// end ends the lease unless it has already ended, and returns its final state.
func (l *Lease) end(final State) State {
	l.mu.Lock()
	defer l.mu.Unlock()
	if state := l.stateLocked(); state == Held || state == Uncertain {
		l.ended = final
	}
	return l.ended
}

// call sends a request to one node after another, until it succeeds, is refused, or the deadline
// passes. It also returns the time before the successful attempt was sent.
func (c *Client) call(op string, request Request, ttl time.Duration, deadline time.Time) (Response, time.Time, error) {
	failure := &Error{Kind: Unavailable, Message: "no time was left for an attempt"}
	for i := int(c.first.Load()); time.Now().Before(deadline); i = (i + 1) % len(c.servers) {
		// A paused node never responds, so one attempt must leave time for others.
		timeout := min(ttl/4, 2*time.Second, time.Until(deadline))
		sent := time.Now()
		response, err := Post("http://"+c.servers[i]+"/v1/"+op, request, timeout)
		if response.Status == http.StatusTemporaryRedirect {
			response, err = Post(response.Location, request, timeout-time.Since(sent))
		}
		switch response.Status {
		case http.StatusOK:
			if fits(op, request, response) {
				c.first.Store(int64(i))
				return response, sent, nil
			}
		case http.StatusBadRequest:
			return response, sent, &Error{Kind: InvalidArgument, Message: response.Detail}
		case http.StatusConflict:
			return response, sent, &Error{Kind: NotAcquired, Message: response.Detail, Code: response.Code, Holder: response.Lease.Holder}
		case http.StatusGone:
			return response, sent, &Error{Kind: LeaseLost, Message: response.Detail}
		}
		if !errors.Is(err, ErrNotSent) && response.Status != http.StatusTemporaryRedirect && response.Status != http.StatusServiceUnavailable {
			failure.Kind = OutcomeUnknown // no later attempt can rule out that this one took effect
		}
		if err == nil {
			err = fmt.Errorf("unusable response with status %d %s", response.Status, response.Detail)
		}
		failure.Message = op + " ran out of time: " + err.Error()
		time.Sleep(min(retryPause, time.Until(deadline)))
	}
	return Response{}, time.Time{}, failure
}

// fits reports whether a 200 is the response to this request, and not a page from another server.
func fits(op string, request Request, response Response) bool {
	switch op {
	case "acquire":
		return response.Name == request.Name && response.Holder == request.Holder && response.Token != 0
	case "renew":
		return response.Name == request.Name && response.Holder == request.Holder && response.Token == request.Token
	}
	return response.Name == request.Name && response.Token == request.Token
}
