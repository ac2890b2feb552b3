package check_test

import (
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
)

// fabricatedTimes are mostly histories in which a grant ends too early or too late, or is used after
// its end. See [fabrication] for the fields of each case.
var fabricatedTimes = []fabrication{
	{
		"P8", "granted before the TTL ended, according to the responses", "token 6 of a was acknowledged at 0.900s", nil,
		func(s *story, broken bool) {
			known := 1000 * ms
			if broken {
				known = 900 * ms
			}
			s.op(0, 10*ms, acquire("a", "x", 5, 0))
			s.op(20*ms, known, acquire("a", "y", 6, 0))
		},
	},
	{
		"P8", "granted before the renewed TTL ended", "could not expire before", nil,
		func(s *story, broken bool) {
			s.op(0, 10*ms, acquire("a", "x", 5, 0))
			s.op(500*ms, 510*ms, renew("a", "x", 5, 0))
			if !broken {
				o := release("a", "x", 5, 0)
				o.Outcome = history.Unknown
				s.op(520*ms, 600*ms, o)
			}
			s.op(20*ms, 1100*ms, acquire("a", "y", 6, 0))
		},
	},
	{
		"P8", "granted early, although no copy of the request reclaims", "could not expire before", nil,
		func(s *story, broken bool) {
			s.op(0, 10*ms, acquire("a", "x", 5, 0))
			retry := acquire("a", "x", 6, 0)
			retry.Answer.Replayed = true
			lost := retry
			lost.Outcome, lost.Answer, lost.Reclaim = history.Unknown, history.Answer{}, !broken
			s.op(20*ms, 30*ms, lost)
			s.op(40*ms, 50*ms, retry)
			s.op(1100*ms, 1110*ms, acquire("a", "y", 7, 0))
		},
	},
	{
		"P8", "granted within the lock delay", "could not expire before", nil,
		func(s *story, broken bool) {
			o := acquire("a", "x", 5, 0)
			if broken {
				o.LockDelay = 300 * ms
			}
			s.op(0, 10*ms, o)
			s.op(20*ms, 1100*ms, acquire("a", "y", 6, 0))
		},
	},
	{
		"P8", "expired early, according to the log", "token 2 of a expired at index 4", nil,
		func(s *story, broken bool) {
			o, token := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			renewal := s.entry(lease.Renew{Name: "a", Holder: "x", Token: token})
			s.op(500*ms, 510*ms, renew("a", "x", token, renewal))
			end := s.entry(lease.Expire{Name: "a", Token: token, Renewal: renewal, Term: 1})
			known := 1490 * ms
			if broken {
				known = 1450 * ms
			}
			s.op(known-10*ms, known, read("a", "free", "", 0, end))
		},
	},
	{
		"P8", "expired early, with a write that was refused without an entry", "token 2 of a expired at index 3", nil,
		func(s *story, broken bool) {
			o, token := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			s.op(500*ms, 510*ms, history.Operation{ // refused without an entry, so it reports the older index of the grant
				Client: "y", Kind: history.Write, Register: "r", Value: new("v"), Token: token, Guard: "b",
				Outcome: history.Refused, Code: "stale_token", Answer: history.Answer{Index: token},
			})
			end := s.entry(lease.Expire{Name: "a", Token: token, Renewal: token, Term: 1})
			known := 1010 * ms
			if broken {
				known = 900 * ms
			}
			s.op(known-10*ms, known, read("a", "free", "", 0, end))
		},
	},
	{
		"P8", "expired early under a new leader", "token 2 of a expired at index 4, no more than 900ms after index 3", nil,
		func(s *story, broken bool) {
			o, token := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			s.entry(lease.Lead{Node: "n2"})
			s.h.Entries[2].Term = 2
			for i, term := range []uint64{1, 1, 1, 2} { // the samples prove that term 2 began after 600 ms
				s.h.Samples = append(s.h.Samples, history.Sample{At: time.Duration(500+100*i) * ms, Node: "n2", Term: term})
			}
			end := s.entry(lease.Expire{Name: "a", Token: token, Renewal: token, Term: 2})
			s.h.Entries[3].Term = 2
			known := 1600 * ms
			if broken {
				known = 1500 * ms
			}
			s.op(known-10*ms, known, read("a", "free", "", 0, end))
		},
	},
	{
		"P8", "a lock delay cut short, according to the log", "the lock delay of a after token 2 ended at index 4", nil,
		func(s *story, broken bool) {
			token := s.entry(lease.Acquire{Name: "a", Holder: "x", RequestID: "r2", TTL: time.Second, LockDelay: 300 * ms})
			o := acquire("a", "x", token, token)
			o.LockDelay = 300 * ms
			s.op(0, 10*ms, o)
			end := s.entry(lease.Revoke{Name: "a", Token: token, Reason: "test"})
			s.op(20*ms, 30*ms, history.Operation{Kind: history.Revoke, Client: "op", Name: "a", Token: token, Reason: "test", Answer: history.Answer{Index: end}})
			open := s.entry(lease.Reopen{Name: "a", Token: token})
			known := 330 * ms
			if broken {
				known = 230 * ms
			}
			s.op(known-10*ms, known, read("a", "free", "", 0, open))
		},
	},
	{
		"P8", "a read finds the lease free before the TTL ended", "reader was told at 0.950s that a is free, although token 5 could not expire before 0.980s", nil,
		func(s *story, broken bool) {
			s.op(0, 10*ms, acquire("a", "x", 5, 0))
			s.op(20*ms, 30*ms, acquire("b", "x", 6, 0))
			s.op(20*ms, 1100*ms, acquire("b", "y", 7, 0))
			known := 990 * ms
			if broken {
				known = 950 * ms
			}
			s.op(known-5*ms, known, read("a", "free", "", 0, 0))
		},
	},
	{
		"P8", "a grant taken back, although no response reported it", "entry 5 canceled token 4 of a, held by y", nil,
		func(s *story, broken bool) {
			first, at := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, first)
			second, place := s.logAcquire("a", "y", time.Second)
			s.op(20*ms, 30*ms, release("a", "x", at, s.entry(lease.Release{Name: "a", Holder: "x", Token: at})))
			second.Answer, second.Outcome = history.Answer{}, history.Unknown
			s.op(15*ms, 40*ms, second)
			reason := lease.WaitOver
			if broken {
				reason = lease.NotBack
			}
			s.entry(lease.Abandon{Name: "a", Holder: "y", RequestID: second.RequestID, Place: place, Reason: reason})
		},
	},
	{
		"P14", "more time promised than the grant had left", "received remaining_ms 1000 for token 2 of a, which had expired by 1.020s", nil,
		func(s *story, broken bool) {
			o, token := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			o.Answer.Index = s.entry(lease.Acquire{Name: "a", Holder: "x", RequestID: o.RequestID, TTL: o.TTL})
			o.Answer.Replayed, o.Answer.RemainingMillis = true, new(int64(5))
			if broken {
				o.Answer.RemainingMillis = new(int64(1000))
			}
			s.op(990*ms, 1010*ms, o)
			s.op(1010*ms, 1020*ms, read("a", "free", "", 0, s.entry(lease.Expire{Name: "a", Token: token, Renewal: token, Term: 1})))
		},
	},
	{
		"P14", "a reclaim ends a grant that it does not name", "x asked to reclaim token 1, but entry 3 ended token 2", nil,
		func(s *story, broken bool) {
			o, token := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			o = acquire("a", "x", 3, s.entry(lease.Acquire{Name: "a", Holder: "x", RequestID: "r3", TTL: time.Second, Reclaim: true}))
			o.Reclaim, o.ReclaimToken = true, token
			if broken {
				o.ReclaimToken = token - 1
			}
			s.op(20*ms, 30*ms, o)
		},
	},
	{
		"P9", "held for too long, according to the responses", "reader called at 6.000s and found a still held under token 5", nil,
		func(s *story, broken bool) {
			s.op(0, 10*ms, acquire("a", "x", 5, 0))
			if !broken {
				s.h.Faults = append(s.h.Faults, history.Fault{From: 100 * ms, To: 3 * time.Second, Kind: "cut"})
			}
			s.op(6*time.Second, 6010*ms, read("a", "held", "x", 5, 0))
		},
	},
	{
		"P9", "held for too long, according to the log", "found a still held under token 2", nil,
		func(s *story, broken bool) {
			o, at := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			call := 3700 * ms
			if broken {
				call = 3800 * ms
			}
			s.op(call, call+10*ms, read("a", "held", "x", at, at))
		},
	},
	{
		"P9", "a waiter granted too late", "y waited for a and was granted at", nil,
		func(s *story, broken bool) {
			first, at := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, first)
			second, _ := s.logAcquire("a", "y", 9*time.Second)
			second.Answer.Index = s.entry(lease.Expire{Name: "a", Token: at, Renewal: at, Term: 1})
			second.Answer.Token, second.Answer.Generation = second.Answer.Index, second.Answer.Index
			if known := 3500 * ms; broken {
				s.op(20*ms, 4*time.Second, second)
			} else {
				s.op(20*ms, known, second)
			}
		},
	},
	{
		"P10", "the token of an ended grant is renewed", "x renewed token 5 of a at 0.040s, after x had been told at 0.030s",
		[]string{"P5b"},
		func(s *story, broken bool) {
			s.op(0, 10*ms, acquire("a", "x", 5, 0))
			s.op(20*ms, 30*ms, refused(renew("a", "x", 5, 0), "lease_lost"))
			from := 25 * ms
			if broken {
				from = 40 * ms
			}
			s.op(from, 50*ms, renew("a", "x", 5, 0))
		},
	},
	{
		"P10", "a request is granted after its wait has ended", "y was told that its wait for a had ended, but was granted token 6 afterwards", nil,
		func(s *story, broken bool) {
			first, at := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, first)
			second, place := s.logAcquire("a", "y", 100*ms)
			second.Answer.Index = s.entry(lease.Abandon{Name: "a", Holder: "y", RequestID: second.RequestID, Place: place, Reason: lease.WaitOver})
			s.op(20*ms, 130*ms, refused(second, "wait_timeout"))
			s.op(140*ms, 150*ms, release("a", "x", at, s.entry(lease.Release{Name: "a", Holder: "x", Token: at})))
			if broken {
				s.entry(lease.Acquire{Name: "a", Holder: "y", RequestID: second.RequestID, TTL: time.Second})
			}
		},
	},
	{
		"P11", "one request, two grants", "request r of x for a made two grants, tokens 5 and 9", nil,
		func(s *story, broken bool) {
			first, second := acquire("a", "x", 5, 0), acquire("a", "x", 9, 0)
			first.RequestID, second.RequestID = "r", "r"
			if !broken {
				second.Answer.Token, second.Answer.Generation, second.Answer.Replayed = 5, 5, true
			}
			s.op(0, 10*ms, first)
			s.op(1100*ms, 1110*ms, second)
		},
	},
	{
		"P21", "the client reports an expired grant as held", "x reported until 1.200s that it held a, but token 2 had expired by 1.050s", nil,
		func(s *story, broken bool) {
			o, token := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			end := s.entry(lease.Expire{Name: "a", Token: token, Renewal: token, Term: 1})
			s.op(1040*ms, 1050*ms, read("a", "free", "", 0, end))
			said := 940 * ms
			if broken {
				said = 1200 * ms
			}
			s.h.Beliefs = append(s.h.Beliefs, history.Belief{Client: "x", Name: "a", Token: token, From: 10 * ms, To: said, Said: true})
		},
	},
	{
		"P21", "an old value is restored", `x had set the value of a to "new", but entry 4 restores the older value "old"`, nil,
		func(s *story, broken bool) {
			o, token := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			values := []string{"old", "new"}
			if broken {
				values = []string{"new", "old"}
			}
			at := make(map[string]uint64)
			for _, v := range values {
				at[v] = s.entry(lease.Renew{Name: "a", Holder: "x", Token: token, Value: &v})
			}
			lost := renew("a", "x", token, 0)
			lost.Value, lost.Outcome = new("old"), history.Unknown
			s.op(20*ms, 30*ms, lost)
			set := renew("a", "x", token, at["new"])
			set.Value = new("new")
			s.op(40*ms, 50*ms, set)
		},
	},
	{
		"P22", "an event of another lease", `x watched "a" from index 2 to 3, and received {Index:3 Kind:granted Name:b Token:3}, which is not in the log at that position`, nil,
		func(s *story, broken bool) {
			first, token := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, first)
			second, other := s.logAcquire("b", "x", 0)
			s.op(20*ms, 30*ms, second)
			given := []history.Event{{Index: token, Kind: "granted", Name: "a", Token: token}}
			if broken {
				given = append(given, history.Event{Index: other, Kind: "granted", Name: "b", Token: other})
			}
			s.h.Streams = append(s.h.Streams, history.Stream{Client: "x", Prefix: "a", After: token - 1, UpTo: other, Events: given})
		},
	},
	{
		"P22", "an event that is missing", `x watched "a" from index 2 to 2, and did not receive {Index:2 Kind:granted Name:a Token:2}`, nil,
		func(s *story, broken bool) {
			o, token := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			given := []history.Event{{Index: token, Kind: "granted", Name: "a", Token: token}}
			if broken {
				given = nil
			}
			s.h.Streams = append(s.h.Streams, history.Stream{Client: "x", Prefix: "a", After: token - 1, UpTo: token, Events: given})
		},
	},
}
