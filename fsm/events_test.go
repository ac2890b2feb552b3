package fsm_test

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/fsm"
	"leasehold/lease"
)

// eventReader reads the events of a machine page by page, as an event stream does.
type eventReader struct {
	machine *fsm.Machine
	place   uint64   // the index up to which events have been read
	late    bool     // the events after place have been discarded
	seen    []string // "index kind"
}

// read reads all available events in pages of at most limit entries, and returns the last page.
func (f *eventReader) read(t *testing.T, limit int) fsm.EventPage {
	t.Helper()
	for {
		page := f.machine.Events(f.place, limit)
		if cap(page.Entries) > limit {
			t.Fatalf("a page has room for %d entries, want at most %d", cap(page.Entries), limit)
		}
		if f.late = f.place < page.Floor; f.late {
			if len(page.Entries) != 0 {
				t.Fatalf("Events returned entries after index %d, although the events up to %d were discarded", f.place, page.Floor)
			}
			return page
		}
		for _, e := range page.Entries {
			if len(e.Events) == 0 {
				t.Fatalf("a page contains entry %d, which has no events", e.Index)
			}
			for _, ev := range e.Events {
				if ev.Index != e.Index || e.Index <= f.place || e.Index > page.UpTo {
					t.Fatalf("event of index %d in entry %d of a page from %d to %d", ev.Index, e.Index, f.place, page.UpTo)
				}
				f.seen = append(f.seen, fmt.Sprintf("%d %s", ev.Index, ev.Kind))
			}
		}
		f.place = max(f.place, page.UpTo)
		if page.UpTo >= page.Applied.Index {
			return page
		}
	}
}

// handOvers acquires a lease and then, n times, queues a waiter and releases the lease to it. It
// returns the resulting events as "index kind", and the next index.
func handOvers(m *fsm.Machine, n int) (events []string, next uint64) {
	index, holder := uint64(0), 0
	apply := func(c lease.Command) {
		index++
		for _, ev := range m.Apply(entry(index, c)).(lease.Result).Events {
			events = append(events, fmt.Sprintf("%d %s", index, ev.Kind))
		}
	}
	acquire := func() {
		holder++
		apply(lease.Acquire{Name: "a", Holder: "h", RequestID: fmt.Sprint(holder), TTL: time.Second, Wait: time.Second})
	}
	acquire()
	token := index
	for range n {
		acquire()
		apply(lease.Release{Name: "a", Holder: "h", Token: token})
		token = index
	}
	return events, index + 1
}

// A reader sees every event exactly once and in order, for any page size and starting index.
func TestMachine_Events(t *testing.T) {
	m := fsm.New(fsm.Config{Fail: noFailure(t)})
	if page := m.Events(0, 10); len(page.Entries) != 0 || page.UpTo != 0 || page.Floor != 0 {
		t.Errorf("a new machine returned the page %+v, want an empty page", page)
	}
	events, next := handOvers(m, 20)
	for _, limit := range []int{1, 2, 7, 1000} {
		for from := range next {
			f := &eventReader{machine: m, place: from}
			page := f.read(t, limit)
			want := events
			for len(want) > 0 && index(want[0]) <= from {
				want = want[1:]
			}
			if !slices.Equal(f.seen, want) || page.Floor != 0 || page.UpTo != next-1 {
				t.Errorf("after index %d with pages of %d: got %v, want %v", from, limit, f.seen, want)
			}
		}
	}
}

func index(event string) (i uint64) {
	fmt.Sscan(event, &i)
	return i
}

// An entry without events still advances the reader's position.
func TestMachine_Events_EntryWithoutEventsAdvancesReader(t *testing.T) {
	m := fsm.New(fsm.Config{Fail: noFailure(t)})
	acquire := lease.Acquire{Name: "a", Holder: "h", RequestID: "r", TTL: time.Second}
	m.Apply(entry(5, acquire))
	m.Apply(entry(9, acquire)) // replayed
	f := &eventReader{machine: m}
	f.read(t, 10)
	if fmt.Sprint(f.seen) != "[5 granted]" || f.place != 9 {
		t.Errorf("the reader saw %v and is at index %d, want the grant and index 9", f.seen, f.place)
	}
	if page := m.Events(0, 1); page.UpTo != 9 {
		t.Errorf("the page with the last event ends at index %d, want 9", page.UpTo)
	}
}

// A reader may start at an index that has not been applied yet. It receives no events until the log
// has passed that index.
func TestMachine_Events_StartAtFutureIndex(t *testing.T) {
	m := fsm.New(fsm.Config{Fail: noFailure(t)})
	f := &eventReader{machine: m, place: 3}
	handOvers(m, 1)
	if f.read(t, 10); len(f.seen) != 0 || f.place != 3 {
		t.Errorf("after 3 entries the reader saw %v and is at index %d, want no events and index 3", f.seen, f.place)
	}
	m.Apply(entry(4, lease.Lead{Node: "n2"}))
	if f.read(t, 10); fmt.Sprint(f.seen) != "[4 leader]" {
		t.Errorf("after 4 entries the reader saw %v, want [4 leader]", f.seen)
	}
	if page := m.Events(1<<64-1, 10); len(page.Entries) != 0 || page.UpTo != 4 {
		t.Errorf("after the largest index: got %+v, want no entries and UpTo 4", page)
	}
}

