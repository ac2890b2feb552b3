package trace

import "sort"

// ring holds the latest records that were added to it, in the order of their Seq.
type ring struct {
	slots []Record
	added uint64 // number of records ever added; record i is in slot i % len(slots)
}

func (r *ring) add(record *Record) {
	*r.at(r.added) = *record
	r.added++
}

func (r *ring) at(i uint64) *Record { return &r.slots[i%uint64(len(r.slots))] }

// after returns a cursor at the oldest record that follows seq.
func (r *ring) after(seq uint64) cursor {
	kept := min(r.added, uint64(len(r.slots)))
	oldest := r.added - kept
	skip := sort.Search(int(kept), func(i int) bool { return r.at(oldest+uint64(i)).Seq > seq })
	return cursor{r, oldest + uint64(skip)}
}

// cursor is a position in a ring. It is valid until the next record is added.
type cursor struct {
	ring *ring
	next uint64
}

// peek returns the record at the cursor, or nil at the end of the ring.
func (c *cursor) peek() *Record {
	if c.next == c.ring.added {
		return nil
	}
	return c.ring.at(c.next)
}

// takeOlder returns the older of the records at two cursors and advances its cursor. It returns nil
// if both cursors are at the end.
func takeOlder(a, b *cursor) *Record {
	if a.peek() == nil || b.peek() != nil && b.peek().Seq < a.peek().Seq {
		a = b
	}
	record := a.peek()
	if record != nil {
		a.next++
	}
	return record
}
