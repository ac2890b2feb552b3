package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"leasehold/examples/internal/demo"
)

// copies runs the copies of the service, and records their events and the clients' results. A copy
// that exits is restarted at the same address.
type copies struct {
	demoSettings
	*demo.Group[event]
	addresses map[string]string
	answered  chan success

	active    event // the latest event of kind leads
	quiet     bool  // whether all clients have finished
	refusals  int
	successes []success
}

// These events come from the demonstration itself, not from the output of a copy.
const (
	ended kind = "ended" // a copy has exited
	quiet kind = "quiet" // all clients have finished
)

// startCopies starts the copies, and waits until all of them are listening and one is active.
func startCopies(ctx context.Context, s demoSettings, out io.Writer) (*copies, error) {
	c := &copies{
		demoSettings: s, addresses: map[string]string{}, answered: make(chan success),
		Group: demo.NewGroup(demo.Config[event]{
			Out:     out,
			Invalid: func(name, problem string) event { return event{Copy: name, Why: problem} },
			Exited:  func(name string) event { return event{Copy: name, Kind: ended} },
		}),
	}
	for n := range s.copies {
		name := string(rune('a' + n))
		c.addresses[name] = "127.0.0.1:0"
		if err := c.start(name); err != nil {
			return c, err
		}
	}
	return c, c.until(ctx, func() bool { return c.active.Token > 0 && c.listening() })
}

func (c *copies) start(name string) error {
	s := c.copySettings
	s.name, s.address = name, c.addresses[name]
	return c.Start(name, s.arguments()...)
}

func (c *copies) listening() bool {
	for _, address := range c.addresses {
		if address == "127.0.0.1:0" {
			return false
		}
	}
	return true
}

// succeed passes a client's result to until, or drops it if the copies have been closed.
func (c *copies) succeed(s success) {
	select {
	case c.answered <- s:
	case <-c.Closed():
	}
}

// until records events and results until the condition so returns true. It also prints the events.
func (c *copies) until(ctx context.Context, so func() bool) error {
	for !so() {
		select {
		case e := <-c.Events():
			if err := c.note(e); err != nil {
				return err
			}
		case s := <-c.answered:
			c.successes = append(c.successes, s)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// within is like until, but gives up after d. Giving up is not an error.
func (c *copies) within(ctx context.Context, d time.Duration, so func() bool) error {
	limited, cancel := context.WithTimeoutCause(ctx, d, errOver)
	defer cancel()
	if err := c.until(limited, so); !errors.Is(err, errOver) {
		return err
	}
	return nil
}

var errOver = errors.New("time limit reached")

func (c *copies) note(e event) error {
	switch e.Kind {
	case listens:
		c.addresses[e.Copy] = e.Address
	case leads:
		c.active = e
		c.Logf("copy %s is active, token %d", e.Copy, e.Token)
	case refused:
		if c.refusals++; c.refusals == 1 {
			c.Logf("the journal refuses a write from copy %s: %s", e.Copy, e.Why)
		}
	case failed, lost:
		c.Logf("copy %s: %s", e.Copy, e.Why)
	case quiet:
		c.quiet = true
	case ended:
		return c.start(e.Copy)
	default:
		return fmt.Errorf("unexpected output from %s: %s", e.Copy, e.Why)
	}
	return nil
}
