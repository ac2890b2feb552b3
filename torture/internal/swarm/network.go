package swarm

import (
	"cmp"
	"context"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/torture/internal/oracle"
	"leasehold/transport"
)

// links are the faults of the network. They are counted, because steps overlap.
type links struct {
	cuts    map[[2]string]int // by the addresses from and to
	closed  map[string]int    // addresses whose port a firewall has closed
	aliases map[string]*machine
	queues  map[[2]*process]*link // by sender and receiver
}

func newLinks() links {
	return links{cuts: map[[2]string]int{}, closed: map[string]int{}, aliases: map[string]*machine{}, queues: map[[2]*process]*link{}}
}

// canCall reports whether a request from one address reaches another, and its response returns.
func (l links) canCall(from, to string) bool {
	return from == to || l.cuts[[2]string{from, to}]+l.cuts[[2]string{to, from}]+l.closed[to] == 0
}

// areIntact reports whether every address can call every other.
func (l links) areIntact() bool { return !anyPositive(l.cuts) && !anyPositive(l.closed) }

// connected reports whether each of two addresses can call the other.
func (l links) connected(a, b string) bool { return l.canCall(a, b) && l.canCall(b, a) }

// resolve returns where a dial of an address arrives. An old address may still lead to a machine
// that has moved, as a DNS name or a port mapping does, until another machine takes it.
func (w *world) resolve(address string) string {
	if m := w.links.aliases[address]; m != nil && w.machineAt(address) == nil {
		return m.address
	}
	return address
}

// network is the network as one process has it.
type network struct {
	transport.Network
	p *process
}

func (n network) Listen(address string) (l net.Listener, err error) {
	err = n.p.ifAlive(func() error {
		l, err = n.Network.Listen(address)
		return err
	})
	return l, err
}

func (n network) Dial(ctx context.Context, address string) (net.Conn, error) {
	w := n.p.world
	var to string
	w.locked(func() { to = w.resolve(address) })
	below, err := n.Network.Dial(ctx, to)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.links.closed[to] > 0 {
		below.Close()
		return nil, &net.OpError{Op: "dial", Net: "memory", Err: syscall.ECONNREFUSED}
	}
	c := &conn{Conn: below, p: n.p, to: to, peer: w.machineAt(to), wire: n.p.oracle.Dialed(address)}
	ends := [2]*process{n.p}
	if c.peer != nil {
		ends[1] = c.peer.process
	}
	c.link = cmp.Or(w.links.queues[ends], new(link))
	w.links.queues[ends] = c.link
	n.p.conns = append(n.p.conns, c)
	return c, nil
}

// conn is a connection that a process has dialed. Its requests are checked, and raise events.
//
//	direct ── a step holds it ──▶ held ── the step ends ──▶ forwarding ── the backlog is empty ──▶ direct
//	   └── a proxy accepts a large write, or the link is busy ─▲
//
// Unless the connection is direct, what the process writes goes to the backlog. It arrives later, even
// if the process has given up and closed the connection by then.
type conn struct {
	net.Conn
	p    *process
	to   string
	peer *machine
	link *link
	wire *oracle.Conn

	snapshot bool // the next write is the first of a snapshot's data; only the writer uses it

	// The fields below are guarded by world.mu.
	isRaft           bool
	held, forwarding bool
	backlog          []byte
	closed           bool
	broken           bool // bytes were lost, so nothing more arrives
	request          request
}

// request describes the request that a connection is carrying.
type request struct {
	bytes      int // written so far
	hasEntries bool
	isSnapshot bool
	isRepeat   bool // its sender has sent it before, although nothing has changed
}

func (c *conn) isDelayed() bool { return c.held || c.forwarding }

func (c *conn) Write(b []byte) (int, error) {
	if c.snapshot {
		c.snapshot = false
		n, err := c.write(b[:len(b)/2])
		if err != nil {
			return n, err
		}
		time.Sleep(c.p.world.plan.Latency + time.Microsecond)
		c.raise(WithinSnapshot)
		rest, err := c.write(b[n:])
		return n + rest, err
	}
	var event Event
	if err := c.p.ifAlive(func() error { event = c.sends(c.wire.Sent(b)); return nil }); err != nil {
		return 0, err
	}
	if event != "" {
		c.snapshot = event == SendsSnapshot
		c.raise(event)
	}
	return c.write(b)
}

func (c *conn) raise(e Event) { c.p.world.event(e, cause{c.p.machine, c.peer, c}) }

func (c *conn) write(b []byte) (int, error) {
	w, accepted := c.p.world, false
	w.locked(func() {
		if c.request.bytes += len(b); c.isTooLarge() {
			c.link.brokeAt = w.now()
			c.reset()
			return
		}
		if c.p.machine.blackHoles > 0 && (c.request.hasEntries || c.request.isSnapshot || len(b) > packet) {
			c.broken = true
		}
		if accepted = c.broken; accepted {
			return
		}
		mustWait := w.plan.Proxied && len(b) > packet || c.isNarrow() && c.link.last != nil
		if mustWait && !c.isDelayed() && !c.closed {
			c.forwarding = true
			go c.forward()
		}
		if accepted = c.isDelayed() && !c.closed; accepted {
			c.backlog = append(c.backlog, b...)
		}
	})
	if accepted {
		return len(b), nil
	}
	return c.transmit(b, func() {})
}

