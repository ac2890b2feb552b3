package lease

import (
	"fmt"
	"time"
)

// Kind is the type of an [Event].
type Kind string

// The kinds of events. These strings are part of the HTTP API.
const (
	KindLeader    Kind = "leader"
	KindGranted   Kind = "granted"
	KindRenewed   Kind = "renewed"
	KindReleased  Kind = "released"
	KindExpired   Kind = "expired"
	KindReclaimed Kind = "reclaimed"
	KindRevoked   Kind = "revoked"
	KindQueued    Kind = "queued"
	KindAbandoned Kind = "abandoned"
	KindCooling   Kind = "cooling"
	KindReopened  Kind = "reopened"
	KindWritten   Kind = "written"
	KindRefused   Kind = "refused"
)

var kindOfEnd = map[How]Kind{
	Released: KindReleased, Expired: KindExpired, Reclaimed: KindReclaimed, Revoked: KindRevoked,
}

// Event describes one effect of a log entry. An entry can produce several events, which all have
// its index. For example, a release can end one grant and make the next.
//
// Events are not part of the replicated state: they are neither stored nor hashed.
type Event struct {
	Index, Term uint64
	At          int64
	Kind        Kind
	Name        string // name of the lease or register; the node ID for KindLeader
	Register    bool   // whether Name refers to a register
	Shared      bool   // whether a request was queued or refused while the lease had occupied slots
	Holder      string
	RequestID   string // request ID of the affected grant or waiter
	Token       uint64 // token of the affected grant, or the token in the request; 0 if none

	// Place is the index of the entry that queued the affected waiter, or 0 if the event does not
	// involve a waiter.
	Place uint64
	// Delay is the length of the lock delay that a KindCooling event starts.
	Delay time.Duration
	// Reason is a [SignedReason] for KindRevoked. It is a [Reason] for KindAbandoned, and for a
	// KindReleased event that an [Abandon] caused.
	Reason string
	// Cause is the refusal for KindRefused, and nil for all other kinds.
	Cause error
	// Detail explains a refusal that involves slots, where Cause alone would be vague or misleading.
	// It is empty for all other events.
	Detail string
	// Other is the index of the entry that explains this event, or 0 if there is none. Because
	// tokens are indexes, it can also be a token.
	//
	//	KindGranted    the token of the grant that ended in the same entry
	//	KindExpired    the last renewal
	//	KindQueued     the live token
	//	KindReopened   the start of the lock delay
	//	KindRefused    depends on Cause: for example, the live token, or the entry
	//	               that ended the grant that the request relied on
	Other uint64
}

func newEvent(e Entry, k Kind, name string) Event {
	return Event{Index: e.Index, Term: e.Term, At: e.At, Kind: k, Name: name}
}

// grantedEvent returns the event for the grant that entry e has made. The argument ended describes
// the grant that ended in the same entry, and is nil if there is none.
func grantedEvent(e Entry, granted *Lease, ended *Ended) Event {
	ev := newEvent(e, KindGranted, granted.Name).withGrant(granted.Grant)
	if ended != nil {
		ev.Other = ended.Token
	}
	if granted.Grant.Place != e.Index { // The request was queued by an earlier entry.
		ev.Place = granted.Grant.Place
	}
	return ev
}

// withGrant returns e with the fields that identify g.
func (e Event) withGrant(g *Grant) Event {
	e.Holder, e.RequestID, e.Token = g.Holder, g.RequestID, g.Token
	return e
}

// withWaiter returns e with the fields that identify w.
func (e Event) withWaiter(w *Waiter) Event {
	e.Holder, e.RequestID, e.Place = w.Holder, w.RequestID, w.Place
	return e
}

