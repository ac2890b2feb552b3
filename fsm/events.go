package fsm

import (
	"sort"
	"sync"

	"leasehold/lease"
)

// EventsKept is the minimum number of recent events that a machine keeps in its event log, a buffer
// in memory that is separate from the Raft log. The event log is empty when the machine starts or
// restores a snapshot.
//
// Names, holders, request IDs and reasons have limited lengths, so an event and its cached encoding
// take about 1 KB, or 6 KB in the worst case. An entry usually has one or two events, and a
// RenewMany has up to 512. The event log of a busy node therefore takes about 10 MB, and little
// more than 60 MB in the worst case.
const EventsKept = 10_000

// EventEntry contains the events of one Raft log entry. All readers share it and must not modify
// it.
type EventEntry struct {
	Index  uint64
	Events []lease.Event // at least one event, in order; all have this Index

	once    sync.Once
	encoded []byte
}

// Encoded returns encode(e.Events). The first call computes the result and later calls reuse it, so
// all callers must pass the same function and must not modify the result.
func (e *EventEntry) Encoded(encode func([]lease.Event) []byte) []byte {
	e.once.Do(func() { e.encoded = encode(e.Events) })
	return e.encoded
}

// EventPage is a range of recent events, as returned by [Machine.Events]. The range starts after
// the index that the caller has requested.
type EventPage struct {
	// Entries lists the log entries in the range that have events, in index order.
	Entries []*EventEntry
	// UpTo is the last index that the page covers. It can be greater than the last index in
	// Entries, because not every log entry has events. It is less than the requested index if the
	// machine has not applied that index yet.
	UpTo uint64
	// Floor is the highest index whose events are no longer kept. If the requested index is less
	// than Floor, the page is empty.
	Floor uint64
	// Applied is the last entry that the machine has applied. If its index is greater than UpTo,
	// more events follow this page.
	Applied lease.Entry
	// News is closed when events after Applied become available.
	News <-chan struct{}
}

// Events returns the events of at most limit entries whose index is greater than after. The limit
// must be at least 1. Events does not wait for new events; it blocks only while an entry is being
// added to the event log.
//
// Each reader tracks its own position as a log index, so the machine keeps no state per reader:
//
//	for {
//		page := m.Events(last, limit)
//		// If last < page.Floor, events were missed. Otherwise use page.Entries.
//		last = max(last, page.UpTo)
//		if page.UpTo >= page.Applied.Index { <-page.News }
//	}
func (m *Machine) Events(after uint64, limit int) EventPage { return m.events.page(after, limit) }

// AnnounceEvents closes the current [EventPage.News] channel whenever events have been added, until
// done is closed. Run it on its own goroutine: waking many readers is too slow for Raft's FSM
// goroutine. Events that are added during one announcement share the next announcement.
func (m *Machine) AnnounceEvents(done <-chan struct{}) {
	for {
		select {
		case <-m.events.added:
			m.events.announce()
		case <-done:
			return
		}
	}
}

// eventLog is a ring buffer of the most recent entries that have events. It always drops the events
// of an entry together.
type eventLog struct {
	added chan struct{} // capacity 1; signals a change since the last announcement

	mu      sync.RWMutex // guards the fields below
	slots   [EventsKept]*EventEntry
	first   uint64 // number of entries dropped; the oldest entry is in slot first % EventsKept
	next    uint64 // total number of entries added
	events  int    // number of events in the ring
	floor   uint64
	applied lease.Entry
	news    chan struct{}
}

func newEventLog() *eventLog {
	return &eventLog{added: make(chan struct{}, 1), news: make(chan struct{})}
}

// add appends the events of an entry. It runs on Raft's FSM goroutine, and its cost does not depend
// on the number of readers.
func (l *eventLog) add(r lease.Result) {
	l.mu.Lock()
	l.applied = r.Entry
	if len(r.Events) > 0 {
		// Drop the oldest entry as long as at least EventsKept events would remain. Every entry has
		// at least one event, so a slot is free after this loop.
		for l.next > l.first {
			oldest := l.slots[l.first%EventsKept]
			if l.events-len(oldest.Events)+len(r.Events) < EventsKept {
				break
			}
			l.slots[l.first%EventsKept] = nil
			l.floor = oldest.Index
			l.events -= len(oldest.Events)
			l.first++
		}
		l.slots[l.next%EventsKept] = &EventEntry{Index: r.Entry.Index, Events: r.Events}
		l.next++
		l.events += len(r.Events)
	}
	l.mu.Unlock()
	if len(r.Events) > 0 {
		l.signal()
	}
}

// reset empties the event log after a snapshot has been restored, because snapshots contain no
// events.
func (l *eventLog) reset(at lease.Entry) {
	l.mu.Lock()
	clear(l.slots[:])
	l.first, l.next, l.events = 0, 0, 0
	l.floor, l.applied = at.Index, at
	l.mu.Unlock()
	l.signal() // wake the readers, so that they notice the missing events
}

func (l *eventLog) signal() {
	select {
	case l.added <- struct{}{}:
	default: // an announcement is already pending
	}
}

func (l *eventLog) announce() {
	l.mu.Lock()
	news := l.news
	l.news = make(chan struct{})
	l.mu.Unlock()
	close(news)
}

func (l *eventLog) page(after uint64, limit int) EventPage {
	l.mu.RLock()
	defer l.mu.RUnlock()
	p := EventPage{UpTo: l.applied.Index, Floor: l.floor, Applied: l.applied, News: l.news}
	if after < l.floor || after >= l.applied.Index {
		return p
	}
	skip := sort.Search(int(l.next-l.first), func(i int) bool {
		return l.slots[(l.first+uint64(i))%EventsKept].Index > after
	})
	from := l.first + uint64(skip)
	to := min(l.next, from+uint64(limit))
	if from == to {
		return p
	}
	p.Entries = make([]*EventEntry, 0, to-from)
	for i := from; i < to; i++ {
		p.Entries = append(p.Entries, l.slots[i%EventsKept])
	}
	if to < l.next {
		p.UpTo = p.Entries[len(p.Entries)-1].Index
	}
	return p
}
