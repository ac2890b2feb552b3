package main

import (
	"context"
	"time"
)

// slot is a time at which the job is due. The slot is the key of the job's result, so it must be
// derived from the schedule, never from the time at which a replica starts the job.
type slot struct{ time.Time }

// slotLayout is the format of a slot in the database. Strings in this format sort chronologically.
const slotLayout = "2006-01-02T15:04:05.000Z"

func (s slot) String() string {
	if s.IsZero() {
		return ""
	}
	return s.UTC().Format(slotLayout)
}

func parseSlot(text string) (slot, error) {
	t, err := time.Parse(slotLayout, text)
	return slot{t}, err
}

// schedule defines count slots at a fixed interval. If count is 0, the schedule never ends.
type schedule struct {
	first slot
	every time.Duration
	count int
}

// at returns slot number n, counted from 0.
func (s schedule) at(n int) slot { return slot{s.first.Add(time.Duration(n) * s.every)} }

// after returns the slot that follows done, or the first slot if done is zero. ok is false if done
// is the last slot.
func (s schedule) after(done slot) (next slot, ok bool) {
	if done.IsZero() {
		return s.first, true
	}
	n := int(done.Sub(s.first.Time)/s.every) + 1
	return s.at(n), s.count == 0 || n < s.count
}

// wait blocks until the slot is due. It returns false if ctx is canceled first.
func (s slot) wait(ctx context.Context) bool {
	due := time.NewTimer(time.Until(s.Time))
	defer due.Stop()
	select {
	case <-due.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
