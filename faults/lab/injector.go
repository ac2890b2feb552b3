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
	"leasehold/strictjson"
)

// MaxActive is how many faults can be on at once.
const MaxActive = 64

// Injector has the faults that are on in one node.
type Injector struct {
	log hclog.Logger
	// on is replaced and never changed, so that to ask costs next to nothing.
	on atomic.Pointer[[]*Active]
	// held counts what faults of links have held back since the node started.
	held atomic.Uint64

	mu       sync.Mutex // guards what follows, and every replacement of on
	made     int        // so far
	closed   bool
	watchers map[*func()]struct{}
	random   *rand.Rand
}

// Active is a fault that is on, or was.
type Active struct {
	ID    string
	Fault faults.Fault
	Begun time.Time

	over  chan struct{} // closed when it has healed
	timer *time.Timer
	left  atomic.Int64 // of its count
}

// New makes an injector with nothing on it. What is random in its faults is drawn from
// the seed. A nil logger stands for none.
func New(logger hclog.Logger, seed uint64) *Injector {
	if logger == nil {
		logger = hclog.NewNullLogger()
	}
	return &Injector{log: logger, watchers: make(map[*func()]struct{}), random: rand.New(rand.NewPCG(seed, seed))}
}

// Begin puts a fault on. It heals by itself. The error is a *strictjson.FieldError.
func (i *Injector) Begin(f faults.Fault) (*Active, error) {
	a, err := i.Prepare(f)
	if err == nil {
		i.Start(a)
	}
	return a, err
}

// Prepare makes a fault that is not on before Start. The error is a
// *strictjson.FieldError.
func (i *Injector) Prepare(f faults.Fault) (*Active, error) {
	if err := f.Validate(); err != nil {
		return nil, err
	}
	if f.Kind.OfProcess() {
		return nil, &strictjson.FieldError{Field: "fault", Detail: fmt.Sprintf("is %s, which a node cannot do to itself", f.Kind)}
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	switch {
	case i.closed:
		return nil, &strictjson.FieldError{Field: "fault", Detail: "cannot begin, this node is stopping"}
	case len(i.list()) >= MaxActive:
		return nil, &strictjson.FieldError{Field: "fault", Detail: fmt.Sprintf("cannot begin, %d are on, which is the most there can be; heal some first", MaxActive)}
	}
	i.made++
	a := &Active{ID: fmt.Sprintf("f%d", i.made), Fault: f, Begun: time.Now(), over: make(chan struct{})}
	a.left.Store(f.Count)
	return a, nil
}

// Start puts a fault on that was prepared, unless the injector has been closed since.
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
	a.timer = time.AfterFunc(a.Fault.Duration(), func() { i.heal("its time is over", func(x *Active) bool { return x == a }) })
	i.mu.Unlock()
	i.log.Warn("FAULT begins", "id", a.ID, "what", a.Fault.String())
	i.changed()
}

// Heal ends a fault now. It is nil if none with that id is on.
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

// Close ends every fault, and lets none begin any more.
func (i *Injector) Close() {
	if i == nil {
		return
	}
	i.mu.Lock()
	i.closed = true
	i.mu.Unlock()
	i.heal("this node stops", func(*Active) bool { return true })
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

// Watch has f called, without any lock, after each fault that begins or heals.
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

// List is the faults that are on, in the order in which they began.
func (i *Injector) List() []*Active { return slices.Clone(i.list()) }

// Empty reports whether nothing is on.
func (i *Injector) Empty() bool { return len(i.list()) == 0 }

// On gives the faults of a kind that are on, in the order in which they began.
func (i *Injector) On(kind faults.Kind) iter.Seq[*Active] {
	return func(yield func(*Active) bool) {
		for _, a := range i.list() {
			if a.Fault.Kind == kind && !yield(a) {
				return
			}
		}
	}
}

// OnLink gives the faults of the link to a peer in one direction.
func (i *Injector) OnLink(peer string, d faults.Direction) iter.Seq[*Active] {
	return func(yield func(*Active) bool) {
		for _, a := range i.list() {
			if a.Fault.Touches(peer, d) && !yield(a) {
				return
			}
		}
	}
}

// CountHeldBack counts a message, or the making of a connection, that a fault of a link
// holds back.
func (i *Injector) CountHeldBack() { i.held.Add(1) }

// HeldBack is how many there have been. It shows whether a fault has met anything.
func (i *Injector) HeldBack() uint64 { return i.held.Load() }

// Random is a number from 0 to n-1.
func (i *Injector) Random(n int64) int64 {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.random.Int64N(n)
}

// WallTime is what this node takes for the time, for people to read.
func (i *Injector) WallTime() time.Time { return time.Now().Add(i.WallShift()) }

// WallShift is how far the wall clock of this node is wrong.
func (i *Injector) WallShift() (shift time.Duration) {
	for a := range i.On(faults.WallShift) {
		shift += a.Fault.Shift()
	}
	return shift
}

// DropsReply reports whether the answer to a request is to be dropped, and counts it. A
// fault without a path is for requests that write: nobody misses an answer of those
// that ask again and again how things are.
func (i *Injector) DropsReply(path string, writes bool) bool {
	for a := range i.On(faults.DropReply) {
		if a.Fault.Path != path && !(a.Fault.Path == "" && writes) {
			continue
		}
		if left := a.left.Add(-1); left >= 0 {
			if left == 0 {
				i.heal("it has done its count", func(x *Active) bool { return x == a })
			}
			return true
		}
	}
	return false
}

// Left is how many answers a [faults.DropReply] has still to drop.
func (a *Active) Left() int64 { return max(a.left.Load(), 0) }

// Over is closed when the fault has healed.
func (a *Active) Over() <-chan struct{} { return a.over }

// Healed reports whether it has.
func (a *Active) Healed() bool {
	select {
	case <-a.over:
		return true
	default:
		return false
	}
}

// Remaining is how long it has left, at least 0.
func (a *Active) Remaining() time.Duration {
	return max(a.Fault.Duration()-time.Since(a.Begun), 0)
}
