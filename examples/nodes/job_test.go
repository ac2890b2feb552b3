package nodes_test

import (
	"testing"
	"time"

	"leasehold/client"
	"leasehold/examples/nodes"
	"leasehold/httpapi/wire"
)

func startNode(t *testing.T) *client.Client {
	cluster, err := nodes.Start(1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cluster.Close() })
	c, err := client.New(client.Config{Servers: cluster.Servers()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// To test a job of your own, call it in place of work.
func TestJob_StopsWhenItsLeaseIsRevoked(t *testing.T) {
	c := startNode(t)
	l, err := c.Acquire(t.Context(), "jobs/nightly", client.AcquireOptions{TTL: time.Second})
	if err != nil {
		t.Fatal(err)
	}

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		work(l)
	}()
	_, err = c.API().Revoke(t.Context(), wire.RevokeRequest{Name: l.Name(), Token: l.Token(), Reason: "a test"})
	if err != nil {
		t.Fatal(err)
	}
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Error("the job continues without its lease")
	}
}

// work is a job that runs until its lease has ended.
func work(l *client.Lease) { <-l.Context().Done() }
