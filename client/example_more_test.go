package client_test

import (
	"context"
	"fmt"
	"time"

	"leasehold/client"
)

// Refresh raises the TTL before a part of the work that must survive a longer pause or outage.
func ExampleLease_Refresh() {
	server := fakeCluster()
	defer server.Close()
	c := newClient(server)
	defer c.Close()

	ctx := context.Background()
	l, err := c.Acquire(ctx, "jobs/nightly", client.AcquireOptions{TTL: 5 * time.Second})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer l.Release()
	fmt.Println(l.TTL())
	fmt.Println(l.Refresh(ctx, time.Minute), l.TTL())
	// Output:
	// 5s
	// <nil> 1m0s
}

// A program that must pause its work while the lease is uncertain waits for each change of state.
func ExampleLease_Changed() {
	server := fakeCluster()
	defer server.Close()
	c := newClient(server)
	defer c.Close()

	l, err := c.Acquire(context.Background(), "jobs/nightly", client.AcquireOptions{})
	if err != nil {
		fmt.Println(err)
		return
	}
	for {
		// Get the channel first, so that no change is missed. Then read the state only once, because a
		// second call of State or Err may already see the next state.
		changed := l.Changed()
		state := l.State()
		fmt.Println(state)
		switch state {
		case client.Held: // start or continue the work
			go func() { _ = l.Release() }() // stands for work that finishes and releases the lease
		case client.Uncertain: // pause the work
		case client.Lost, client.Released: // stop the work
			return
		}
		<-changed
	}
	// Output:
	// held
	// released
}

// One process hands its lease over to a second process. The second process needs the same holder
// name and the token.
func ExampleClient_Keep() {
	server := fakeCluster()
	defer server.Close()
	before, after := newClient(server), newClient(server) // with the same holder
	defer before.Close()
	defer after.Close()

	ctx := context.Background()
	old, err := before.Acquire(ctx, "jobs/nightly", client.AcquireOptions{})
	if err != nil {
		fmt.Println(err)
		return
	}
	l, err := after.Keep(ctx, "jobs/nightly", old.Token())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer l.Release()
	old.Drop() // Release would end the grant
	fmt.Println("token", l.Token(), l.State())
	// Output: token 42 held
}

// A money transfer needs the leases of both accounts, and stops when either lease is lost.
func ExampleClient_AcquireAll() {
	server := fakeCluster()
	defer server.Close()
	c := newClient(server)
	defer c.Close()

	leases, err := c.AcquireAll(context.Background(), []string{"accounts/7", "accounts/3"}, client.AcquireOptions{Wait: time.Minute})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer leases.Release()
	ctx := leases.Context() // pass this context to the work
	fmt.Println(leases[0].Name(), leases[1].Name(), ctx.Err())

	_, err = c.AcquireAll(context.Background(), []string{"jobs/free", "jobs/taken"}, client.AcquireOptions{})
	fmt.Println(err)
	// Output:
	// accounts/7 accounts/3 <nil>
	// held: token 41 is live
}

// Leases that were acquired separately can share a context, which ends as soon as any of them ends.
func ExampleLeases_Context() {
	server := fakeCluster()
	defer server.Close()
	c := newClient(server)
	defer c.Close()

	role, err := c.Acquire(context.Background(), "service/writer", client.AcquireOptions{})
	if err != nil {
		fmt.Println(err)
		return
	}
	shard, err := c.Acquire(context.Background(), "shards/17", client.AcquireOptions{})
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx := client.Leases{role, shard}.Context()
	_ = shard.Release()
	<-ctx.Done()
	fmt.Println(context.Cause(ctx), role.State())
	// Output: the lease was released held
}

// Another goroutine makes the leader step down once. The client then campaigns again.
func ExampleClient_Elect_stepDown() {
	server := fakeCluster()
	defer server.Close()
	c := newClient(server)
	defer c.Close()

	stepDown := make(chan struct{})
	go func() { stepDown <- struct{}{} }() // for example, at the request of an operator
	ctx, stop := context.WithCancel(context.Background())
	terms := 0
	_ = c.Elect(ctx, "service/leader", client.ElectOptions{StepDown: stepDown}, func(ctx context.Context, l *client.Lease) error {
		if terms++; terms == 2 {
			stop()
		}
		<-ctx.Done()
		fmt.Println("term", terms, "ends:", context.Cause(ctx))
		return nil
	})
	// Output:
	// term 1 ends: the leader was asked to step down
	// term 2 ends: context canceled
}

// Name selects the events of exactly one lease. Prefix would also select longer names.
func ExampleClient_Watch() {
	server := fakeCluster()
	defer server.Close()
	c := newClient(server)
	defer c.Close()

	for event, err := range c.Watch(context.Background(), client.WatchOptions{Name: "jobs/nightly"}) {
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(event.Name, event.Kind, "to", event.Holder)
		break
	}
	// Output: jobs/nightly granted to worker-2
}
