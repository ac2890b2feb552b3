package work

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"leasehold/client"
	"leasehold/torture/history"
)

// Worker is one client of the cluster: a name, a random source, and a network of its own.
type Worker struct {
	id        string
	cfg       *Config
	rand      *rand.Rand // of its role alone: not safe for concurrent use
	pauser    *pauser
	transport *http.Transport
	http      *http.Client
	api       *client.API
	requests  int // request ids so far
}

// newWorker makes no connection yet.
func newWorker(cfg *Config, id string, number uint64) (*Worker, error) {
	w := &Worker{id: id, cfg: cfg, rand: rand.New(rand.NewPCG(cfg.Seed, number)), pauser: newPauser()}
	w.transport = &http.Transport{
		DialContext: w.pauser.wrap(cfg.Dial(id)), MaxIdleConnsPerHost: 128,
		IdleConnTimeout: 90 * time.Second, DisableCompression: true,
	}
	w.http = &http.Client{Transport: (&recorder{id, w.transport, cfg.Log}).transport()}
	var err error
	w.api, err = client.NewAPI(w.config(cfg.Servers))
	return w, err
}

// config of a client of this worker.
func (w *Worker) config(servers []string) client.Config {
	return client.Config{Servers: servers, HTTPClient: w.http, Timeout: 5 * time.Second, Holder: w.id}
}

func (w *Worker) close() { w.transport.CloseIdleConnections() }

// oneIn is true once in n times.
func (w *Worker) oneIn(n int) bool { return w.rand.IntN(n) == 0 }

// between draws a time in whole milliseconds.
func (w *Worker) between(low, high time.Duration) time.Duration {
	return low + time.Duration(w.rand.Int64N((high-low).Milliseconds()+1))*time.Millisecond
}

func (w *Worker) ttl() time.Duration { return w.between(w.cfg.MinTTL, w.cfg.MaxTTL) }

// name is one of those that the workers compete for.
func (w *Worker) name() string { return w.cfg.name(w.rand.IntN(w.cfg.Names)) }

// contendedName is one of the few names that some queue for.
func (w *Worker) contendedName() string { return w.cfg.name(w.rand.IntN(min(w.cfg.Names, 4))) }

// requestID is one that was never used before.
func (w *Worker) requestID() string {
	w.requests++
	return fmt.Sprintf("%s-%d", w.id, w.requests)
}

// Sleep waits for d, and returns false if ctx has ended by then.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// pause stops the worker, as SIGSTOP stops a process, for longer than a TTL: up to
// three of them.
func (w *Worker) pause(ctx context.Context, ttl time.Duration) {
	from := w.cfg.Log.Now()
	w.pauser.pause()
	Sleep(ctx, w.between(ttl+ttl/10, 3*ttl))
	w.pauser.resume()
	w.cfg.Log.Add(history.Fault{From: from, To: w.cfg.Log.Now(), Kind: "pause", Client: w.id})
}

// delayAnswers has all answers wait for some time. What they say is then that old.
func (w *Worker) delayAnswers(ctx context.Context, d time.Duration) {
	from := w.cfg.Log.Now()
	w.pauser.blockReads(true)
	Sleep(ctx, d)
	w.pauser.blockReads(false)
	Sleep(ctx, time.Millisecond) // they are heard, whatever follows
	w.cfg.Log.Add(history.Fault{From: from, To: w.cfg.Log.Now(), Kind: "pause", Client: w.id, Detail: "of what comes"})
}

// recordBelief records that it held a lease by its own rule, from then until now.
func (w *Worker) recordBelief(name string, token uint64, from time.Duration) {
	w.cfg.Log.Add(history.Belief{Client: w.id, Name: name, Token: token, From: from, To: w.cfg.Log.Now()})
}
