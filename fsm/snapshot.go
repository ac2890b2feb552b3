package fsm

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"

	"leasehold/lease"
)

// A snapshot is
//
//	"leasehold snapshot" version │ header │ leases by name │ waiters by name and
//	place │ registers by name │ ended, oldest first
//
// where the header and every record are a uvarint length and that many bytes.
// The order is part of the format: equal states have equal bytes. Restoring
// recomputes the state hash and compares it with the header's, so a snapshot
// that was cut short or changed on disk is refused.
const (
	snapshotMagic   = "leasehold snapshot"
	snapshotVersion = 2
	// maxRecord is far above the largest register: it bounds what a corrupt length
	// can allocate.
	maxRecord = 64 << 10
)

// WriteSnapshot writes the encoding of s.
func WriteSnapshot(out io.Writer, s *lease.Snapshot) error {
	w := &recordWriter{out: bufio.NewWriterSize(out, 64<<10)}
	w.out.WriteString(snapshotMagic)
	w.out.WriteByte(snapshotVersion)
	w.record(func(w *writer) { encodeHeader(w, s.Header) })
	for l := range s.All() {
		w.record(func(w *writer) { encodeLease(w, l) })
	}
	for waiter := range s.AllWaiters() {
		w.record(func(w *writer) { encodeWaiter(w, waiter) })
	}
	for reg := range s.AllRegisters() {
		w.record(func(w *writer) { encodeRegister(w, reg) })
	}
	for e := range s.Ended() {
		w.record(func(w *writer) { encodeEnded(w, e) })
	}
	return w.out.Flush() // fails if any write before it has failed
}

// ReadSnapshot reads what [WriteSnapshot] wrote and rebuilds the table.
func ReadSnapshot(in io.Reader) (*lease.Table, error) {
	r := &recordReader{in: bufio.NewReaderSize(in, 64<<10)}
	head := make([]byte, len(snapshotMagic)+1)
	if _, err := io.ReadFull(r.in, head); err != nil || string(head[:len(snapshotMagic)]) != snapshotMagic {
		return nil, errors.New("this is not a leasehold snapshot")
	}
	if version := head[len(snapshotMagic)]; version != snapshotVersion {
		return nil, fmt.Errorf("unsupported snapshot version %d: this version of leasehold reads version %d", version, snapshotVersion)
	}
	var header lease.Header
	r.record(func(f *reader) { header = decodeHeader(f) })
	table, err := lease.Restore(header, lease.Parts{
		Leases:    records(r, header.Leases, decodeLease),
		Waiters:   records(r, header.Waiters, decodeWaiter),
		Registers: records(r, header.Registers, decodeRegister),
		Ended:     records(r, int(min(header.EndedEver, lease.EndedKept)), decodeEnded),
	})
	if r.err != nil {
		return nil, fmt.Errorf("the snapshot is damaged: %w", r.err)
	}
	if err != nil {
		return nil, fmt.Errorf("the snapshot is damaged: %w", err)
	}
	if _, err := r.in.ReadByte(); err != io.EOF {
		return nil, errors.New("the snapshot is damaged: unexpected data after the last record")
	}
	return table, nil
}

// recordWriter writes each record behind its length.
type recordWriter struct {
	out    *bufio.Writer
	fields writer // reused for each record
}

func (w *recordWriter) record(encode func(*writer)) {
	w.fields.buf = w.fields.buf[:0]
	encode(&w.fields)
	w.out.Write(binary.AppendUvarint(w.out.AvailableBuffer(), uint64(len(w.fields.buf))))
	w.out.Write(w.fields.buf)
}

// recordReader reads records until one is malformed.
type recordReader struct {
	in  *bufio.Reader
	err error
}

// record decodes the next record; r.err is set if it is malformed.
func (r *recordReader) record(decode func(*reader)) {
	if r.err != nil {
		return
	}
	size, err := binary.ReadUvarint(r.in)
	if err == nil && size > maxRecord {
		err = errMalformed
	}
	if err != nil {
		r.err = err
		return
	}
	fields := &reader{buf: make([]byte, size)}
	if _, r.err = io.ReadFull(r.in, fields.buf); r.err != nil {
		return
	}
	decode(fields)
	r.err = fields.done()
}

// records decodes count records, up to the first malformed one.
func records[T any](r *recordReader, count int, decode func(*reader) *T) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for range count {
			var item *T
			r.record(func(f *reader) { item = decode(f) })
			if r.err != nil || !yield(item) {
				return
			}
		}
	}
}
