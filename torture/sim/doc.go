// Package sim simulates a whole cluster under many concurrent faults. It runs real nodes, real
// Raft, the real HTTP API and the real client on an in-memory network, in the virtual time of a
// testing/synctest bubble. Five simulated minutes take about 75 s, and a goroutine that hangs
// fails the run.
//
//	          seed
//	 ┌─────────┴──────────┐
//	 ▼                    ▼
//	Generate          work.Run: clients that hold, wait for and read leases
//	 │ schedule           │ requests
//	 ▼                    ▼
//	nemesis ──faults──▶ n1 n2 n3 (n4 n5)   httpapi on cluster on fsm on lease
//	 │                    │
//	 │ periods without    ├─ log entries, read before compaction ─────────┐
//	 │ a quorum           ├─ AppendEntries requests, arriving renewals ───┤
//	 │                    └─ periodic samples: term, role, state hashes ──┤ watcher
//	 ▼                                                                    ▼
//	 └──────────────────▶ history.History ◀──── operations, beliefs ──────┘
//	                           │
//	                           ▼
//	                      check.Check ──▶ holds
//	                           │       ├▶ inconclusive: too little happened
//	                           │       └▶ violated ──▶ files ──▶ Shrink ──▶ fewer faults
//
// Start reading at run.go. A run has five phases:
//
//	starting    all nodes start and elect a leader
//	disturbed   the clients work; a fault starts about every four seconds, and faults overlap
//	healed      the clients keep working for the last 15 s, without faults
//	settling    the clients stop, all nodes reach the same index, and the logs are read
//	checking    the properties of package check and the final checks of package clustertest run
//
// Throughout the run, package oracle checks Raft's invariants on every message and every write.
//
// A [Config] describes a simulation, an [Outcome] is what it recorded, and a [Verdict] is the
// result of checking that outcome. Package nemesis plays the schedule, and acts on the nodes
// through simulatedNodes in inject.go. A process is one run of a node, from its start to its crash
// or shutdown. The watcher records the state of the nodes, their logs and their connections.
//
// # Crash points
//
//	node ──▶ process ──▶ disk, network
//	            │
//	            └─ each write succeeds or fails, or the process crashes before, during or after it
//
// A node that is killed crashes at one of its next writes. Some rare writes need the most recovery
// after a crash, so the simulation occasionally crashes a node at those writes without a scheduled
// step. These crashes depend only on the seed, and remain when a schedule is shrunk. Before a node
// restarts, the contents of its simulated disk are opened as a real data directory.
//
// # What the seed determines
//
// The seed determines the schedule, the order of each client's actions, and all random durations in
// package work. With the seeded runtime of package replay, it also determines goroutine scheduling,
// map iteration order and all other random delays, so the whole run repeats exactly. A plain "go test"
// repeats only the faults and the requests.
//
// The seed also selects the nodes that use fast failover. The cluster has three nodes if the seed is odd,
// and five if it is even. A seed that fails saves its history and its schedule.
//
// # Limits of the simulation
//
// A simulated pause stops a node's links and its lease clock, but not its other timers. Computation
// takes no virtual time, so nothing is slow unless a fault makes it slow. The tests with real
// processes cover both cases.
//
// Half of the simulated disks store the log in segments, and a crash may preserve any subset of
// their unsynced sectors. On the other disks a write is atomic, like a bbolt commit or a rename.
// Package cluster/disk tests the effect of a power failure on such files.
//
// # Running it
//
//	go run ./internal/replay/gotest ./torture/sim -run TestSim -v -seeds 100 -minutes 5
//	go run ./internal/replay/gotest ./torture/sim -run TestSim -v -seed 17
//	go run ./internal/replay/gotest ./torture/sim -run TestSim -v -seed 17 -schedule FILE
package sim
