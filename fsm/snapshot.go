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

// A snapshot consists of these parts:
//
//	"leasehold snapshot"
//	version, 1 byte
//	header
//	leases, ordered by name
//	waiters, ordered by lease name and queue position
//	registers, ordered by name
//	ended grants, oldest first
//
// The header and each record are prefixed with their length as a uvarint. The order is part of the
// format, so equal states produce equal bytes. Restoring a snapshot recomputes the state hash and
// compares it with the hash in the header, which detects a truncated or corrupted snapshot.
//
// A table at level 1 is written as version 2, which the versions without levels can read. Version 3
// is for level 2. It adds the level to the header, shared leases, the generation of a slot's grant, and
// the slots of a waiter.
const (
	snapshotMagic = "leasehold snapshot" // stored in every snapshot; do not change
	oldestVersion = 2
	newestVersion = lease.MaxLevel + 1
	// maxRecord limits the memory that a corrupt length can cause the reader to allocate. It is far
	// larger than the largest valid record, which is a register.
	maxRecord = 64 << 10
)

var errSnapshotVersion = errors.New("unsupported snapshot version")

func versionOf(h lease.Header) int { return max(h.Level+1, oldestVersion) }

// WriteSnapshot encodes s and writes it to out.
func WriteSnapshot(out io.Writer, s *lease.Snapshot) error {
	w := &recordWriter{out: bufio.NewWriterSize(out, 64<<10)}
	w.out.WriteString(snapshotMagic)
	w.out.WriteByte(byte(versionOf(s.Header)))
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
	return w.out.Flush() // also reports the error of any earlier write
}

// ReadSnapshot decodes the output of [WriteSnapshot] and rebuilds the table.
func ReadSnapshot(in io.Reader) (*lease.Table, error) {
	r := &recordReader{in: bufio.NewReaderSize(in, 64<<10)}
	head := make([]byte, len(snapshotMagic)+1)
	if _, err := io.ReadFull(r.in, head); err != nil || string(head[:len(snapshotMagic)]) != snapshotMagic {
		return nil, errors.New("this is not a leasehold snapshot")
	}
	version := int(head[len(snapshotMagic)])
	if version < oldestVersion || version > newestVersion {
		return nil, fmt.Errorf("%w %d: this version of leasehold reads versions %d to %d", errSnapshotVersion, version, oldestVersion, newestVersion)
	}
	var header lease.Header
	r.record(func(f *reader) { header = decodeHeader(f) })
	if r.err == nil && versionOf(header) != version {
		return nil, fmt.Errorf("the snapshot is damaged: its header does not match version %d", version)
	}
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
	if table.Hash() != header.Hash { // lease.Restore accepts a header without a hash.
		return nil, errors.New("the snapshot is damaged: it has no state hash")
	}
	if _, err := r.in.ReadByte(); err != io.EOF {
		return nil, errors.New("the snapshot is damaged: unexpected data after the last record")
	}
	return table, nil
}

// recordWriter writes length-prefixed records.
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

// recordReader reads length-prefixed records. It stops at the first error and keeps it in err.
type recordReader struct {
	in  *bufio.Reader
	err error
}

// record reads the next record and passes it to decode. It sets r.err if the record cannot be read
// or is malformed.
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

// records returns an iterator that decodes the next count records. It stops at the first error.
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
