package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"syscall"

	"github.com/hashicorp/raft"
)

// checksumLog stores a checksum with each log entry and verifies it on every read. bbolt has no
// checksums for its data, and raft-wal does not verify its own when it reads an entry. An entry
// with a corrupted byte may still decode as a command, and this node would then apply a different
// command than the rest of the cluster.
type checksumLog struct {
	raft.LogStore
}

var _ raft.LogStore = checksumLog{}

var (
	errChecksum   = errors.New("checksum mismatch")
	errUnreadable = errors.New("cannot be read or decoded")
)

func (s checksumLog) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs adds the checksums to copies of the entries, because Raft owns the originals and also
// sends them to followers.
func (s checksumLog) StoreLogs(logs []*raft.Log) error {
	copies := make([]*raft.Log, len(logs))
	for i, l := range logs {
		entry := *l
		entry.Extensions = checksum(l)
		copies[i] = &entry
	}
	return s.LogStore.StoreLogs(copies)
}

func (s checksumLog) GetLog(index uint64, l *raft.Log) error {
	var entry raft.Log
	if err := s.LogStore.GetLog(index, &entry); err != nil {
		return err
	}
	if entry.Index != index || string(entry.Extensions) != string(checksum(&entry)) {
		return errChecksum
	}
	entry.Extensions = nil
	*l = entry
	return nil
}

// check reads and verifies the entries with the given indexes.
func (s checksumLog) check(indexes []uint64) error {
	for _, i := range indexes {
		if err := s.GetLog(i, new(raft.Log)); err != nil {
			return entryError(i, err)
		}
	}
	return nil
}

// entryError describes why an entry could not be read.
func entryError(index uint64, err error) error {
	if !errors.Is(err, errChecksum) && !errors.As(err, new(syscall.Errno)) {
		err = errUnreadable // the decoder's error would mean nothing to an operator
	}
	return fmt.Errorf("entry %d: %w", index, err)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(l *raft.Log) []byte {
	head := make([]byte, 0, 32)
	head = binary.LittleEndian.AppendUint64(head, l.Index)
	head = binary.LittleEndian.AppendUint64(head, l.Term)
	head = append(head, byte(l.Type))
	head = binary.LittleEndian.AppendUint64(head, uint64(l.AppendedAt.Unix()))
	head = binary.LittleEndian.AppendUint32(head, uint32(l.AppendedAt.Nanosecond()))
	sum := crc32.Update(crc32.Checksum(head, castagnoli), castagnoli, l.Data)
	return binary.LittleEndian.AppendUint32(nil, sum)
}
