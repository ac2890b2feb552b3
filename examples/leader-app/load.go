package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"
)

const (
	// tryTimeout is how long a client waits for the response to one attempt.
	tryTimeout = time.Second
	// retryPause is the delay between two attempts. It is short so that the demonstration can
	// measure outages precisely. A real client should obey Retry-After, which says one second.
	retryPause = 20 * time.Millisecond
)

// load is a set of clients. Each client sends one request at a time, to all copies in turn, and
// retries a request with the same idempotency key until the response has status 200.
type load struct {
	addresses []string
	http      *http.Client
	clients   sync.WaitGroup
	give      func(success)
}

// success describes a request that received status 200.
type success struct {
	answer
	key    string
	asked  string // address to which the last attempt was sent
	at     time.Time
	failed map[string]int // number of failed attempts, by outcome
}

func newLoad(addresses []string, give func(success)) *load {
	return &load{addresses: addresses, give: give, http: &http.Client{
		Timeout: tryTimeout, Transport: &http.Transport{MaxIdleConnsPerHost: 64},
	}}
}

// start starts n clients. When enough is closed, each client first finishes its current request, so
// that every request has a known outcome. Canceling ctx stops the clients immediately.
func (l *load) start(ctx context.Context, enough <-chan struct{}, n int) {
	for client := range n {
		l.clients.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				select {
				case <-enough:
					return
				default:
				}
				if s, ok := l.retry(ctx, fmt.Sprintf("client-%d/%d", client, i), client+i); ok {
					l.give(s)
				}
			}
		})
	}
}

// retry sends a request until it succeeds.
func (l *load) retry(ctx context.Context, key string, first int) (success, bool) {
	s := success{key: key, failed: map[string]int{}}
	for try := first; ctx.Err() == nil; try++ {
		s.asked = l.addresses[try%len(l.addresses)]
		status, err := l.send(ctx, &s)
		switch {
		case status == http.StatusOK && err == nil:
			s.at = time.Now()
			return s, true
		case err != nil:
			s.failed["no response"]++
		default:
			s.failed[fmt.Sprint(status)]++
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
		}
	}
	return s, false
}

// send makes one attempt.
func (l *load) send(ctx context.Context, s *success) (status int, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+s.asked+"/entries?amount=1", nil)
	if err != nil {
		return 0, err
	}
	r.Header.Set(keyHeader, s.key)
	response, err := l.http.Do(r)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	s.answer = answer{}
	return response.StatusCode, json.NewDecoder(response.Body).Decode(&s.answer)
}
