package lab

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/faults"
	"leasehold/internal/strictjson"
)

// MaxActive is the maximum number of faults that can be active at the same time.
const MaxActive = 64

// Injector holds the active faults of one node.
type Injector struct {
	log hclog.Logger
	// on lists the active faults. It is copied on write, so that queries need no lock.
	on atomic.Pointer[[]*Active]
	// held counts the messages and dials that link faults have held back since the node started.
	held atomic.Uint64

	mu       sync.Mutex // guards the fields below, and serializes stores to on
	made     int        // number of faults created so far
	closed   bool
	watchers map[*func()]struct{}
	random   *rand.Rand
}

// Active is an injected fault, which may already have healed.
type Active struct {
	ID    string
	Fault faults.Fault
	Begun time.Time

	over  chan struct{} // closed when the fault has healed
	timer *time.Timer
	left  atomic.Int64 // number of responses that remain to be dropped
}

// New returns an Injector without active faults. The seed determines jitter and packet loss. The
// logger may be nil.
func New(logger hclog.Logger, seed uint64) *Injector {
	if logger == nil {
		logger = hclog.NewNullLogger()
	}
	return &Injector{log: logger, watchers: make(map[*func()]struct{}), random: rand.New(rand.NewPCG(seed, seed))}
}

// Begin activates a fault, which heals when its duration has passed. The error is a
// *strictjson.FieldError.
func (i *Injector) Begin(f faults.Fault) (*Active, error) {
	a, err := i.Prepare(f)
	if err == nil {
		i.Start(a)
	}
	return a, err
}

// Prepare validates a fault and assigns its ID. The fault is not active until [Injector.Start]. The
// error is a *strictjson.FieldError.
func (i *Injector) Prepare(f faults.Fault) (*Active, error) {
	if err := f.Validate(); err != nil {
		return nil, err
	}
	if f.Kind.OfProcess() {
		return nil, &strictjson.FieldError{Field: "fault", Detail: fmt.Sprintf("is %s, which a node cannot inject into itself", f.Kind)}
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case i.closed:
		return nil, &strictjson.FieldError{Field: "fault", Detail: "cannot begin because this node is stopping"}
	case len(i.list()) >= MaxActive:
		return nil, &strictjson.FieldError{Field: "fault", Detail: fmt.Sprintf("cannot begin because the maximum of %d faults is already active; heal a fault first", MaxActive)}
	}
	i.made++
	a := &Active{ID: fmt.Sprintf("f%d", i.made), Fault: f, Begun: time.Now(), over: make(chan struct{})}
	a.left.Store(f.Count)
	return a, nil
}

// Start activates a prepared fault, unless the Injector has been closed in the meantime.
func (i *Injector) Start(a *Active) {
	i.mu.Lock()
	if i.closed {
		i.mu.Unlock()
		close(a.over)
		return
	}
	a.Begun = time.Now()
	on := append(slices.Clone(i.list()), a)
	i.on.Store(&on)
	a.timer = time.AfterFunc(a.Fault.Duration(), func() { i.heal("its duration has passed", func(x *Active) bool { return x == a }) })
	i.mu.Unlock()
	i.log.Warn("FAULT begins", "id", a.ID, "what", a.Fault.String())
	i.changed()
}

// Heal ends the fault with the given ID and returns it. It returns nil if no such fault is active.
func (i *Injector) Heal(id string) *Active {
	for _, a := range i.heal("by request", func(a *Active) bool { return a.ID == id }) {
		return a
	}
	return nil
}

// HealAll ends every fault now.
func (i *Injector) HealAll() []*Active {
	return i.heal("by request", func(*Active) bool { return true })
}

// Close ends every fault and prevents new faults from starting.
func (i *Injector) Close() {
	if i == nil {
		return
	}
	i.mu.Lock()
	i.closed = true
	i.mu.Unlock()
	i.heal("this node is stopping", func(*Active) bool { return true })
}

