package check_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"leasehold/lease"
	"leasehold/torture/check"
	"leasehold/torture/history"
)

// The checker accepts correct histories with slots, even if the log starts from a snapshot.
func TestCheck_CorrectHistoriesWithSlots_Hold(t *testing.T) {
	seeds, admits := uint64(200), 0
	if testing.Short() || raceEnabled {
		seeds = 30
	}
	for seed := range seeds {
		w := &simulation{rng: rand.New(rand.NewPCG(seed, 7)), rec: history.NewRecorder(nil), term: 1, length: simLength, slots: true, snapshotAt: 40}
		h := w.run(6, 150)
		if seed%2 == 0 && w.start != nil {
			h.Start, h.Entries = w.start, h.Entries[w.start.Index:]
		}
		p := check.DefaultParams()
		p.Require = []string{"P5", "P5b", "P7", "P8", "P9", "P12", "P14"}
		if report := check.Check(h, p); report.Verdict != check.Holds {
			t.Fatalf("seed %d:\n%s", seed, text(report))
		}
		for _, e := range h.Entries {
			if _, ok := e.Command.(lease.Admit); ok {
				admits++
			}
		}
	}
	if admits == 0 {
		t.Error("no history contains an Admit entry")
	}
}

// acquireSlot is a successful acquire of one of two slots of the lease "a".
func acquireSlot(slot int, holder string, token, generation, index uint64) history.Operation {
	o := acquire("a", holder, token, index)
	o.Slots, o.Answer.Slot, o.Answer.Generation = 2, slot, generation
	return o
}

// either returns wrong for a broken history and right for a correct one.
func either[T any](broken bool, wrong, right T) T {
	if broken {
		return wrong
	}
	return right
}

var fabricatedSlots = []fabrication{
	{"P5b", "a reader outlasts a writer", "get of a~1 at 2.020s", nil, func(s *story, broken bool) {
		s.op(0, 10*ms, acquireSlot(1, "x", 2, 2, 0))
		s.op(2000*ms, 2010*ms, either(broken, acquire("a", "y", 3, 0), acquireSlot(2, "y", 3, 2, 0)))
		s.op(2020*ms, 2030*ms, read("a~1", "held", "x", 2, 0))
	}},
	{"P5b", "a writer outlasts a reader", "token 2", nil, func(s *story, broken bool) {
		s.op(0, 10*ms, acquire("a", "x", 2, 0))
		s.op(2000*ms, 2010*ms, acquireSlot(1, "y", 3, 3, 0))
		s.op(2020*ms, 2030*ms, either(broken, read("a", "held", "x", 2, 0), read("a", "shared", "", 0, 0)))
	}},
	{"P5b", "simultaneous readers have different generations", "token 2 is live", nil, func(s *story, broken bool) {
		s.op(0, 10*ms, acquireSlot(1, "x", 2, 2, 0))
		s.op(20*ms, 30*ms, acquireSlot(2, "y", 3, either[uint64](broken, 3, 2), 0))
		s.op(40*ms, 50*ms, renew("a~1", "x", 2, 0))
	}},
	{"P5b", "a generation survives a writer", "with token 4 and generation 2", nil, func(s *story, broken bool) {
		s.op(0, 10*ms, acquireSlot(1, "x", 2, 2, 0))
		s.op(2000*ms, 2010*ms, acquire("a", "y", 3, 0))
		s.op(4000*ms, 4010*ms, acquireSlot(1, "z", 4, either[uint64](broken, 2, 4), 0))
	}},
	{"P5b", "a slot above the limit", "slot 3 is granted", nil, func(s *story, broken bool) {
		s.op(0, 10*ms, acquireSlot(either(broken, 3, 1), "x", 2, 2, 0))
	}},
	{"P8", "a writer follows a reader too soon", "token 2 could not expire", nil, func(s *story, broken bool) {
		s.op(0, 10*ms, acquireSlot(1, "x", 2, 2, 0))
		s.op(500*ms, either(broken, 510*ms, 1010*ms), acquire("a", "y", 3, 0))
	}},
	{"P14", "a response has the wrong generation", "was told generation 3 for token 3", nil, func(s *story, broken bool) {
		s.entry(lease.Acquire{Name: "a", Holder: "x", RequestID: "r2", TTL: time.Second, Slots: 2})
		s.entry(lease.Acquire{Name: "a", Holder: "y", RequestID: "r3", TTL: time.Second, Slots: 2})
		s.op(0, 10*ms, acquireSlot(1, "x", 2, 2, 2))
		s.op(20*ms, 30*ms, acquireSlot(2, "y", 3, either[uint64](broken, 3, 2), 3))
	}},
	{"P5", "a free slot is refused", "somebody holds it", []string{"P14"}, func(s *story, broken bool) {
		limit := either(broken, 2, 1)
		s.entry(lease.Acquire{Name: "a", Holder: "x", RequestID: "r2", TTL: time.Second, Slots: 2})
		s.entry(lease.Acquire{Name: "a", Holder: "y", RequestID: "r3", TTL: time.Second, Slots: 1})
		s.op(0, 10*ms, acquireSlot(1, "x", 2, 2, 2))
		o := refused(acquire("a", "y", 3, 3), "held")
		o.Slots = limit
		s.op(20*ms, 30*ms, o)
	}},
	{"P9", "a slot expires late", "found a~1 still held", nil, func(s *story, broken bool) {
		s.op(0, 10*ms, acquireSlot(1, "x", 2, 2, s.entry(lease.Acquire{Name: "a", Holder: "x", RequestID: "r2", TTL: time.Second, Slots: 2})))
		o, at := read("a", "shared", "", 0, 2), either(broken, 5000*ms, 3000*ms)
		o.Answer.Generation, o.Answer.SlotsHeld = 2, 1
		s.op(at, at+10*ms, o)
	}},
	{"P9", "a waiter is admitted late", "should have been admitted", nil, func(s *story, broken bool) {
		writer, _ := s.logAcquire("a", "x", 0)
		s.op(0, 10*ms, writer)
		s.entry(lease.Acquire{Name: "a", Holder: "y", RequestID: "r5", TTL: time.Second, Wait: time.Minute, Slots: 2})
		s.entry(lease.Acquire{Name: "a", Holder: "z", RequestID: "r7", TTL: time.Second, Wait: time.Minute, Slots: 2})
		s.op(40*ms, 50*ms, release("a", "x", 2, s.entry(lease.Release{Name: "a", Holder: "x", Token: 2})))
		s.op(20*ms, 50*ms, acquireSlot(1, "y", 5, 5, 5))
		other, _ := s.logAcquire("b", "x", 0)
		at := either(broken, 3000*ms, 2000*ms)
		s.op(at, at+10*ms, other)
		s.op(30*ms, at+20*ms, acquireSlot(2, "z", 7, 5, s.entry(lease.Admit{Name: "a"})))
	}},
}
