package faulty

import (
	"time"

	"leasehold/faults/lab"
)

// segment holds the bytes of one write or read, or marks the end of the stream.
type segment struct {
	bytes  []byte
	end    end
	err    error // the error that Read returns at the end of the stream
	sent   time.Time
	delays []delay
}

// end says whether a segment closes the sending side, the whole connection, or nothing.
type end int

const (
	endsNothing end = iota
	endsWrites
	endsConn
)

// delay is the latency that one fault adds to a segment. It no longer applies once the fault is
// healed.
type delay struct {
	fault *lab.Active
	by    time.Duration
}

// delayedBy returns the first unhealed fault that delays the segment, or nil.
func (s *segment) delayedBy() *lab.Active {
	for _, d := range s.delays {
		if !d.fault.Healed() {
			return d.fault
		}
	}
	return nil
}

// due returns the earliest time at which the segment may be delivered.
func (s *segment) due() time.Time {
	due := s.sent
	for _, d := range s.delays {
		if !d.fault.Healed() {
			due = due.Add(d.by)
		}
	}
	return due
}

// queue holds the segments of one direction that were held back.
type queue struct {
	segments []*segment
	bytes    int
}

func (q *queue) put(s *segment) {
	q.segments = append(q.segments, s)
	q.bytes += len(s.bytes)
}

func (q *queue) first() *segment {
	if len(q.segments) == 0 {
		return nil
	}
	return q.segments[0]
}

// ended reports whether the last segment ends the connection.
func (q *queue) ended() bool {
	return len(q.segments) > 0 && q.segments[len(q.segments)-1].end != endsNothing
}
