package transport

import "time"

// Every connection uses a file descriptor. Two rules keep connections from harming a node:
//
//   - All connections together never exceed maxConnections, so the log can always open its files.
//   - The node keeps accepting at that limit, because a peer's connection would otherwise wait in the
//     system's queue behind all others. It closes a connection of the kind that exceeds its share the most,
//     so a flood of one kind displaces only connections of that kind.
//
// Peers can still be delayed by a program that poses as a member, which only TLS prevents, or that keeps
// reconnecting faster than the node can accept.
//
// The goroutine of an incoming connection changes its kind:
//
//	unidentified ─┬─▶ arrivingClient ─▶ client
//	              └─▶ visitor ─▶ member
//
// The accept loop, or a goroutine that dials, may close the connection at any moment. It removes the
// connection under the lock, after which a change of kind has no effect. The connection may have just
// become useful, but its other end must tolerate a lost connection anyway.
type connKind int

const (
	unidentified   connKind = iota // has not sent a first byte of HTTP, a whole preamble or a whole TLS hello
	arrivingClient                 // performs its TLS handshake, or waits for the HTTP server
	client                         // belongs to the HTTP server, which enforces MaxClients
	visitor                        // says that it is a node, but was not admitted as a node of this cluster
	member                         // was admitted as a node of this cluster
	dialed                         // is outgoing, and is never closed to make room
	connKinds
)

// These limits divide the file descriptors of the process. newFiles are set aside for new connections,
// which also get any descriptors that clients do not use.
var (
	newFiles       = min(1024, openFiles()/8)
	maxClients     = max(openFiles()-newFiles-peerFiles-ownFiles, 8)
	maxConnections = maxClients + newFiles + peerFiles
)

const (
	// ownFiles are set aside for the log, the snapshots and the runtime, which together open about 25 files.
	ownFiles = 48
	// peerFiles are the usual connections to other nodes. Further connections reduce the other shares.
	peerFiles = 16

	// burst is how long the accept loop is patient after it has reached the limit. Real clients that connect
	// together are served meanwhile. A peer waits in the system's queue, so this is less than a probe's timeout.
	burst = 400 * time.Millisecond
	// turnover is the time per descriptor in newFiles that a connection has to identify itself after a burst.
	// With 1,024 files, that makes 13 ms, and lets the node accept up to 10,000 connections per second.
	turnover = 100 * time.Microsecond
	// stalledArrival is the age from which an arrivingClient is closed in favor of a newer connection.
	stalledArrival = time.Second
)

// MaxClients returns the maximum number of concurrent client connections. The limit ensures that
// the node always has enough file descriptors for its own use.
func MaxClients() int { return maxClients }

// share returns how many connections of this kind are normal while descriptors are scarce.
func (k connKind) share() int {
	switch k {
	case client:
		return maxClients
	case member:
		return max(maxClients/4, 2*peerFiles)
	}
	return max(newFiles/8, 2)
}

// setKind records what is known about the other end of an incoming connection.
func (t *Transport) setKind(c *conn, kind connKind) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.listEntry != nil {
		t.byKind[c.kind].Remove(c.listEntry)
		c.kind, c.listEntry = kind, t.byKind[kind].PushBack(c)
	}
}

// shortage is the latest period in which connections have arrived faster than old connections made room.
type shortage struct{ began, latest time.Time }

// minAge returns how old a connection must be before it is closed to make room.
func (s *shortage) minAge(now time.Time) time.Duration {
	if now.Sub(s.latest) > burst {
		s.began = now
	}
	if now.Sub(s.began) < burst {
		return burst
	}
	return time.Duration(newFiles) * turnover
}

// makeRoomToAccept closes connections until one more fits. It waits while the connections that it
// would close are so young that they may not have been read yet.
func (t *Transport) makeRoomToAccept(s *shortage) {
	for {
		now := time.Now()
		victim, isFull := t.takeVictim(s.minAge(now))
		if isFull && (victim == nil || now.Sub(victim.since) < burst) {
			s.latest = now
		}
		switch {
		case !isFull:
			return
		case victim == nil:
			time.Sleep(time.Millisecond)
		default:
			t.evict(victim)
		}
	}
}

// makeRoomToDial reserves a descriptor for a dial until done is called. It never waits.
func (t *Transport) makeRoomToDial() (done func()) {
	t.dialing.Add(1) // This comes first, so that the accept loop cannot take the descriptor.
	if victim, _ := t.takeVictim(0); victim != nil {
		t.evict(victim)
	}
	return func() { t.dialing.Add(-1) }
}

// takeVictim reports whether a connection must be closed before another is opened. If so, it removes
// and returns that connection, unless all connections of its kind are younger than minAge. If only peers
// fill the limit, it reports false, and they use a part of ownFiles.
func (t *Transport) takeVictim(minAge time.Duration) (victim *conn, isFull bool) {
	t.links.AbortClosed(maxConnections)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || len(t.conns)+int(t.dialing.Load()) < maxConnections {
		return nil, false
	}
	kind, found := t.mostCrowdedLocked()
	if !found {
		return nil, false
	}
	oldest, newest := t.byKind[kind].Front().Value.(*conn), t.byKind[kind].Back().Value.(*conn)
	switch age := time.Since(oldest.since); {
	case age < minAge:
		return nil, true
	case kind == client, kind == arrivingClient && age < stalledArrival:
		victim = newest // Refuse new work, so that the work in progress finishes.
	default:
		victim = oldest // The newest connection may come from a peer.
	}
	t.removeLocked(victim)
	return victim, true
}

// mostCrowdedLocked returns the kind of incoming connections that is largest in relation to its share.
func (t *Transport) mostCrowdedLocked() (crowded connKind, found bool) {
	highest := 0.0
	for kind := range dialed {
		load := float64(t.byKind[kind].Len()) / float64(kind.share())
		if load > highest && (kind != member || load > 1) {
			crowded, highest = kind, load
		}
	}
	return crowded, highest > 0
}

// evict frees the descriptor of a removed connection. Its goroutine gets an error and cleans up.
func (t *Transport) evict(c *conn) {
	c.Conn.Close()
	t.warnings.warn("closed a connection because there are too many; raise the limit of open files (ulimit -n) to accept more",
		"from", c.RemoteAddr(), "connections", maxConnections)
}
