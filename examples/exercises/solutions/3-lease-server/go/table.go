package main

import (
	"encoding/json"
	"io"
	"log"
	"maps"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// command is the content of a log entry.
type command struct {
	Op     string // "acquire", "renew", "release" or "expire"
	Name   string
	Holder string
	TTL    time.Duration // for acquire
	Token  uint64        // for renew and release

	// An expire command says what the leader knew when it made its decision.
	Renewal uint64 // the value of lease.Renewal from which the leader measured the TTL
	Term    uint64 // the term in which the leader measured the TTL
}

// result is the outcome of a command.
type result struct {
	grant grant
	err   error
}

// lease is a lease that is held. Its fields are exported so that they appear in snapshots.
type lease struct {
	Grant   grant
	Renewal uint64 // index of the entry that granted the lease or last renewed it
}

// table is the replicated state machine. Its state depends only on the log: it never reads a clock,
// and only Apply and Restore change it.
type table struct {
	mu     sync.Mutex       // guards leases
	leases map[string]lease // by name; free leases are absent
}

func newTable() *table {
	return &table{leases: make(map[string]lease)}
}

// Apply executes a committed log entry, and returns a result.
func (t *table) Apply(entry *raft.Log) any {
	var c command
	if err := json.Unmarshal(entry.Data, &c); err != nil {
		// A node that skipped the entry would differ from the other nodes.
		log.Fatalf("decode entry %d: %v", entry.Index, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch c.Op {
	case "acquire":
		return t.acquire(c, entry.Index)
	case "renew":
		return t.renew(c, entry.Index)
	case "release":
		return t.release(c)
	case "expire":
		t.expire(c, entry.Term)
	default:
		log.Fatalf("entry %d has the unknown operation %q", entry.Index, c.Op)
	}
	return result{}
}

// acquire uses the index of the entry as the token. All nodes agree on it, and it only increases.
func (t *table) acquire(c command, index uint64) result {
	if _, held := t.leases[c.Name]; held {
		return result{err: errHeld}
	}
	g := grant{Holder: c.Holder, Token: index, TTL: c.TTL}
	t.leases[c.Name] = lease{Grant: g, Renewal: index}
	return result{grant: g}
}

func (t *table) renew(c command, index uint64) result {
	l, err := t.heldBy(c)
	if err != nil {
		return result{err: err}
	}
	l.Renewal = index
	t.leases[c.Name] = l
	return result{grant: l.Grant}
}

func (t *table) release(c command) result {
	if _, err := t.heldBy(c); err != nil {
		return result{err: err}
	}
	delete(t.leases, c.Name)
	return result{}
}

// heldBy returns the lease that c names, if c has the token and the holder of its current grant.
func (t *table) heldBy(c command) (lease, error) {
	l, held := t.leases[c.Name]
	switch {
	case !held || l.Grant.Token != c.Token:
		return lease{}, errLost
	case l.Grant.Holder != c.Holder:
		return lease{}, errNotHolder
	}
	return l, nil
}

// expire ends a grant, unless the leader's decision became outdated before it reached the log.
func (t *table) expire(c command, term uint64) {
	if t.leases[c.Name].Renewal != c.Renewal {
		return // The lease has been renewed, released or granted again.
	}
	if term != c.Term {
		return // The node was deposed and elected again, and an election restarts every TTL.
	}
	delete(t.leases, c.Name)
}

// get returns the grant of a lease, or the zero grant if the lease is free.
func (t *table) get(name string) grant {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.leases[name].Grant
}

// all returns a copy of the leases.
func (t *table) all() map[string]lease {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.leases)
}

// Snapshot encodes the state immediately, because Apply continues while Raft calls Persist.
func (t *table) Snapshot() (raft.FSMSnapshot, error) {
	data, err := json.Marshal(t.all())
	return snapshot(data), err
}

// Restore decodes into a new map. Decoding into the old map would keep leases that have ended.
func (t *table) Restore(r io.ReadCloser) error {
	defer r.Close()
	leases := make(map[string]lease)
	if err := json.NewDecoder(r).Decode(&leases); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.leases = leases
	return nil
}

// snapshot is an encoded table.
type snapshot []byte

func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		_ = sink.Cancel()
		return err
	}
	return sink.Close()
}

func (snapshot) Release() {}
