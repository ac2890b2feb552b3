package main

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// fake is a peer, and its own client, whose calls take 10 ms.
type fake struct {
	client
	script    string // the shell command that a node runs
	fails     error
	onConnect func(servers []string)
	onProbe   func(ctx context.Context) error
	onStatus  func(server string) status
}

func (fake) String() string { return "fake" }

func (fake) nodePort() int { return forNodes }

func (f fake) command(ports, int, string) ([]string, error) {
	return []string{"sh", "-c", f.script}, nil
}

func (f fake) connect(_ context.Context, servers []string, count int) ([]client, error) {
	if f.onConnect != nil {
		f.onConnect(servers)
	}
	return open(count, func() (client, error) { return f, nil })
}

func (f fake) status(_ context.Context, server string) (status, error) {
	return f.onStatus(server), nil
}

func (f fake) acquire(context.Context, string) error {
	time.Sleep(10 * time.Millisecond)
	return f.fails
}

func (f fake) release(context.Context, string) error     { time.Sleep(10 * time.Millisecond); return nil }
func (f fake) probe(ctx context.Context, _ string) error { return f.onProbe(ctx) }
func (f fake) close()                                    {}

// A rate is what all clients have done in the time measured, and no more. The same holds for its cost.
func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		// The nodes use a whole processor until the measurement begins, and then half of one.
		cpuTime := func() (nodes, load time.Duration) {
			elapsed := time.Since(began)
			return (elapsed + min(elapsed, settle)) / 2, elapsed / 10
		}
		got, err := target{peer: fake{}, cpuTime: cpuTime}.run(t.Context(), works[0], 4, 2*time.Second)
		if want := (measurement{value: 200, nodes: 2500, load: 500}); got != want || err != nil {
			t.Errorf("4 clients with cycles of 20 ms measure %+v, %v; want %+v", got, err, want)
		}

		began = time.Now()
		full := errors.New("full")
		_, err = target{peer: fake{fails: full}, cpuTime: cpuTime}.run(t.Context(), works[0], 4, time.Hour)
		if took := time.Since(began); !errors.Is(err, full) || took > time.Second {
			t.Errorf("a run with a failed acquire ends after %v with %v; want it to end immediately with %v", took, err, full)
		}
	})
}

func TestRunOnLeader_ConnectsOnlyToTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []string
		c := ledBySecondNode(fake{onConnect: func(servers []string) { got = servers }})
		_, err := c.runOnLeader(t.Context(), works[0], 1, time.Second)
		if want := []string{threeNodes.address(1, forClients)}; !slices.Equal(got, want) || err != nil {
			t.Errorf("the client connects to %v, %v; want %v", got, err, want)
		}
	})
}

// ledBySecondNode returns a cluster without processes, whose followers have not applied an entry yet.
func ledBySecondNode(f fake) *cluster {
	f.onStatus = func(server string) status {
		if server == threeNodes.address(1, forClients) {
			return status{leads: true, term: 1, applied: 1}
		}
		return status{}
	}
	return &cluster{peer: f, ports: threeNodes}
}
