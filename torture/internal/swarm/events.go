package swarm

import (
	"slices"
	"time"
)

// Event is something that a node does, and that can begin or end a step. A clock would rarely hit
// the millisecond in which a vote or a snapshot is in flight.
type Event string

// The events are every kind of request between nodes except the periodic ones, every kind of write
// to a disk except ordinary entries, and the starts and ends of things.
const (
	SendsPreVote    Event = "sends-pre-vote"
	SendsVote       Event = "sends-vote"
	BeginsToLead    Event = "begins-to-lead"
	SendsEntries    Event = "sends-entries"
	SendsMembers    Event = "sends-members"
	SendsSnapshot   Event = "sends-snapshot"
	WithinSnapshot  Event = "within-snapshot" // half of the first write of its data has arrived
	SendsTimeoutNow Event = "sends-timeout-now"
	SendsJoin       Event = "sends-join"

	SavesTerm     Event = "saves-term"
	SavesVote     Event = "saves-vote"
	SavesMembers  Event = "saves-members"
	SavesSnapshot Event = "saves-snapshot"
	SavesIdentity Event = "saves-identity"
	Truncates     Event = "truncates"

	NodeStarted Event = "node-started"
	StepEnded   Event = "step-ended"

	// AnyEvent matches every event except SendsEntries, which would drown the others.
	AnyEvent Event = "any-event"
	// RareEvent matches an event of a kind that the run has hardly seen.
	RareEvent Event = "rare-event"
)

var events = []Event{
	SendsPreVote, SendsVote, BeginsToLead, SendsEntries, SendsMembers, SendsSnapshot, WithinSnapshot, SendsTimeoutNow, SendsJoin,
	SavesTerm, SavesVote, SavesMembers, SavesSnapshot, SavesIdentity, Truncates, NodeStarted, StepEnded,
}

// delicate are the events in the middle of an exchange that happens only a few times in a run.
var delicate = []Event{SendsVote, SendsMembers, SendsSnapshot, WithinSnapshot, SendsTimeoutNow}

// rareUpTo is the number of occurrences after which an event is no longer rare.
const rareUpTo = 3

// cause is where an event has occurred. Any field may be nil.
type cause struct {
	actor, peer *machine
	conn        *conn
}

// trigger waits for an event.
type trigger struct {
	on   Event
	skip int
	fire func(cause) // called with world.mu held
}

// matches reports whether the count-th occurrence of an event is one that the trigger waits for.
func (t *trigger) matches(e Event, count int) bool {
	switch t.on {
	case AnyEvent:
		return e != SendsEntries
	case RareEvent:
		return count <= rareUpTo && e != StepEnded
	}
	return t.on == e
}

// event fires the triggers that wait for an event. If any fires, the caller is held up until the
// steps have acted, so that a fault hits the very request or write that is about to happen.
func (w *world) event(e Event, c cause) {
	if e != SendsEntries {
		w.wakeReader.raise()
		w.wakeContenders.raise()
	}
	fired := false
	w.locked(func() {
		w.events[e]++
		w.triggers = slices.DeleteFunc(w.triggers, func(t *trigger) bool {
			if !t.matches(e, w.events[e]) {
				return false
			}
			if t.skip--; t.skip >= 0 {
				return false
			}
			w.logf("event %s at %s", e, c.actor.id)
			t.fire(c)
			fired = true
			return true
		})
	})
	if fired {
		time.Sleep(time.Nanosecond) // virtual time advances only when all other goroutines wait
	}
}
