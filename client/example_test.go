package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// fakeCluster returns a server that imitates a cluster. It grants every lease except jobs/taken.
func fakeCluster() *httptest.Server {
	var ttl atomic.Int64 // the TTL that was requested last; a renewal without a TTL keeps it
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var a wire.AcquireRequest
		_ = json.NewDecoder(r.Body).Decode(&a)
		if a.TTLMillis != 0 {
			ttl.Store(a.TTLMillis)
		}
		switch {
		case a.Name == "jobs/taken":
			w.WriteHeader(http.StatusConflict)
			fmt.Fprint(w, `{"status":409,"code":"held","detail":"token 41 is live","lease":{"holder":"worker-2","token":41},"retry_after_ms":1500}`)
		case r.URL.Path == "/v1/events":
			w.Header().Set("Content-Type", "text/event-stream")
			fmt.Fprint(w, "event: heartbeat\ndata: {\"since\":41}\n\n")
			fmt.Fprint(w, "id: 42\nevent: granted\ndata: {\"index\":42,\"kind\":\"granted\",\"name\":\"jobs/nightly\",\"holder\":\"worker-2\"}\n\n")
		case r.Method == http.MethodPut:
			fmt.Fprint(w, `{"name":"report","token":42,"fenced":true,"verdict":"accepted","index":43}`)
		default:
			fmt.Fprintf(w, `{"name":%q,"holder":"worker-1","token":42,"generation":42,"ttl_ms":%d,"cluster_id":"c1"}`, a.Name, ttl.Load())
		}
	}))
}

func newClient(server *httptest.Server) *client.Client {
	c, err := client.New(client.Config{Servers: []string{server.URL}, Holder: "worker-1"})
	if err != nil {
		panic(err)
	}
	return c
}

// Work that must not run twice at the same time uses the context of a lease, and sends the token
// with every read and write (see docs/use/fencing.md). For a register, Lease.Write is enough, because
// it sends the name of the lease as well as the token.
func ExampleClient_Acquire() {
	server := fakeCluster()
	defer server.Close()
	c := newClient(server)
	defer c.Close()

	l, err := c.Acquire(context.Background(), "jobs/nightly", client.AcquireOptions{TTL: 10 * time.Second, Wait: time.Minute})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer l.Release()
	fmt.Println("token", l.Token(), l.State())
	// The context ends when the lease is lost.
	written, err := l.Write(l.Context(), "report", "done")
	fmt.Println(written.Verdict, err)
	// Output:
	// token 42 held
	// accepted <nil>
}

// The error of Acquire says whether the lease is held, the cluster is unavailable, or the outcome
// is unknown.
func ExampleClient_Acquire_errors() {
	server := fakeCluster()
	defer server.Close()
	c := newClient(server)
	defer c.Close()

	_, err := c.Acquire(context.Background(), "jobs/taken", client.AcquireOptions{})
	var refused *client.Error
	switch {
	case errors.Is(err, client.ErrHeld) && errors.As(err, &refused):
		fmt.Println("held by", refused.Holder()+", retry in", refused.RetryAfter())
	case errors.Is(err, client.ErrUnavailable):
		fmt.Println("no server is available; the lease was not granted")
	case errors.Is(err, client.ErrUnknown):
		fmt.Println("no response arrived in time; the client releases any grant in the background")
	}
	// Output: held by worker-2, retry in 1.5s
}

// Each step of the work begins only while the lease is held, and uses the token.
func ExampleLease_WaitHeld() {
	server := fakeCluster()
	defer server.Close()
	c := newClient(server)
	defer c.Close()

	ctx := context.Background()
	l, err := c.Acquire(ctx, "jobs/nightly", client.AcquireOptions{})
	if err != nil {
		fmt.Println(err)
		return
	}
	for step := 1; step <= 2; step++ {
		if err := l.WaitHeld(ctx); err != nil { // blocks while the lease is uncertain
			fmt.Println("the work is incomplete:", err)
			return
		}
		fmt.Println("step", step, "with token", l.Token())
	}
	_ = l.Release()
	fmt.Println("another step:", l.WaitHeld(ctx))
	// Output:
	// step 1 with token 42
	// step 2 with token 42
	// another step: the lease was released
}

// One of several instances of a program is the leader for as long as it holds the lease.
func ExampleClient_Elect() {
	server := fakeCluster()
	defer server.Close()
	c := newClient(server)
	defer c.Close()

	ctx, stop := context.WithCancel(context.Background())
	err := c.Elect(ctx, "service/leader", client.ElectOptions{}, func(ctx context.Context, l *client.Lease) error {
		fmt.Println("leading with token", l.Token())
		stop()
		<-ctx.Done() // the lease is lost or the program is stopping: stop the work, then return
		return nil
	})
	fmt.Println(err)
	// Output:
	// leading with token 42
	// context canceled
}

// API.Acquire makes one call and does not renew the grant, so the caller computes the deadline.
func ExampleAPI_Acquire() {
	server := fakeCluster()
	defer server.Close()
	api, err := client.NewAPI(client.Config{Servers: []string{server.URL}})
	if err != nil {
		panic(err)
	}
	defer api.Close()

	// Read the clock before sending the request. The server starts counting the TTL later, so this
	// deadline passes before the grant expires.
	begun := time.Now()
	grant, err := api.Acquire(context.Background(), wire.AcquireRequest{Name: "jobs/nightly", Holder: "worker-1", TTLMillis: 10_000})
	if err != nil {
		fmt.Println(err)
		return
	}
	deadline := begun.Add(10 * time.Second)
	fmt.Println("token", grant.Token, "is still valid:", time.Now().Before(deadline))
	// Output: token 42 is still valid: true
}
