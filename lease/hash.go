package lease

import (
	"crypto/sha256"
	"encoding/binary"
)

// stateHash is the sum of the hashes of all records in the table. Nodes compare it to detect
// replicas that have diverged because of a bug. It does not protect against deliberate forgery.
//
// A sum does not depend on the order in which the records are added, so a replica restored from a
// snapshot agrees with a replica that replayed the log. A sum also lets the table add or remove a
// record in constant time.
//
// Do not change what the functions in this file hash: the fields, their order, or the tags "table",
// "lease", "waiter", "register" and "ended". Snapshots store the hash, and nodes of different
// versions compare it. A field of a later level enters the hash only if it is not 0.
type stateHash uint64

// record is a part of the state that is hashed as a unit.
type record interface{ hash() uint64 }

func (h *stateHash) add(r record)    { *h += stateHash(r.hash()) }
func (h *stateHash) remove(r record) { *h -= stateHash(r.hash()) }

// Hash returns the hash of the state after the last applied entry. Two nodes that have applied the
// log up to the same index have the same hash.
func (t *Table) Hash() uint64 { return t.Summary().Hash() }

// Summary contains the inputs of the state hash at one index. Taking a Summary is cheaper than
// computing the hash, so a caller can keep one for every entry and compute the hash on demand.
type Summary struct {
	records            stateHash
	clusterID          string
	leader             Lead
	leadEntry, applied Entry
	ended              uint64
	level              int
}

// Summary returns the summary of the state after the last applied entry.
func (t *Table) Summary() Summary {
	return Summary{t.hash, t.clusterID, t.leader, t.leadEntry, t.applied, t.ended.count, t.level}
}

// Applied returns the last entry that was applied before the summary was taken.
func (s Summary) Applied() Entry { return s.applied }

// Hash returns the hash of the state.
func (s Summary) Hash() uint64 {
	return uint64(s.records) + newDigest().
		str("table", s.clusterID, s.leader.Node, s.leader.Address, s.leader.ClusterID).
		num(s.leadEntry.Index, s.leadEntry.Term, uint64(s.leadEntry.At)).
		num(s.applied.Index, s.applied.Term, uint64(s.applied.At)).
		num(s.ended).unlessZero(uint64(s.level)).sum()
}

func (l *Lease) hash() uint64 {
	d := newDigest().str("lease", l.Name, string(l.State())).num(uint64(l.Waiters))
	if g := l.Grant; g != nil {
		d = d.str(g.Holder, g.RequestID, g.Value).
			num(g.Token, g.Term, g.Renewal, g.Renewals, uint64(g.TTL), uint64(g.LockDelay), uint64(g.GrantedAt), uint64(g.RenewedAt), g.Place).
			flag(g.Taken).unlessZero(g.Generation)
	}
	if c := l.Cooldown; c != nil {
		d = d.num(c.Token, c.Since, uint64(c.Delay), uint64(c.At))
	}
	if s := l.Sharing; s != nil {
		d = d.num(s.Generation, uint64(s.Held), s.Ready).num(s.Occupied[:]...)
	}
	return d.sum()
}

func (w *Waiter) hash() uint64 {
	return newDigest().str("waiter", w.Name, w.Holder, w.RequestID, w.Value).
		num(w.Place, uint64(w.TTL), uint64(w.LockDelay), uint64(w.QueuedAt)).unlessZero(uint64(w.Slots)).sum()
}

func (reg *Register) hash() uint64 {
	d := newDigest().str("register", reg.Name, reg.Value).
		num(reg.HighestToken, reg.Accepted, reg.Refused, uint64(len(reg.Writes)))
	for _, w := range reg.Writes {
		d = d.str(w.Lease, string(w.Verdict)).num(w.Index, uint64(w.At), w.Token)
	}
	return d.sum()
}

func (e *Ended) hash() uint64 {
	return newDigest().str("ended", e.Name, e.Holder, e.RequestID, string(e.How), e.Reason).
		num(e.Token, e.Index, uint64(e.At)).sum()
}

// digest collects the fields of a record for hashing. Each string is prefixed with its length, so
// different records never produce the same bytes. Like append, the methods return the extended
// slice, which allows the compiler to keep it on the stack.
type digest []byte

// newDigest returns a digest with enough capacity for a record that has no long value.
func newDigest() digest { return make(digest, 0, 256) }

func (d digest) str(fields ...string) digest {
	for _, s := range fields {
		d = append(binary.AppendUvarint(d, uint64(len(s))), s...)
	}
	return d
}

func (d digest) num(fields ...uint64) digest {
	for _, n := range fields {
		d = binary.AppendUvarint(d, n)
	}
	return d
}

func (d digest) unlessZero(n uint64) digest {
	if n == 0 {
		return d
	}
	return d.num(n)
}

func (d digest) flag(b bool) digest {
	if b {
		return d.num(1)
	}
	return d.num(0)
}

// sum returns the first 8 bytes of the SHA-256 of d. A simple checksum would be too weak: the sum
// of two FNV hashes often stays the same when two records swap their last bytes.
func (d digest) sum() uint64 {
	sum := sha256.Sum256(d)
	return binary.BigEndian.Uint64(sum[:])
}
