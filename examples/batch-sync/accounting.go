package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"leasehold/fence"
)

// accounting simulates the API of another company, in which each batch must be booked exactly once.
// The API knows nothing about locks and does not compare tokens. It records every push.
type accounting struct {
	url    string
	server *http.Server
	answer time.Duration // minimum response time of a push

	mu       sync.Mutex       // guards the fields below
	pushes   []push           // all pushes that were received
	bookings []push           // the pushes that created a booking
	byKey    map[string]int64 // booking number by idempotency key
}

// push is a request to book a batch.
type push struct {
	Batch  int64  `json:"batch"`
	Worker string `json:"worker"`
	Slow   int64  `json:"slow_ms"` // extra response delay, injected by the simulation

	// Key is the Idempotency-Key header. It identifies the work to be done, so it is the same for
	// every worker and every attempt. Without a key, every push creates a booking.
	Key string `json:"-"`
	// Token is the Fencing-Token header. The API records the token but does not check it.
	Token string `json:"-"`
}

const keyHeader = "Idempotency-Key"

// booked is the response to a push.
type booked struct {
	Booking int64 `json:"booking"`
}

func startAccounting(answer time.Duration) (*accounting, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	a := &accounting{url: "http://" + l.Addr().String(), answer: answer, byKey: make(map[string]int64)}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /bookings", a.serve)
	a.server = &http.Server{Handler: mux} // needs no timeouts, because only this program calls it
	go a.server.Serve(l)
	return a, nil
}

func (a *accounting) close() error { return a.server.Close() }

func (a *accounting) serve(w http.ResponseWriter, r *http.Request) {
	var p push
	if err := json.NewDecoder(r.Body).Decode(&p); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	p.Key, p.Token = r.Header.Get(keyHeader), r.Header.Get(fence.TokenHeader)
	booking := a.book(p)
	select {
	case <-time.After(a.answer + time.Duration(p.Slow)*time.Millisecond):
	case <-r.Context().Done(): // the client has disconnected, but the booking remains
	}
	_ = json.NewEncoder(w).Encode(booked{booking})
}

// book creates a booking and returns its number. If the push's idempotency key already has a
// booking, book returns the number of that booking instead.
func (a *accounting) book(p push) int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.pushes = append(a.pushes, p)
	if booking, known := a.byKey[p.Key]; known {
		return booking
	}
	a.bookings = append(a.bookings, p)
	booking := int64(len(a.bookings))
	if p.Key != "" {
		a.byKey[p.Key] = booking
	}
	return booking
}

// tally returns how often each batch was pushed and how often it was booked.
func (a *accounting) tally() (pushed, booked map[int64]int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	count := func(pushes []push) map[int64]int {
		times := make(map[int64]int)
		for _, p := range pushes {
			times[p.Batch]++
		}
		return times
	}
	return count(a.pushes), count(a.bookings)
}

// send pushes a batch to the API and returns the number of its booking. If send returns an error,
// the batch may or may not have been booked.
func send(ctx context.Context, url string, p push) (booking int64, err error) {
	body, err := json.Marshal(p)
	if err != nil {
		return 0, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/bookings", bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	if p.Key != "" {
		r.Header.Set(keyHeader, p.Key)
		r.Header.Set(fence.TokenHeader, p.Token)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("the accounting API returned %s", answer.Status)
	}
	var b booked
	if err := json.NewDecoder(answer.Body).Decode(&b); err != nil {
		return 0, err
	}
	if b.Booking == 0 {
		return 0, errors.New("the accounting API returned no booking")
	}
	return b.Booking, nil
}
