package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"leasehold/examples/internal/demo"
)

// crew runs the replicas of a job and records their events. Like a supervisor, it restarts a
// replica that exits.
type crew struct {
	settings
	*demo.Group[event]

	seen []event
}

// ended is the event for a replica that has exited.
const ended kind = "ended"

func newCrew(s settings, out io.Writer) (*crew, error) {
	c := &crew{settings: s, Group: demo.NewGroup(demo.Config[event]{
		Out:     out,
		Invalid: func(name, problem string) event { return event{Replica: name, Why: problem} },
		Exited:  func(name string) event { return event{Replica: name, Kind: ended} },
	})}
	for n := range s.replicas {
		if err := c.start(fmt.Sprintf("r%d", n+1)); err != nil {
			return nil, fmt.Errorf("%w, %w", err, c.Close())
		}
	}
	return c, nil
}

func (c *crew) start(name string) error { return c.Start(name, c.arguments(name)...) }

// until records and prints events until wanted returns true for an event, and returns that event.
func (c *crew) until(ctx context.Context, wanted func(event) bool) (event, error) {
	for {
		select {
		case e := <-c.Events():
			if err := c.note(e); err != nil {
				return e, err
			}
			if wanted(e) {
				return e, nil
			}
		case <-ctx.Done():
			return event{}, context.Cause(ctx)
		}
	}
}

func (c *crew) note(e event) error {
	c.seen = append(c.seen, e)
	switch e.Kind {
	case leads:
		c.Logf("%s has the lease, token %d", e.Replica, e.Token)
	case begins:
		c.Logf("%s begins slot %s%s", e.Replica, short(e.Slot), c.late(e.Slot))
	case refused:
		c.Logf("the database refuses a write from %s for slot %s: %s", e.Replica, short(e.Slot), e.Why)
	case lost:
		c.Logf("%s: %s", e.Replica, e.Why)
	case done, allDone:
	case ended:
		return c.start(e.Replica)
	default:
		return fmt.Errorf("unexpected output from %s: %s", e.Replica, e.Why)
	}
	return nil
}

// late returns a suffix for the log line that says how late a missed slot is. It returns "" if the
// slot is on time.
func (c *crew) late(text string) string {
	s, err := parseSlot(text)
	if by := time.Since(s.Time); err == nil && by > c.schedule.every {
		return fmt.Sprintf(", %.1f s late", by.Seconds())
	}
	return ""
}

// short removes the date from a slot, and leaves the time of day.
func short(slot string) string {
	if len(slot) < len(slotLayout) {
		return slot
	}
	return slot[len("2006-01-02T") : len(slotLayout)-1]
}
