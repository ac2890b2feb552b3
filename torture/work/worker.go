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

// Worker is one client of the cluster, with its own name, random source and connections.
type Worker struct {
	id        string
	cfg       *Config
	rand      *rand.Rand // not safe for concurrent use
	pauser    *pauser
	transport *http.Transport
	http      *http.Client
	api       *client.API
	requests  int // number of request IDs generated so far
}

// newWorker returns a worker whose random source depends on cfg.Seed and number. It does not open
// any connection.
func newWorker(cfg *Config, id string, number uint64) (*Worker, error) {
	w := &Worker{id: id, cfg: cfg, rand: rand.New(rand.NewPCG(cfg.Seed, number)), pauser: newPauser(&cfg.Log.conns)}
	w.transport = &http.Transport{
		DialContext: w.pauser.wrap(cfg.Dial(id)), MaxIdleConnsPerHost: 128,
		IdleConnTimeout: 90 * time.Second, DisableCompression: true,
	}
	w.http = &http.Client{Transport: (&recorder{id, w.transport, cfg.Log}).transport()}
	var err error
	w.api, err = client.NewAPI(w.config(cfg.Servers))
	return w, err
}

// config returns a client configuration whose requests are recorded and can be paused.
func (w *Worker) config(servers []string) client.Config {
	return client.Config{Servers: servers, HTTPClient: w.http, Timeout: 5 * time.Second, Holder: w.id}
}

func (w *Worker) close() { w.transport.CloseIdleConnections() }

// oneIn returns true with probability 1/n.
func (w *Worker) oneIn(n int) bool { return w.rand.IntN(n) == 0 }

// between returns a random duration from low to high inclusive, in steps of one millisecond.
func (w *Worker) between(low, high time.Duration) time.Duration {
	return low + time.Duration(w.rand.Int64N((high-low).Milliseconds()+1))*time.Millisecond
}

func (w *Worker) ttl() time.Duration { return w.between(w.cfg.MinTTL, w.cfg.MaxTTL) }

// name returns a random one of the lease names for which the workers compete.
func (w *Worker) name() string { return w.cfg.name(w.rand.IntN(w.cfg.Names)) }

// contendedName returns a random one of the first few lease names, for which workers also queue.
func (w *Worker) contendedName() string { return w.cfg.name(w.rand.IntN(min(w.cfg.Names, 4))) }

// requestID returns a new, unique request ID.
func (w *Worker) requestID() string {
	w.requests++
	return fmt.Sprintf("%s-%d", w.id, w.requests)
}

// Sleep waits until d has passed or ctx ends. It reports whether ctx is still active.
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

// pause stops the worker as SIGSTOP stops a process. The pause lasts 1.1 to 3 times ttl.
func (w *Worker) pause(ctx context.Context, ttl time.Duration) {
	from := w.cfg.Log.Now()
	w.pauser.pause()
	Sleep(ctx, w.between(ttl+ttl/10, 3*ttl))
	w.pauser.resume()
	w.cfg.Log.Add(history.Fault{From: from, To: w.cfg.Log.Now(), Kind: "pause", Client: w.id})
}

// delayResponses holds back all responses for d, so that they are outdated when the client reads
// them. The client can still send requests.
func (w *Worker) delayResponses(ctx context.Context, d time.Duration) {
	from := w.cfg.Log.Now()
	w.pauser.blockReads(true)
	Sleep(ctx, d)
	w.pauser.blockReads(false)
	Sleep(ctx, time.Millisecond) // let the client read the responses before another pause
	w.cfg.Log.Add(history.Fault{From: from, To: w.cfg.Log.Now(), Kind: "pause", Client: w.id, Detail: "responses delayed"})
}

// recordBelief records that the worker believed that it held a lease, from the given time until
// now.
func (w *Worker) recordBelief(name string, token uint64, from time.Duration) {
	w.cfg.Log.Add(history.Belief{Client: w.id, Name: name, Token: token, From: from, To: w.cfg.Log.Now()})
}
