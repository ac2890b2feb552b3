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

// process is one run of a node, from its start to its death. What the node writes, to
// its disk or to the network, it writes through this, and at each of these writes it can
// die:
//
//	before    nothing of it is there
//	within    half of a message has been sent, or some sectors of a segment are on the disk;
//	          anything else is there whole or not at all
//	after     it is there, and the node never gets to know
//
// Or the write fails, and the node has to see how it goes on. After its death nothing of
// this process is written or sent any more. What is left of it in memory gets errors,
// until somebody closes it.
type process struct {
	hooks
	died       chan struct{} // closed at its death
	once       sync.Once
	crashPoint atomic.Pointer[crashPoint]
	// diesAfterVote: it crashes once it has saved its next vote.
	diesAfterVote atomic.Bool

	mu      sync.Mutex // guards what follows
	rand    *rand.Rand
	cutting uint64 // the last entry of those that are being thrown away, 0 if none are
	changed *sync.Cond
}

// hooks is what a process needs of the simulation.
type hooks struct {
	cut           func()            // ends all connections of the process
	faultsAllowed func() bool       // whether it may crash, or a write fail, without a step of the schedule
	failed        func(w writeKind) // called after a write that failed
	newTerm       func(*process)    // called when the process begins to write a new term
}

// writeKind is a kind of write.
type writeKind string

// The writes of a process beside those that package clustertest names.
const (
	writeMessage  writeKind = "message"
	writeIdentity writeKind = "identity"
	writeSnapshot writeKind = "snapshot" // the end of it: before it there is none
	writeTruncate writeKind = "truncate"
	writeReplace  writeKind = "replace" // the log is emptied, a snapshot from the leader is in its place
)

// crashPoint is where a process is to crash: at the write that comes after that many others.
type crashPoint struct {
	moment moment
	skip   atomic.Int32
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

// die ends the process at once.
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

// do runs a write, unless the process crashes at it.
func (p *process) do(w writeKind, all func() error, half func()) error {
	if p.dead() {
		return errDead
	}
	if p.chance(failChance[w]) {
		if p.chance(50) {
			_ = all() // a write that fails may have reached the disk
		}
		p.failed(w)
		return errBadWrite
	}
	dies, at := p.crashesAt(w)
	if !dies {
		return all()
	}
	switch {
	case at == within && half != nil:
		half()
	case at == after:
		_ = all() // nobody will know
	}
	p.die()
	return errDead
}

// crashesAt reports whether the process crashes at the next write of that kind, and when.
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

// chance is true in that many of 100 calls, as long as faults may happen.
func (p *process) chance(chance int) bool {
	if chance == 0 || !p.faultsAllowed() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rand.IntN(100) < chance
}

// crashChance are the writes that are rare and after which there is most to be put right, with
// the chance in percent that a process crashes at one of them without a step of the schedule.
var crashChance = map[writeKind]int{
	writeKind(clustertest.WriteTerm): 3, writeKind(clustertest.WriteVote): 2,
	writeSnapshot: 1, writeTruncate: 1, writeReplace: 50,
}

// failChance are writes that fail now and then, with the chance in percent. A node writes its
// term also when it starts.
var failChance = map[writeKind]int{writeKind(clustertest.WriteTerm): 5, writeReplace: 10}

// flush is a write to the disk that is not an entry of the log, and takes its time.
// Entries take none unless a fault makes them: there are too many of them.
func (p *process) flush(w writeKind, all func() error) error {
	return p.do(w, func() error {
		p.mu.Lock()
		takes := time.Duration(1+p.rand.Int64N(10)) * time.Millisecond
		p.mu.Unlock()
		select {
		case <-time.After(takes):
		case <-p.died:
			return errDead
		}
		return all()
	}, nil)
}

const (
	// bootstrapWrites are about as many as a node makes until it has joined a new cluster.
	bootstrapWrites = 40
	// soon is after how many writes at most a process crashes that is killed.
	soon = 8
)

// drawCrashPoint draws where a process crashes: at one of that many next writes.
func drawCrashPoint(r *rand.Rand, within int32) *crashPoint {
	t := &crashPoint{moment: moment(r.IntN(3))}
	t.skip.Store(r.Int32N(within))
	return t
}

// crashPointOf draws where the process of a node crashes in a step that kills it: always at the
// same write, also when other steps are left out of the schedule.
func crashPointOf(s faults.Step) *crashPoint {
	return drawCrashPoint(rand.New(rand.NewPCG(uint64(s.AtMillis), uint64(s.Node[len(s.Node)-1]))), soon)
}