// packet is the size of a write that takes no time, apart from the latency. A part of a snapshot
// always takes time, and so do entries on a narrow link.
const packet = 1500

// heartbeatPause is the longest pause between two heartbeats.
const heartbeatPause = 100 * time.Millisecond

// transmit writes b no faster than the link allows. It calls prepare before it writes each part.
func (c *conn) transmit(b []byte, prepare func()) (written int, err error) {
	w := c.p.world
	defer c.enqueue()()
	for written < len(b) && err == nil {
		part, takes := b[written:], time.Duration(0)
		w.locked(func() {
			isPaced := c.request.isSnapshot || c.request.hasEntries && c.isNarrow()
			if len(b) <= packet && !isPaced {
				return
			}
			rate := c.rate()
			part = part[:min(len(part), max(packet, rate/10), 16<<10)]
			takes = time.Duration(len(part)) * time.Second / time.Duration(rate)
			switch {
			case c.request.isRepeat:
			case isPaced: // The leader sends more only after a response to the request or to a heartbeat.
				w.excuse(w.now(), takes+heartbeatPause+4*w.plan.Latency+w.plan.Flush)
			default:
				w.excuse(w.now(), takes)
			}
		})
		time.Sleep(takes)
		prepare()
		var n int
		n, err = c.Conn.Write(part)
		written += n
	}
	return written, err
}

// forward delivers the backlog, and makes the connection direct again.
func (c *conn) forward() {
	for {
		var backlog []byte
		c.p.world.locked(func() {
			backlog, c.backlog = c.backlog, nil
			if c.forwarding = len(backlog) > 0; !c.forwarding && c.closed {
				c.Conn.Close()
			}
		})
		if len(backlog) == 0 {
			return
		}
		ignoreSendersDeadline := func() { _ = c.Conn.SetWriteDeadline(time.Now().Add(5 * time.Second)) } // fails only after a reset
		if _, err := c.transmit(backlog, ignoreSendersDeadline); err != nil {
			c.Conn.Close() // bytes are missing, so nothing may follow them
		}
	}
}

// reset breaks the connection. The caller holds world.mu.
func (c *conn) reset() {
	c.Conn.Close()
	if c.peer != nil && !c.p.world.plan.isQuick() { // A new connection may then take too long.
		delete(c.p.support, c.peer.process)
	}
}

// sends returns the event that a request is, if any.
func (c *conn) sends(request any) (e Event) {
	w := c.p.world
	switch r := request.(type) {
	case nil:
		return ""
	case oracle.Join:
		return SendsJoin
	case *raft.AppendEntriesRequest:
		if len(r.Entries) > 0 {
			e, c.request.hasEntries = SendsEntries, true
			w.checkProgress(c, r.Term, position{index: r.PrevLogEntry})
			w.verbosef("%s sends %s entries %d to %d in term %d, commit index %d", c.p.machine.id, c.to, r.PrevLogEntry+1, r.PrevLogEntry+uint64(len(r.Entries)), r.Term, r.LeaderCommitIndex)
		}
		if r.Term > c.p.ledTerm {
			e, c.p.ledTerm, c.p.ledTerms, c.p.support = BeginsToLead, r.Term, c.p.ledTerms+1, nil
			if w.failover = (expectation{}); c.p.machine.diskDelay > 0 && c.p.ledTerms == 1 {
				w.live.calmSince = max(w.live.calmSince, w.now()) // Nothing keeps a slow node from winning once.
			}
			w.logf("%s leads in term %d", c.p.machine.id, r.Term)
		} else if slices.ContainsFunc(r.Entries, isConfiguration) {
			e = SendsMembers
		}
	case *raft.InstallSnapshotRequest:
		e, c.request.isSnapshot = SendsSnapshot, true
		w.checkProgress(c, r.Term, position{index: r.LastLogIndex, isSnapshot: true})
		w.verbosef("%s sends %s the snapshot at %d in term %d", c.p.machine.id, c.to, r.LastLogIndex, r.Term)
	case *raft.RequestVoteRequest:
		e = SendsVote
		c.p.requestsVote(r)
	case *raft.RequestPreVoteRequest:
		e = SendsPreVote
	case *raft.TimeoutNowRequest:
		e, c.p.support = SendsTimeoutNow, nil
		if c.peer != nil && c.peer.process != nil {
			c.peer.process.campaigns.invitations++
		}
	}
	c.isRaft = true
	return e
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.wire.Received(b[:n])
	}
	if n > 0 && b[n-1] != oracle.ProgressByte {
		c.p.world.locked(func() { c.request = request{} })
	}
	return n, err
}

func (c *conn) Close() error {
	c.p.world.mu.Lock()
	defer c.p.world.mu.Unlock()
	c.closed = true
	c.p.conns = slices.DeleteFunc(c.p.conns, func(other *conn) bool { return other == c })
	if c.isDelayed() {
		return c.Conn.SetDeadline(time.Now()) // ends reads and writes; forward closes it
	}
	return c.Conn.Close()
}
