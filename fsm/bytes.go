package fsm

import (
	"encoding/binary"
	"errors"
	"math"
)

// errMalformed reports bytes that are not a valid encoding.
var errMalformed = errors.New("malformed encoding")

// writer appends fields to a buffer. It encodes numbers as uvarints and prefixes strings with their
// length.
type writer struct{ buf []byte }

func (w *writer) num(fields ...uint64) {
	for _, n := range fields {
		w.buf = binary.AppendUvarint(w.buf, n)
	}
}

func (w *writer) str(fields ...string) {
	for _, s := range fields {
		w.num(uint64(len(s)))
		w.buf = append(w.buf, s...)
	}
}

func (w *writer) flag(b bool) {
	if b {
		w.num(1)
	} else {
		w.num(0)
	}
}

// optional appends a flag that says whether s is present, followed by the string if it is.
func (w *writer) optional(s *string) {
	w.flag(s != nil)
	if s != nil {
		w.str(*s)
	}
}

// trailing appends a number of a later level, unless it is 0. It must be the last field of its record.
func (w *writer) trailing(n uint64) {
	if n != 0 {
		w.num(n)
	}
}

// reader decodes the fields that a writer has encoded. An invalid field sets malformed instead of
// returning an error, so callers need to check only once, by calling done at the end.
type reader struct {
	buf       []byte
	malformed bool
}

func (r *reader) num() uint64 {
	n, size := binary.Uvarint(r.buf)
	if size <= 0 {
		r.malformed, r.buf = true, nil
		return 0
	}
	r.buf = r.buf[size:]
	return n
}

func (r *reader) str() string {
	n := r.num()
	if n > uint64(len(r.buf)) {
		r.malformed, r.buf = true, nil
		return ""
	}
	s := string(r.buf[:n])
	r.buf = r.buf[n:]
	return s
}

func (r *reader) flag() bool {
	n := r.num()
	if n > 1 {
		r.malformed = true
	}
	return n == 1
}

func (r *reader) optional() *string {
	if !r.flag() {
		return nil
	}
	return new(r.str())
}

func (r *reader) trailing() uint64 {
	if len(r.buf) == 0 {
		return 0
	}
	return r.between(1, math.MaxUint64)
}

func (r *reader) between(lowest, highest uint64) uint64 {
	n := r.num()
	if n < lowest || n > highest {
		r.malformed = true
		return 0
	}
	return n
}

// done returns an error if a field was malformed or if unread bytes remain.
func (r *reader) done() error {
	if r.malformed || len(r.buf) > 0 {
		return errMalformed
	}
	return nil
}
