package sim

import (
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"leasehold/cluster/clustertest"
	"leasehold/faults"
)

// process is one run of a node, from its start to its crash or shutdown. Every write to the disk or
// the network passes through the process, which can crash at one of three moments:
//
//	before    the write has no effect
//	within    half of a message is sent, or some sectors of a log segment reach the disk;
//	          other writes are atomic and have no effect
//	after     the write takes effect, but the node never learns that
//
// A write can also fail without a crash, and the node must then handle the error. After a crash,
// the node's goroutines keep running until the node is closed, but every write returns errDead.
type process struct {
	hooks
	died       chan struct{} // closed when the process crashes or stops
	once       sync.Once
	crashPoint atomic.Pointer[crashPoint]
	// diesAfterVote makes the process crash as soon as it has saved its next vote.
	diesAfterVote atomic.Bool

	mu       sync.Mutex // guards the fields below
	rand     *rand.Rand
	deleting uint64     // last index of the log deletion in progress, or 0
	changed  *sync.Cond // signals a change of deleting
}

// hooks connect a process to the simulation.
type hooks struct {
	cut           func()            // closes all connections of the process
	faultsAllowed func() bool       // reports whether unscheduled crashes and failures may occur
	failed        func(w writeKind) // called after a write that failed
	newTerm       func(*process)    // called when the process begins to write a new term
}

// writeKind is a kind of write.
type writeKind string

// These kinds of writes supplement the kinds that package clustertest defines.
const (
	writeMessage  writeKind = "message"
	writeIdentity writeKind = "identity"
	writeSnapshot writeKind = "snapshot" // completes a snapshot
	writeTruncate writeKind = "truncate"
	writeReplace  writeKind = "replace" // empties the log after a snapshot from the leader
)

// crashPoint selects the write at which a process crashes, and the moment within that write.
type crashPoint struct {
	moment moment
	skip   atomic.Int32 // number of writes before the crash
}

type moment int

const (
	before moment = iota
	within
	after
)

var (
	errDead     = errors.New("this process was killed")
	errBadWrite = errors.New("input/output error (injected by the simulation)")
)

func newProcess(seed uint64, o hooks) *process {
	p := &process{hooks: o, died: make(chan struct{}), rand: rand.New(rand.NewPCG(seed, 0xd1e))}
	p.changed = sync.NewCond(&p.mu)
	return p
}

// die crashes the process immediately.
func (p *process) die() {
	p.once.Do(func() {
		close(p.died)
		p.cut()
	})
}

func (p *process) dead() bool {
	select {
	case <-p.died:
		return true
	default:
		return false
	}
}

// do performs a write, unless the write fails or the process crashes at it. If partial is not nil,
// it performs the part of the write that precedes a crash within the write.
func (p *process) do(w writeKind, write func() error, partial func()) error {
	if p.dead() {
		return errDead
	}
	if p.chance(failChance[w]) {
		if p.chance(50) {
			_ = write() // a write that fails may have reached the disk
		}
		p.failed(w)
		return errBadWrite
	}
	dies, at := p.crashesAt(w)
	if !dies {
		return write()
	}
	switch {
	case at == within && partial != nil:
		partial()
	case at == after:
		_ = write() // the node never sees the result
	}
	p.die()
	return errDead
}

// crashesAt reports whether the process crashes at the current write, and at which moment.
func (p *process) crashesAt(w writeKind) (bool, moment) {
	if t := p.crashPoint.Load(); t != nil && t.skip.Add(-1) < 0 {
		return true, t.moment
	}
	if !p.chance(crashChance[w]) {
		return false, 0
	}
	if p.chance(50) {
		return true, before
	}
	return true, after
}

// chance returns true with the given probability in percent, but only while faults are allowed.
func (p *process) chance(percent int) bool {
	if percent == 0 || !p.faultsAllowed() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rand.IntN(100) < percent
}

// crashChance is the probability in percent of an unscheduled crash at each kind of write. It lists
// the rare writes after which recovery is hardest.
var crashChance = map[writeKind]int{
	writeKind(clustertest.WriteTerm): 3, writeKind(clustertest.WriteVote): 2,
	writeSnapshot: 1, writeTruncate: 1, writeReplace: 50,
}

// failChance is the probability in percent that each kind of write fails. A node also writes its
// term when it starts, so a start can fail too.
var failChance = map[writeKind]int{writeKind(clustertest.WriteTerm): 5, writeReplace: 10}

// flush is like do for a disk write that takes 1 to 10 ms. Appends to the log do not use it,
// because they are too frequent; they take time only during a fault.
func (p *process) flush(w writeKind, write func() error) error {
	return p.do(w, func() error {
		p.mu.Lock()
		takes := time.Duration(1+p.rand.Int64N(10)) * time.Millisecond
		p.mu.Unlock()
		select {
		case <-time.After(takes):
		case <-p.died:
			return errDead
		}
		return write()
	}, nil)
}

const (
	// bootstrapWrites is roughly the number of writes that a node makes to join a new cluster.
	bootstrapWrites = 40
	// killWrites is the number of upcoming writes among which a killed process crashes.
	killWrites = 8
)

// drawCrashPoint draws a crash point among the next n writes.
func drawCrashPoint(r *rand.Rand, n int32) *crashPoint {
	t := &crashPoint{moment: moment(r.IntN(3))}
	t.skip.Store(r.Int32N(n))
	return t
}

// crashPointOf returns the crash point for a kill step. It depends only on the step's time and
// node, so it stays the same when a schedule is shrunk.
func crashPointOf(s faults.Step) *crashPoint {
	return drawCrashPoint(rand.New(rand.NewPCG(uint64(s.AtMillis), uint64(s.Node[len(s.Node)-1]))), killWrites)
}