// The ring keeps at least the latest EventsKept events, and discards only whole entries. The test
// fills it three times over with entries of one and of two events.
func TestMachine_Events_RingKeepsLatestWholeEntries(t *testing.T) {
	m := fsm.New(fsm.Config{Fail: noFailure(t)})
	events, _ := handOvers(m, fsm.EventsKept)
	page := m.Events(0, 10)
	if page.Floor == 0 || len(page.Entries) != 0 {
		t.Fatalf("after %d events none has been discarded", len(events))
	}
	f := &eventReader{machine: m, place: page.Floor}
	f.read(t, 100)
	if n := len(f.seen); n < fsm.EventsKept || n > fsm.EventsKept+1 {
		t.Errorf("%d events are kept, want %d, or one more", n, fsm.EventsKept)
	}
	kept := events[len(events)-len(f.seen):]
	if !slices.Equal(f.seen, kept) {
		t.Error("the retained events are not the latest events")
	}
	if before := events[len(events)-len(f.seen)-1]; index(before) != page.Floor {
		t.Errorf("the floor is %d, want the index of the last discarded event, %s", page.Floor, before)
	}
	late := &eventReader{machine: m, place: page.Floor - 1}
	if late.read(t, 10); !late.late {
		t.Error("a reader below the floor cannot tell that it missed events")
	}
}

// Entries with one event each use every slot of the ring, so a new entry must not overwrite an entry that
// still counts as kept.
func TestMachine_Events_FullRingOfSingleEvents(t *testing.T) {
	m := fsm.New(fsm.Config{Fail: noFailure(t)})
	const extra = 5
	for i := range uint64(fsm.EventsKept + extra) {
		m.Apply(entry(i+1, lease.Lead{Node: "n1"}))
	}
	f := &eventReader{machine: m, place: extra}
	if page := f.read(t, 100); page.Floor != extra || len(f.seen) != fsm.EventsKept {
		t.Errorf("%d events are kept after index %d, want %d after index %d", len(f.seen), page.Floor, fsm.EventsKept, extra)
	}
}

// A snapshot contains no events, so Restore discards all events up to its index. A waiting reader
// is woken, and learns that it has missed events.
func TestMachine_Events_RestoreDiscardsEarlierEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from := fsm.New(fsm.Config{Fail: noFailure(t)})
		_, next := handOvers(from, 10)
		taken, _ := from.Snapshot()
		sink := &sink{}
		if err := taken.Persist(sink); err != nil {
			t.Fatal(err)
		}

		m := fsm.New(fsm.Config{Fail: noFailure(t)})
		defer announcing(m)()
		handOvers(m, 3)
		f := &eventReader{machine: m}
		news := f.read(t, 10).News
		if err := m.Restore(io.NopCloser(bytes.NewReader(sink.Bytes()))); err != nil {
			t.Fatal(err)
		}
		<-news
		if page := f.read(t, 10); !f.late || page.Floor != next-1 {
			t.Errorf("got the page %+v, want it to report that the events up to %d were discarded", page, next-1)
		}
		g := &eventReader{machine: m, place: next - 1}
		m.Apply(entry(next, lease.Lead{Node: "n2"}))
		if g.read(t, 10); g.late || fmt.Sprint(g.seen) != fmt.Sprintf("[%d leader]", next) {
			t.Errorf("a reader that starts at the snapshot's index saw %v, want only the next leader event", g.seen)
		}
	})
}

// announcing runs AnnounceEvents until the function that it returns is called.
func announcing(m *fsm.Machine) (stop func()) {
	done, gone := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(gone)
		m.AnnounceEvents(done)
	}()
	return func() {
		close(done)
		<-gone
	}
}

// The News channel wakes every reader, and no wakeup is lost between reading a page and waiting. An
// entry without events wakes no reader.
func TestMachine_Events_NewsWakesEveryReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := fsm.New(fsm.Config{Fail: noFailure(t)})
		defer announcing(m)()
		acquire := lease.Acquire{Name: "a", Holder: "h", RequestID: "r", TTL: time.Second}
		m.Apply(entry(1, acquire))
		synctest.Wait()
		page := m.Events(1, 10)
		m.Apply(entry(2, acquire)) // replayed
		synctest.Wait()
		select {
		case <-page.News:
			t.Error("an entry without events is announced")
		default:
		}

		const readers, entries = 50, 400
		eventReaders := make([]*eventReader, readers)
		var all sync.WaitGroup
		for i := range eventReaders {
			f := &eventReader{machine: m, place: 2}
			eventReaders[i] = f
			all.Go(func() {
				for {
					page := f.read(t, 1+i)
					if f.place == 2+entries {
						return
					}
					<-page.News
				}
			})
		}
		for i := range entries {
			m.Apply(entry(uint64(3+i), lease.Lead{Node: "n1"}))
			if i%10 == 0 {
				synctest.Wait() // all readers are now blocked, so they depend on a wakeup
			}
		}
		all.Wait()
		for _, f := range eventReaders {
			if len(f.seen) != entries {
				t.Errorf("a reader has seen %d of %d events", len(f.seen), entries)
			}
		}
	})
}

// An entry is encoded once, however many readers it has.
func TestEventEntry_Encoded_Once(t *testing.T) {
	m := fsm.New(fsm.Config{Fail: noFailure(t)})
	m.Apply(entry(1, lease.Lead{Node: "n1"}))
	calls := 0
	encode := func(events []lease.Event) []byte {
		calls++
		return []byte(events[0].Name)
	}
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			if got := m.Events(0, 1).Entries[0].Encoded(encode); string(got) != "n1" {
				t.Errorf("Encoded returned %q, want n1", got)
			}
		})
	}
	all.Wait()
	if calls != 1 {
		t.Errorf("the entry was encoded %d times, want once", calls)
	}
}
