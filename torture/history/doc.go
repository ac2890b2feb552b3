// Package history records one run of a cluster under test: the clients' requests and responses, the
// committed log, and the injected faults. Package check checks the result. Start reading at
// [History] in history.go.
//
//	clients      each request and its response, with times ─────── Operation
//	             when a client believed that it held a lease ───── Belief
//	             the events that a watcher received ────────────── Stream
//	nodes        the committed log ─────────────────────────────── Entry, Start
//	             periodic status reports ───────────────────────── Sample
//	the network  the leader of each term ───────────────────────── Leadership
//	the leader   renewals that arrived before the deadline ─────── Arrival
//	the schedule each fault, with its start and end ────────────── Fault
//
//	all records ──▶ Recorder ──▶ one JSON object per line ──▶ Read ──▶ History
//
// # Time
//
// A history has a single monotonic clock, which all clients share and which starts with the run.
// The cluster does not know this clock, and the nodes' clocks do not appear in the history. The
// time of a node's action is known only from the operations and samples around it.
//
// # The log
//
// The log is the most complete source, but it must be read before compaction removes its oldest
// entries, which in tests happens after a few dozen entries. A [Collector] therefore follows each
// node's log during the run. It takes only entries that the node had applied before the log was
// read, because later entries may still be overwritten. If all nodes have discarded the beginning
// of the log, a [Start] provides the state to continue from.
//
// The logs of systems such as etcd or Redis are not available. Their histories have no entries, so
// the properties that need the log are not checked.
package history
