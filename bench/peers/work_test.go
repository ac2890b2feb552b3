package main

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// fake is a peer, and its own client, whose calls take 10 ms.
type fake struct {
	client
	script   string // the shell command that a node runs
	fails    error
	onProbe  func(ctx context.Context) error
	onStatus func(server string) status
}

func (fake) String() string { return "fake" }

func (fake) nodePort() int { return forNodes }

func (f fake) command(ports, int, string) ([]string, error) {
	return []string{"sh", "-c", f.script}, nil
}

func (f fake) connect(_ context.Context, _ []string, count int) ([]client, error) {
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

// A rate is what all clients have done in the time measured, and no more.
func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if rate, err := run(t.Context(), fake{}, nil, works[0], 4, 2*time.Second); rate != 200 || err != nil {
			t.Errorf("4 clients with cycles of 20 ms do %v/s, %v; want 200", rate, err)
		}
		full := errors.New("full")
		if _, err := run(t.Context(), fake{fails: full}, nil, works[0], 4, time.Second); !errors.Is(err, full) {
			t.Errorf("a run with a failed acquire ends with %v", err)
		}
	})
}
