package check_test

import (
	"leasehold/lease"
	"leasehold/torture/history"
)

// fabricatedOrder are histories that violate the agreement between nodes or the order of tokens, calls
// and writes. See [fabrication] for the fields of each case.
var fabricatedOrder = []fabrication{
	{
		"P1", "two states at one index", "at index 7 the state of n1 is 000000000000000a but the state of n2 is 000000000000000b", nil,
		func(s *story, broken bool) {
			hash := history.Hash(10)
			s.h.Samples = append(s.h.Samples, history.Sample{Node: "n1", Applied: 7, Marks: []history.Mark{{Index: 7, Hash: hash}}})
			if broken {
				hash++
			}
			s.h.Samples = append(s.h.Samples, history.Sample{Node: "n2", Applied: 9, Marks: []history.Mark{{Index: 7, Hash: hash}, {Index: 9, Hash: 4}}})
		},
	},
	{
		"P1", "two entries at one index", "n1 and n2 have different entries at index 2", nil,
		func(s *story, broken bool) {
			s.entry(lease.Lead{Node: "n1"})
			e := s.h.Entries[1]
			e.Node = "n2"
			if broken {
				e.Command = lease.Lead{Node: "n1", Address: "elsewhere"}
			}
			s.h.Entries = append(s.h.Entries, e)
		},
	},
	{
		"P2", "two leaders of a term", "term 4 has the leaders n1 and n2", nil,
		func(s *story, broken bool) {
			term := uint64(5)
			if broken {
				term = 4
			}
			s.h.Leaderships = []history.Leadership{{At: ms, Node: "n1", Term: 4}, {At: 2 * ms, Node: "n2", Term: term}, {At: 3 * ms, Node: "n2", Term: term}}
		},
	},
	{
		"P3", "a token granted twice", "token 5 identifies two grants, to x and to y", nil,
		func(s *story, broken bool) {
			token := uint64(6)
			if broken {
				token = 5
			}
			s.op(0, 20*ms, acquire("a", "x", 5, 0))
			s.op(0, 20*ms, acquire("b", "y", token, 0))
		},
	},
	{
		"P4", "a later grant with a lower token", "token 7 was acknowledged before y requested b, but that request got token 6", nil,
		func(s *story, broken bool) {
			asked := 15 * ms
			if broken {
				asked = 25 * ms
			}
			s.op(0, 20*ms, acquire("a", "x", 7, 0))
			s.op(asked, 40*ms, acquire("b", "y", 6, 0))
		},
	},
	{
		"P5", "a read reports a held lease as free", "was told that it is free; no order of the calls explains both",
		[]string{"P8"},
		func(s *story, broken bool) {
			o, at := s.logAcquire("a", "x", 0)
			s.op(0, 10*ms, o)
			r := read("a", "held", "x", at, 0)
			if broken {
				r = read("a", "free", "", 0, 0)
			}
			s.op(12*ms, 15*ms, r)
			s.h.End = &history.End{At: 20 * ms, LogComplete: true}
		},
	},
	{
		"P5b", "a free lease is refused as held", "was told that somebody holds it; no order of the calls explains both", nil,
		func(s *story, broken bool) {
			s.op(0, 10*ms, acquire("a", "x", 5, 0))
			s.op(20*ms, 30*ms, release("a", "x", 5, 0))
			unknown := acquire("a", "z", 0, 0)
			unknown.Outcome = history.Unknown
			if !broken {
				s.op(35*ms, 900*ms, unknown)
			}
			s.op(40*ms, 50*ms, refused(acquire("a", "y", 6, 0), "held"))
		},
	},
	{
		"P5b", "held again after its release", "was told that it is held by x under token 5; no order of the calls explains both",
		[]string{"P10"},
		func(s *story, broken bool) {
			s.op(0, 10*ms, acquire("a", "x", 5, 0))
			s.op(20*ms, 30*ms, release("a", "x", 5, 0))
			from := 25 * ms
			if broken {
				from = 35 * ms
			}
			s.op(from, 40*ms, read("a", "held", "x", 5, 0))
		},
	},
	{
		"P6", "a stale token is accepted", "register r accepted a write with token 7 after one with token 9", nil,
		func(s *story, broken bool) {
			s.op(0, 10*ms, write("r", 9, "1"))
			o := write("r", 7, "2")
			if !broken {
				o = refused(o, "stale_token")
			}
			s.op(20*ms, 30*ms, o)
		},
	},
	{
		"P6", "a stale token is accepted, according to the log indexes", "register r accepted a write with token 7 after one with token 9", nil,
		func(s *story, broken bool) {
			first, second := write("r", 9, "1"), write("r", 7, "2")
			first.Answer.Index, second.Answer.Index = 20, 19
			if broken {
				first.Answer.Index, second.Answer.Index = 19, 20
			}
			s.op(0, 30*ms, first)
			s.op(20*ms, 30*ms, second)
		},
	},
	{
		"P6", "a lost update", "both set the counter r to 4", nil,
		func(s *story, broken bool) {
			first, second := write("r", 7, "4"), write("r", 9, "5")
			if broken {
				second = write("r", 9, "4")
			}
			first.Counter, second.Counter = true, true
			s.op(0, 10*ms, first)
			s.op(20*ms, 30*ms, second)
		},
	},
	{
		"P6", "a token that no grant has", "entry 3 writes to r with token 4, which no grant can have before index 4", nil,
		func(s *story, broken bool) {
			s.entry(lease.Lead{Node: "n1"})
			token := uint64(3)
			if broken {
				token = 4
			}
			o := write("r", token, "1")
			o.Answer.Index = s.entry(lease.Write{Register: "r", Value: "1", Token: token})
			s.op(0, 10*ms, o)
		},
	},
}