// Why explains the event in one sentence that refers to log indexes and tokens.
func (e Event) Why() string {
	switch e.Kind {
	case KindLeader:
		return fmt.Sprintf("%s won term %d; every lease has its full TTL again", e.Name, e.Term)
	case KindGranted:
		return e.whyGranted()
	case KindRenewed:
		return fmt.Sprintf("token %d is live and %s holds it", e.Token, e.Holder)
	case KindReleased:
		if e.Reason != "" {
			return fmt.Sprintf("token %d was released because its waiter had left: %s", e.Token, e.Reason)
		}
		return fmt.Sprintf("%s released token %d", e.Holder, e.Token)
	case KindExpired:
		return fmt.Sprintf("token %d was not renewed for a full TTL after index %d", e.Token, e.Other)
	case KindReclaimed:
		return fmt.Sprintf("%s reclaimed the lease, replacing its older token %d", e.Holder, e.Token)
	case KindRevoked:
		return fmt.Sprintf("an operator revoked token %d of %s: %s", e.Token, e.Holder, PlainReason(e.Reason))
	case KindQueued:
		if e.Shared {
			return "this request cannot be granted yet, because slots are in use or earlier requests are waiting; the request waits in the queue"
		}
		if e.Other == 0 {
			return "the lease is cooling; the request waits in the queue"
		}
		return fmt.Sprintf("token %d is live; the request waits in the queue", e.Other)
	case KindAbandoned:
		why := e.Reason
		if why == string(WaitOver) { // The leader stores this reason after a disconnect too.
			why = "its wait ran out, or its client went away"
		}
		return fmt.Sprintf("%s left the queue that it joined at index %d: %s", e.Holder, e.Place, why)
	case KindCooling:
		return fmt.Sprintf("token %d has a lock delay, so the lease cannot be granted for %v", e.Token, e.Delay)
	case KindReopened:
		return fmt.Sprintf("the lock delay that began at index %d has ended", e.Other)
	case KindWritten:
		if e.Token == 0 {
			return "the write had no token, so nothing was checked"
		}
		return fmt.Sprintf("token %d is at least as high as every token accepted before", e.Token)
	case KindRefused:
		return e.whyRefused()
	}
	return ""
}

func (e Event) whyGranted() string {
	switch _, slot := SplitSlot(e.Name); {
	case e.Place != 0 && e.Other == 0 && slot != 0:
		return fmt.Sprintf("the request, queued at index %d, was first in the queue, and slot %d was free", e.Place, slot)
	case e.Place != 0 && e.Other != 0:
		return fmt.Sprintf("the request, queued at index %d, was first in the queue when token %d ended in this entry", e.Place, e.Other)
	case e.Place != 0:
		return fmt.Sprintf("the request, queued at index %d, was first in the queue when the lock delay ended in this entry", e.Place)
	case e.Other != 0:
		return fmt.Sprintf("the holder reclaimed the lease, which ended token %d in this entry", e.Other)
	}
	return fmt.Sprintf("the lease was free at index %d", e.Index)
}

func (e Event) whyRefused() string {
	if e.Detail != "" {
		return e.Detail
	}
	switch e.Cause {
	case ErrHeld:
		return fmt.Sprintf("token %d is live", e.Other)
	case ErrCooling:
		return fmt.Sprintf("the lock delay that began at index %d has not ended yet", e.Other)
	case ErrNotHolder:
		return fmt.Sprintf("token %d is live but %s does not hold it", e.Token, e.Holder)
	case ErrLost:
		return e.whyNotLive("this lease")
	case ErrRequestEnded:
		return fmt.Sprintf("the grant that this request made ended at index %d", e.Other)
	case ErrOtherSlots:
		return "the request ID belongs to an earlier request with another value of slots"
	case ErrNotReady:
		return "no slot is free for the first waiter"
	case ErrStaleToken:
		return fmt.Sprintf("token %d came after token %d had been seen", e.Token, e.Other)
	case ErrNotLive:
		return e.whyNotLive("the lease")
	case ErrNotCooling:
		return fmt.Sprintf("token %d has no lock delay in progress", e.Token)
	case ErrNotQueued:
		switch {
		case e.Place != 0:
			return fmt.Sprintf("the request joined the queue again at index %d", e.Place)
		case e.Other != 0:
			return fmt.Sprintf("the request was granted at index %d", e.Other)
		}
		return "the request is not in the queue"
	case ErrRenewed:
		return fmt.Sprintf("token %d was renewed at index %d", e.Token, e.Other)
	case ErrOldTerm:
		return fmt.Sprintf("token %d got its full TTL again when a new leader took over at index %d", e.Token, e.Other)
	}
	return ""
}

func (e Event) whyNotLive(subject string) string {
	switch {
	case e.Other != 0:
		return fmt.Sprintf("the grant of token %d ended at index %d", e.Token, e.Other)
	case e.Token >= e.Index:
		return fmt.Sprintf("no grant can have token %d: the log has only reached index %d", e.Token, e.Index)
	}
	return fmt.Sprintf("%s has no grant with token %d, either live or among the last %d that ended", subject, e.Token, EndedKept)
}
