package faults

import (
	"slices"
	"strings"
)

// Kind identifies the type of a fault.
//
// A node can have up to 64 faults at the same time. Network delays, disk delays and clock shifts add up. A link
// is blocked until all its cuts have ended. Of several clock rates, or entry limits for one peer, the newest
// applies. The flag --lab-seed seeds jitter and packet loss, which makes two runs similar but not identical.
type Kind string

// These faults affect a link, which is one direction between this node and a peer.
//
// A connection holds back at most 256 KiB in each direction, and then blocks its sender as TCP would. That data
// is delivered when no fault holds it back any longer. A node that shuts down gracefully heals its faults first,
// but a node that is killed loses the data.
const (
	// Cut holds back all bytes, disconnects and new connections until the fault ends.
	Cut Kind = "cut"
	// Jam holds back the bytes of existing connections, and delivers them all when the fault ends,
	// even if a connection was closed. New connections are not affected, so their bytes overtake the older bytes.
	Jam Kind = "jam"
	// Delay adds latency to all traffic, without reordering it.
	Delay Kind = "delay"
	// Loss simulates packet loss. A packet is one write of the sender. As in TCP, it is retransmitted after
	// 200 ms, and that delay doubles with each further loss, up to 6.4 s.
	Loss Kind = "loss"
	// EntryLimit keeps a node in manual mode from sending log entries above an index.
	EntryLimit Kind = "entry_limit"
)

// This fault affects clients. So does a link fault whose peers include [Clients].
const (
	// DropReply executes a request and then closes its connection without a response. It never drops, and
	// does not count, a redirect, the response to an invalid request, or a response of /v1/faults or /v1/control.
	DropReply Kind = "drop_reply"
)

// These faults affect the disk.
const (
	// SlowFsync delays every write of the log, the term and the vote. A write continues when the fault ends.
	SlowFsync Kind = "slow_fsync"
	// DiskFull makes writes of the log, the term and the vote fail as if the disk were full. A snapshot
	// fails too, but that does not stop the node, which retries the snapshot later.
	DiskFull Kind = "disk_full"
)

// These faults affect clocks and timers.
const (
	// ClockRate makes the lease clock, which measures TTLs, run too fast or too slowly. It takes effect
	// within 25 ms.
	ClockRate Kind = "clock_rate"
	// ClockStall stops the lease clock.
	ClockStall Kind = "clock_stall"
	// WallShift sets the wall clock forward or back. That changes the node's log messages, its Date header
	// and, on the leader, the fields at, granted_at and renewed_at.
	WallShift Kind = "wall_shift"
	// LateExpiry keeps a leader's expiry timers running after it has lost leadership.
	LateExpiry Kind = "late_expiry"
	// LateProposal repeatedly stalls the goroutine that proposes expiries and other timed commands.
	// An acquire that finds a grant whose TTL has passed waits until the expiry has been proposed.
	// A delayed proposal ends no grant that was renewed, or given to a waiter, in the meantime.
	LateProposal Kind = "late_proposal"
)

// These faults affect a whole process. They can appear only in schedules, because a node cannot
// inject them into itself. Without a duration, Kill and Stop restart the node immediately.
const (
	// Kill sends SIGKILL, and restarts the node when the fault ends.
	Kill Kind = "kill"
	// Pause sends SIGSTOP, and SIGCONT when the fault ends.
	Pause Kind = "pause"
	// Stop sends SIGTERM, and restarts the node when the fault ends.
	Stop Kind = "stop"
	// Replace sends SIGKILL and restarts the node with an empty data directory. When the fault
	// ends, the old member is removed from the cluster, so that the node can join again.
	Replace Kind = "replace"
	// Transfer makes the leader transfer leadership immediately.
	Transfer Kind = "transfer"
)

// Clients is the entry in [Fault.Peers] that stands for all HTTP clients.
const Clients = "clients"

// Direction is the direction of a link, as seen from the node that has the fault.
type Direction string

// These are the directions. The empty Direction means Both.
const (
	Out  Direction = "out" // what this node sends
	In   Direction = "in"  // what this node receives
	Both Direction = "both"
)

// form describes the fields of one kind of fault.
type form struct {
	kind Kind
	// fields lists the allowed fields besides duration_ms. The required fields come first, and
	// required is their number.
	fields   []string
	required int
	percent  bounds // range of the percent field, if the kind has that field
}

var forms = []form{
	{kind: Cut, fields: []string{"peers", "direction"}},
	{kind: Jam, fields: []string{"peers", "direction"}},
	{kind: Delay, fields: []string{"delay_ms", "jitter_ms", "peers", "direction"}, required: 1},
	{kind: Loss, fields: []string{"percent", "peers", "direction"}, required: 1, percent: bounds{1, 100}},
	{kind: EntryLimit, fields: []string{"index", "peers"}, required: 1},
	{kind: DropReply, fields: []string{"count", "path"}, required: 1},
	{kind: SlowFsync, fields: []string{"delay_ms"}, required: 1},
	{kind: DiskFull},
	{kind: ClockRate, fields: []string{"percent"}, required: 1, percent: bounds{50, 200}},
	{kind: ClockStall},
	{kind: WallShift, fields: []string{"shift_ms"}, required: 1},
	{kind: LateExpiry},
	{kind: LateProposal, fields: []string{"delay_ms"}, required: 1},
	{kind: Kill},
	{kind: Pause},
	{kind: Stop},
	{kind: Replace},
	{kind: Transfer},
}

func formOf(k Kind) *form {
	i := slices.IndexFunc(forms, func(f form) bool { return f.kind == k })
	if i < 0 {
		return nil
	}
	return &forms[i]
}

// Kinds returns all kinds of fault.
func Kinds() []Kind {
	var all []Kind
	for _, f := range forms {
		all = append(all, f.kind)
	}
	return all
}

// NodeKinds returns the kinds that a node can inject into itself: all except the process faults.
func NodeKinds() []Kind { return slices.DeleteFunc(Kinds(), Kind.OfProcess) }

// Fields returns the fields that a fault of this kind may have besides fault and duration_ms. The
// required fields come first, and required is their number.
func (k Kind) Fields() (names []string, required int) {
	if f := formOf(k); f != nil {
		return slices.Clone(f.fields), f.required
	}
	return nil, 0
}

// OfLink reports whether the kind affects network links.
func (k Kind) OfLink() bool {
	return k == Cut || k == Jam || k == Delay || k == Loss || k == EntryLimit
}

// OfProcess reports whether the kind affects a whole process.
func (k Kind) OfProcess() bool {
	return slices.Contains([]Kind{Kill, Pause, Stop, Replace, Transfer}, k)
}

func kindList(kinds []Kind) string {
	var names []string
	for _, k := range kinds {
		names = append(names, string(k))
	}
	return strings.Join(names, ", ")
}
