// Package sim simulates a whole cluster under many faults at once: real nodes with
// real Raft, the real HTTP API and the real client, on a network in memory, in the
// virtual time of a testing/synctest bubble. Five minutes of a cluster take some
// seconds, and a goroutine that hangs fails the run.
//
//	          seed
//	 ┌─────────┴──────────┐
//	 ▼                    ▼
//	Generate          work.Run: clients that work, wait, look and do nothing
//	 │ schedule           │ requests
//	 ▼                    ▼
//	nemesis ──faults──▶ n1 n2 n3 (n4 n5)   httpapi on cluster on fsm on lease
//	 │                    │
//	 │ when there was     ├─ about to cut off its log: it is read before ─┐
//	 │ no quorum          ├─ AppendEntries on the wire, renewals arriving ┤
//	 │                    └─ asked now and then: term, role, hashes ──────┤ watcher
//	 ▼                                                                    ▼
//	 └──────────────────▶ history.History ◀──── operations, beliefs ──────┘
//	                           │
//	                           ▼
//	                      check.Check ──▶ holds
//	                           │       ├▶ inconclusive: too little happened
//	                           │       └▶ violated ──▶ files ──▶ Shrink ──▶ fewer faults
//
// A run is in one state after another:
//
//	starting    all nodes start, and one is elected
//	disturbed   clients are at work; something goes wrong every four seconds or so,
//	            and several things at once
//	healed      for the last 15 s nothing is wrong any more, and clients are at work
//	settling    nobody asks; all nodes come to the same entry, logs are read to the end
//	judged      by all properties of package check, and by what package clustertest
//	            asks of any cluster when its test ends
//
// Throughout the run, package oracle checks Raft's invariants on every message and every write.
//
// Six nouns: a [Config] is what makes a simulation, an [Outcome] what came of it,
// a [Verdict] what is to be thought of that; the nemesis does what a schedule says, a
// process is one run of a node, the watcher records what nodes, logs and connections show.
//
// # Where a process dies
//
//	node ──▶ process ──▶ disk, network
//	            │
//	            └─ at each write: goes on, dies before, within or after it, or it fails
//
// A node that is killed crashes at one of its next writes. The rare writes, after which
// there is most to repair, crash it now and then without a step of the schedule,
// by the seed alone, and stay so while a schedule is made smaller. Whatever a process
// leaves on its disk is opened as a real data folder before the next one begins.
//
// # What the seed decides, and what it does not
//
// The schedule, what clients do in which order, and every random time in
// package work come from the seed alone. Not so which of two goroutines
// runs first that could both run, the order of a map, and the random times of Raft, package
// client and a busy leader. So the same seed gives the same faults and requests, but not the same run.
// What fails once may take a few tries to fail again; the history of the run that failed is
// kept, and the search for a smaller schedule tries each candidate more than once.
//
// # What a bubble cannot show
//
// A pause is a node whose links stand still and whose lease clock does not move; its
// other timers go on. Calculations take no virtual time, so that nothing is ever slow
// unless a fault makes it so. The runs with real processes have both. Every
// second disk keeps its log in segments, of which a crash may leave any sectors. The others have
// all of a write or nothing, as one that is committed by bbolt or put in place by renaming; what
// a power cut leaves of that is tested by package cluster/disk, on the file itself.
//
// # By hand
//
//	go test ./torture/sim -run TestSim -v -seeds 100 -minutes 5
//	go test ./torture/sim -run TestSim -v -seed 17
//	go test ./torture/sim -run TestSim -v -seed 17 -schedule FILE
package sim
