package clienttest

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// The server presents itself as the leader of a new cluster of one node. The top-level domain
// "invalid" never resolves, so a client that has lost its HTTPClient cannot reach a real server.
var self = wire.Node{ID: "clienttest", Address: "clienttest.invalid:80"}

const (
	clusterID = "clienttest"
	// term and firstIndex match a new cluster, whose log starts with two entries of Raft.
	term       = 2
	firstIndex = 3
)

// node takes the place of packages cluster, fsm and cluster/expiry: it applies commands to the
// lease table directly, and ends grants, lock delays and waits when their time has passed.
//
// A node runs no goroutine. Its code runs in the goroutine of a request, of the test, or of its one
// timer, always between lock and unlock. Both of those methods apply the deadlines that are due, in
// order. So a request that races with the timer sees the same state whichever runs first, and a
// timer that fires late or needlessly is harmless.
//
// A node never stops. The code under test may release its leases after the server's cleanup has run,
// and a pending timer does not keep a bubble alive.
type node struct {
	mu     sync.Mutex // guards the fields below
	table  lease.Table
	events eventLog

	timer     *time.Timer          // fires at the first deadline
	deadlines []*deadline          // sorted by time, and then by serial number
	serial    uint64               // serial number of the latest deadline
	leases    map[string]*deadline // end of each grant or lock delay, by lease name
	waits     map[requestKey]*wait // one for each waiter in the table

	silenced    map[string]bool // whether each holder that has a configuration gets no responses
	allSilenced bool            // whether a new holder starts silenced
	resumed     chan struct{}   // closed and replaced by each Resume
}

// deadline is a command that is applied at a given time.
type deadline struct {
	at      time.Time
	serial  uint64
	command lease.Command
}

func (d *deadline) compare(other *deadline) int {
	return cmp.Or(d.at.Compare(other.at), cmp.Compare(d.serial, other.serial))
}

func newNode() *node {
	n := &node{
		events: eventLog{news: make(chan struct{})},
		leases: make(map[string]*deadline), waits: make(map[requestKey]*wait),
		silenced: make(map[string]bool), resumed: make(chan struct{}),
	}
	n.apply(lease.Lead{Node: self.ID, Address: self.Address, ClusterID: clusterID})
	return n
}

func (n *node) lock() {
	n.mu.Lock()
	n.applyDue()
}

func (n *node) unlock() {
	defer n.mu.Unlock()
	n.applyDue()
	if n.timer != nil {
		n.timer.Stop()
	}
	if len(n.deadlines) > 0 {
		n.timer = time.AfterFunc(time.Until(n.deadlines[0].at), func() {
			n.lock()
			n.unlock()
		})
	}
}

func (n *node) applyDue() {
	for len(n.deadlines) > 0 && !n.deadlines[0].at.After(time.Now()) {
		d := n.deadlines[0]
		n.deadlines = n.deadlines[1:]
		n.apply(d.command)
	}
}

func (n *node) schedule(at time.Time, c lease.Command) *deadline {
	n.serial++
	d := &deadline{at, n.serial, c}
	i, _ := slices.BinarySearchFunc(n.deadlines, d, (*deadline).compare)
	n.deadlines = slices.Insert(n.deadlines, i, d)
	return d
}

// cancel removes a deadline, unless it is nil or has already been applied.
func (n *node) cancel(d *deadline) {
	if d == nil {
		return
	}
	if i, found := slices.BinarySearchFunc(n.deadlines, d, (*deadline).compare); found {
		n.deadlines = slices.Delete(n.deadlines, i, i+1)
	}
}

// apply applies a command as the next log entry, and updates the deadlines, waits and events.
func (n *node) apply(c lease.Command) lease.Result {
	e := lease.Entry{Index: max(n.index()+1, firstIndex), Term: term, At: time.Now().UnixMilli()}
	r := n.table.Apply(e, c)
	for _, ev := range r.Events {
		switch ev.Kind {
		case lease.KindGranted, lease.KindRenewed, lease.KindCooling, lease.KindReopened,
			lease.KindReleased, lease.KindExpired, lease.KindRevoked:
			n.restartTimer(ev.Name)
		}
		if ev.Kind == lease.KindGranted || ev.Kind == lease.KindAbandoned {
			name, _ := lease.SplitSlot(ev.Name)
			n.finishWait(requestKey{name, ev.Holder, ev.RequestID}, r.For(ev.Name))
		}
	}
	if name := lease.ChangedBy(c); n.table.Get(name).State() == lease.Shared {
		n.restartTimer(name)
	}
	n.events.add(r.Events)
	return r
}

// index returns the index of the last applied entry.
func (n *node) index() uint64 { return n.table.Applied().Index }

// restartTimer starts the TTL or the lock delay of a lease at its full length.
func (n *node) restartTimer(name string) {
	n.cancel(n.leases[name])
	switch l := n.table.Get(name); l.State() {
	case lease.Held:
		n.leases[name] = n.schedule(time.Now().Add(l.Grant.TTL), expiryOf(name, l.Grant))
	case lease.Cooling:
		n.leases[name] = n.schedule(time.Now().Add(l.Cooldown.Delay), lease.Reopen{Name: name, Token: l.Cooldown.Token})
	case lease.Shared:
		delete(n.leases, name)
		if l.Sharing.Ready != 0 {
			n.leases[name] = n.schedule(time.Now(), lease.Admit{Name: name})
		}
	case lease.Free:
		delete(n.leases, name)
	}
}

func expiryOf(name string, g *lease.Grant) lease.Expire {
	return lease.Expire{Name: name, Token: g.Token, Renewal: g.Renewal, Term: term}
}

// remaining returns the time left of the current grant or lock delay of a lease, or 0 if it is free.
func (n *node) remaining(name string) time.Duration {
	d := n.leases[name]
	if d == nil {
		return 0
	}
	return max(time.Until(d.at), 0)
}
