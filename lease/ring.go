package lease

import (
	"cmp"
	"iter"
	"slices"
)

// EndedKept is the number of ended grants that the table remembers.
const EndedKept = 1024

// endedRing is a ring buffer of the most recently ended grants, with lookups by token, by lease
// name and by request. Only slots and count are replicated state; the other fields are derived from
// them.
type endedRing struct {
	slots  [EndedKept]*Ended
	count  uint64               // total number of records added; the next slot is count % EndedKept
	hashes [EndedKept]stateHash // hash of the record in each slot
	tokens [EndedKept]uint64    // token in each slot; searched linearly, as only refusals and retries need it

	// recent covers the records added in the current pass around the ring, and earlier covers the
	// previous pass. Each new pass clears the older maps as a whole, which is faster than deleting
	// one key for every overwritten slot.
	recent, earlier endedMaps
}

type endedMaps struct {
	requests map[request]*Ended
	names    map[string]*Ended // the most recently ended grant of each lease
}

// cleared returns empty maps that reuse the memory of x.
func (x endedMaps) cleared() endedMaps {
	if x.names == nil {
		return endedMaps{make(map[request]*Ended), make(map[string]*Ended)}
	}
	clear(x.requests)
	clear(x.names)
	return x
}

// request identifies an acquire request. A request ID has to be unique only for one lease and one
// holder.
type request struct{ name, holder, id string }

func (e *Ended) request() request { return request{baseOf(e.Name), e.Holder, e.RequestID} }

// add stores e, overwriting the oldest record if the ring is full. It returns the amount that the
// caller must add to the state hash.
func (r *endedRing) add(e *Ended) (change stateHash) {
	slot := r.count % EndedKept
	if slot == 0 || r.recent.names == nil {
		r.recent, r.earlier = r.earlier.cleared(), r.recent
	}
	change = stateHash(e.hash()) - r.hashes[slot]
	r.slots[slot], r.hashes[slot], r.tokens[slot] = e, r.hashes[slot]+change, e.Token
	r.count++
	r.recent.requests[e.request()] = e
	r.recent.names[e.Name] = e
	return change
}

func (r *endedRing) byToken(token uint64) *Ended {
	if slot := slices.Index(r.tokens[:], token); slot >= 0 {
		return r.slots[slot] // nil for token 0, which matches an empty slot
	}
	return nil
}

func (r *endedRing) byName(name string) *Ended {
	return r.kept(cmp.Or(r.recent.names[name], r.earlier.names[name]))
}

func (r *endedRing) byRequest(name, holder, id string) *Ended {
	q := request{name, holder, id}
	return r.kept(cmp.Or(r.recent.requests[q], r.earlier.requests[q]))
}

// kept returns e if it is still in the ring, and nil otherwise. The check is needed because
// r.earlier also contains records that have been overwritten.
func (r *endedRing) kept(e *Ended) *Ended {
	oldest := r.slots[r.count%EndedKept] // nil until the ring is full
	if e != nil && oldest != nil && e.Index < oldest.Index {
		return nil
	}
	return e
}

// all iterates over the ended grants, oldest first.
func (r *endedRing) all() iter.Seq[*Ended] {
	return func(yield func(*Ended) bool) {
		for i := range uint64(EndedKept) {
			e := r.slots[(r.count+i)%EndedKept]
			if e != nil && !yield(e) {
				return
			}
		}
	}
}
