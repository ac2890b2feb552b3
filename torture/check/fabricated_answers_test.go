package check_test

import (
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
)

// fabricatedAnswers are histories with responses that neither the log nor the faults explain. See
// [fabrication] for the fields of each case.
var fabricatedAnswers = []fabrication{
	{
		"P13", "the state of a node differs from the log", "at index 2 the state of n1 is", nil,
		func(s *story, broken bool) {
			s.entry(lease.Lead{Node: "n1"})
			hash := history.Hash(s.table.Hash())
			if broken {
				hash++
			}
			s.h.Samples = append(s.h.Samples, history.Sample{Node: "n1", Applied: 2, Installed: 1, Marks: []history.Mark{{Index: 2, Hash: hash}}})
		},
	},
	{
		"P14", "the remaining time exceeds the TTL", "was told that 1001 ms remain", nil,
		func(s *story, broken bool) {
			o, _ := s.logAcquire("a", "x", 0)
			o.Answer.RemainingMillis = new(int64(1000))
			if broken {
				o.Answer.RemainingMillis = new(int64(1001))
			}
			s.op(0, 10*ms, o)
		},
	},
	{
		"P14", "an entry that no client requested", "entry 3 of the log was not requested by any client", nil,
		func(s *story, broken bool) {
			o, at := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			s.entry(lease.Renew{Name: "a", Holder: "x", Token: at})
			lost := renew("a", "x", at, 0)
			lost.Outcome = history.Unknown
			if broken {
				lost.Name = "b"
			}
			s.op(20*ms, 900*ms, lost)
		},
	},
	{
		"P14", "a request is applied after a definite failure", "x was told that nothing happened, but entry 3 applies the request", nil,
		func(s *story, broken bool) {
			o, at := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			if broken {
				s.entry(lease.Renew{Name: "a", Holder: "x", Token: at})
			}
			none := renew("a", "x", at, 0)
			none.Outcome = history.Nothing
			s.op(20*ms, 30*ms, none)
		},
	},
	{
		"P14", "an acknowledged entry is missing from the log", "x received a response from index 3, but the log ends at 2", nil,
		func(s *story, broken bool) {
			o, at := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			if !broken {
				s.entry(lease.Renew{Name: "a", Holder: "x", Token: at})
			}
			s.op(20*ms, 30*ms, renew("a", "x", at, 3))
			s.h.End = &history.End{At: 40 * ms, LogComplete: true}
		},
	},
	{
		"P14", "the log order contradicts real time", "a response from index 4 was received before y sent its request, but that request's response is from index 3", nil,
		func(s *story, broken bool) {
			first, _ := s.logAcquire("a", "x", 0)
			second, _ := s.logAcquire("b", "y", 0)
			s.op(0, 10*ms, first)
			s.op(20*ms, 60*ms, second)
			third := s.entry(lease.Renew{Name: "a", Holder: "x", Token: 2})
			s.op(20*ms, 30*ms, renew("a", "x", 2, third))
			if broken {
				s.h.Operations[1].Call = 35 * ms
			}
		},
	},
	{
		"P14", "a first write refused for a live token", "the first write of x to r was refused at index 2", nil,
		func(s *story, broken bool) {
			o, at := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			write := history.Operation{
				Client: "x", Kind: history.Write, Register: "r", Value: new("v"), Token: at, Guard: "b",
				Outcome: history.Refused, Code: "stale_token", Answer: history.Answer{Index: at},
			}
			if broken {
				write.Guard = "a"
			}
			s.op(20*ms, 30*ms, write)
		},
	},
	{
		"P14", "two redirects", "was redirected 2 times", nil,
		func(s *story, broken bool) {
			o, _ := s.logAcquire("a", "x", 0)
			if o.Redirects = 1; broken {
				o.Redirects = 2
			}
			s.op(0, 10*ms, o)
		},
	},
	{
		"P14", "a reclaim is refused because the queue is full", "x holds a under token 2 but its reclaim was refused", nil,
		func(s *story, broken bool) {
			o, at := s.logAcquire("a", "x", 0)
			o.Answer.Node = "n1"
			s.op(0, 10*ms, o)
			again := acquire("a", "x", 9, 0)
			if !broken {
				again.Holder = "y"
			}
			again.Reclaim, again.Wait, again.Outcome, again.Code = true, time.Second, history.Nothing, "too_many_waiters"
			again.Answer = history.Answer{Node: "n1", Index: at}
			s.op(20*ms, 30*ms, again)
		},
	},
	{
		"P15", "no service after healing", "the cluster was healed at 2.000s", nil,
		func(s *story, broken bool) {
			s.h.Faults = []history.Fault{{From: time.Second, To: 2 * time.Second, Kind: "cut"}}
			o := acquire("probe/1", "probe", 5, 0)
			o.Probe = true
			s.op(4760*ms, 4770*ms, o)
			o = acquire("probe/2", "probe", 0, 0)
			o.Probe, o.Outcome = true, history.Nothing
			at := 3 * time.Second
			if broken {
				at = 4800 * ms
			}
			s.op(at, at+10*ms, o)
		},
	},
	{
		"P15", "a request that hangs without a quorum", "without a quorum took 2.5s to fail", nil,
		func(s *story, broken bool) {
			s.h.Faults = []history.Fault{{From: time.Second, To: 9 * time.Second, Kind: "cut", NoQuorum: true}}
			o := acquire("probe/1", "probe", 0, 0)
			o.Probe, o.Outcome = true, history.Nothing
			took := 2200 * ms
			if broken {
				took = 2500 * ms
			}
			s.op(2*time.Second, 2*time.Second+took, o)
		},
	},
	{
		"P16", "a stale read that is older than the previous read", "on connection c1 a read from index 8 followed one from index 9", nil,
		func(s *story, broken bool) {
			s.op(0, 10*ms, staleRead("c1", 9))
			session := "c2"
			if broken {
				session = "c1"
			}
			s.op(20*ms, 30*ms, staleRead(session, 8))
		},
	},
	{
		"P16", "a stale read that is not marked as stale", "is not marked as stale", nil,
		func(s *story, broken bool) {
			o := staleRead("c1", 9)
			o.Answer.Stale = !broken
			s.op(0, 10*ms, o)
		},
	},
	{
		"P16", "a stale read of a state that never existed", "reader read at index 2 that a is free", nil,
		func(s *story, broken bool) {
			o, at := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			r := staleRead("c1", at)
			if !broken {
				r.Answer.Index--
			}
			s.op(20*ms, 30*ms, r)
		},
	},
	{
		"P17", "an expiry overtakes a timely renewal", "reached n1 5ms before the deadline, but entry 3 expired it before the renewal's entry 4", nil,
		func(s *story, broken bool) {
			o, at := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			s.entry(lease.Expire{Name: "a", Token: at, Renewal: at, Term: 1})
			late := s.entry(lease.Renew{Name: "a", Holder: "x", Token: at})
			s.op(999*ms, 1010*ms, refused(renew("a", "x", at, late), "lease_lost"))
			left := -ms
			if broken {
				left = 5 * ms
			}
			s.h.Arrivals = []history.Arrival{{At: 995 * ms, Node: "n1", Term: 1, Name: "a", Token: at, Left: left, Index: late}, {At: 995 * ms, Node: "n1", Term: 1, Name: "b", Token: 1, Left: ms}}
		},
	},
	{
		"P18", "a write is applied after a read did not find it", "a lookup at index 2 did not find it, but entry 3 applies it", nil,
		func(s *story, broken bool) {
			s.entry(lease.Lead{Node: "n1"})
			o := write("r", 0, "1")
			o.Outcome, o.Code = history.Unknown, history.OutcomeUnknown
			s.op(0, 1900*ms, o)
			at := s.entry(lease.Write{Register: "r", Value: "1"})
			look := history.Operation{Kind: history.ReadValue, Client: o.Client, Register: "r", Answer: history.Answer{Index: at, Value: o.Value}}
			if broken {
				look.Answer.Index, look.Answer.Value = at-1, new("")
			}
			s.op(1910*ms, 1920*ms, look)
		},
	},
	{
		"P18", "an acquire is applied after a lookup did not find it", "a lookup at index 2 did not find it, but entry 3 applies it", nil,
		func(s *story, broken bool) {
			s.entry(lease.Lead{Node: "n1"})
			o, at := s.logAcquire("a", "x", 0)
			o.Outcome, o.Code, o.Answer = history.Unknown, history.ConnectionEnded, history.Answer{}
			s.op(0, 10*ms, o)
			look := history.Operation{Kind: history.Lookup, Name: "a", Holder: "x", RequestID: o.RequestID, Answer: history.Answer{Index: at, State: "granted", Token: at}}
			if broken {
				look.Answer = history.Answer{Index: at - 1}
			}
			s.op(20*ms, 30*ms, look)
		},
	},
}
