package client_test

import (
	"context"
	"fmt"
	"time"

	"leasehold/client"
)

// A part of the work during which a longer silence must not cost the lease.
func ExampleLease_Refresh() {
	server := standIn()
	defer server.Close()
	c := dial(server)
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

// Who works with something that must not go on in doubt is told of each change.
func ExampleLease_Changed() {
	server := standIn()
	defer server.Close()
	c := dial(server)
	defer c.Close()

	l, err := c.Acquire(context.Background(), "jobs/nightly", client.AcquireOptions{})
	if err != nil {
		fmt.Println(err)
		return
	}
	time.AfterFunc(10*time.Millisecond, func() { _ = l.Release() })
	for {
		changed, state := l.Changed(), l.State()
		fmt.Println(state) // uncertain: pause the work; held: go on with it
		if l.Err() != nil {
			return
		}
		<-changed
	}
	// Output:
	// held
	// released
}

// A process takes over the lease of another, which has told it the token.
func ExampleClient_Keep() {
	server := standIn()
	defer server.Close()
	before, after := dial(server), dial(server) // with the same holder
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
	old.Drop() // not Release: the grant lives on
	fmt.Println("token", l.Token(), l.State())
	// Output: token 42 held
}

// A transfer needs both accounts, or neither, and stops when one of them is lost.
func ExampleClient_AcquireAll() {
	server := standIn()
	defer server.Close()
	c := dial(server)
	defer c.Close()

	leases, err := c.AcquireAll(context.Background(), []string{"accounts/7", "accounts/3"}, client.AcquireOptions{Wait: time.Minute})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer leases.Release()
	ctx := leases.Context() // for the work
	fmt.Println(leases[0].Name(), leases[1].Name(), ctx.Err())

	_, err = c.AcquireAll(context.Background(), []string{"jobs/free", "jobs/taken"}, client.AcquireOptions{})
	fmt.Println(err)
	// Output:
	// accounts/7 accounts/3 <nil>
	// held: token 41 is live
}

// Leases that were acquired one after another can end together, too.
func ExampleLeases_Context() {
	server := standIn()
	defer server.Close()
	c := dial(server)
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

// A leader steps down when somebody outside of its work says so, here once.
func ExampleClient_Elect_stepDown() {
	server := standIn()
	defer server.Close()
	c := dial(server)
	defer c.Close()

	stepDown := make(chan struct{})
	go func() { stepDown <- struct{}{} }() // of an operator's request, say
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

// What happens to one lease, and to no other whose name begins with it.
func ExampleClient_Watch() {
	server := standIn()
	defer server.Close()
	c := dial(server)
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