func (i *Injector) heal(why string, which func(*Active) bool) (healed []*Active) {
	i.mu.Lock()
	var on []*Active
	for _, a := range i.list() {
		if which(a) {
			healed = append(healed, a)
			a.timer.Stop()
			close(a.over)
		} else {
			on = append(on, a)
		}
	}
	i.on.Store(&on)
	i.mu.Unlock()
	if len(healed) == 0 {
		return nil
	}
	for _, a := range healed {
		i.log.Warn("FAULT healed", "id", a.ID, "what", a.Fault.String(), "why", why)
	}
	i.changed()
	return healed
}

// Watch registers f to be called, with no lock held, whenever a fault begins or heals.
func (i *Injector) Watch(f func()) (stop func()) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.watchers[&f] = struct{}{}
	return func() {
		i.mu.Lock()
		defer i.mu.Unlock()
		delete(i.watchers, &f)
	}
}

func (i *Injector) changed() {
	i.mu.Lock()
	var all []func()
	for f := range i.watchers {
		all = append(all, *f)
	}
	i.mu.Unlock()
	for _, f := range all {
		f()
	}
}

func (i *Injector) list() []*Active {
	if i == nil {
		return nil
	}
	if on := i.on.Load(); on != nil {
		return *on
	}
	return nil
}

// List returns the active faults, oldest first.
func (i *Injector) List() []*Active { return slices.Clone(i.list()) }

// Empty reports whether no fault is active.
func (i *Injector) Empty() bool { return len(i.list()) == 0 }

// On returns the active faults of one kind, oldest first.
func (i *Injector) On(kind faults.Kind) iter.Seq[*Active] {
	return func(yield func(*Active) bool) {
		for _, a := range i.list() {
			if a.Fault.Kind == kind && !yield(a) {
				return
			}
		}
	}
}

// OnLink returns the active faults that affect the link to peer in direction d.
func (i *Injector) OnLink(peer string, d faults.Direction) iter.Seq[*Active] {
	return func(yield func(*Active) bool) {
		for _, a := range i.list() {
			if a.Fault.Touches(peer, d) && !yield(a) {
				return
			}
		}
	}
}

// CountHeldBack counts one message or connection attempt that a link fault has held back.
func (i *Injector) CountHeldBack() { i.held.Add(1) }

// HeldBack returns the number of [Injector.CountHeldBack] calls. It shows whether a link fault has
// affected any traffic.
func (i *Injector) HeldBack() uint64 { return i.held.Load() }

// Random returns a random number from 0 to n-1.
func (i *Injector) Random(n int64) int64 {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.random.Int64N(n)
}

// WallTime returns the node's wall time, including any injected shift. It is meant for timestamps
// that people read.
func (i *Injector) WallTime() time.Time { return time.Now().Add(i.WallShift()) }

// WallShift returns the total shift that is injected into the node's wall clock.
func (i *Injector) WallShift() (shift time.Duration) {
	for a := range i.On(faults.WallShift) {
		shift += a.Fault.Shift()
	}
	return shift
}

// DropsReply reports whether the response to a request must be dropped, and counts the drop. A
// fault without a path affects only writes, because otherwise status polls would use up its count
// unnoticed.
func (i *Injector) DropsReply(path string, writes bool) bool {
	for a := range i.On(faults.DropReply) {
		if a.Fault.Path != path && !(a.Fault.Path == "" && writes) {
			continue
		}
		if left := a.left.Add(-1); left >= 0 {
			if left == 0 {
				i.heal("it has dropped the requested number of responses", func(x *Active) bool { return x == a })
			}
			return true
		}
	}
	return false
}

// Left returns how many more responses a [faults.DropReply] fault will drop.
func (a *Active) Left() int64 { return max(a.left.Load(), 0) }

// Over returns a channel that is closed when the fault has healed.
func (a *Active) Over() <-chan struct{} { return a.over }

// Healed reports whether the fault has ended.
func (a *Active) Healed() bool {
	select {
	case <-a.over:
		return true
	default:
		return false
	}
}

// Remaining returns the time until the fault's duration has passed. It is never negative.
func (a *Active) Remaining() time.Duration {
	return max(a.Fault.Duration()-time.Since(a.Begun), 0)
}
