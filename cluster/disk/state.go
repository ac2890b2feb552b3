package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"leasehold/cluster/disk/segments"
)

// raftState is what a folder has of Raft's: its log, term and vote.
type raftState struct {
	checksumLog
	path     string // of raft.db
	bolt     *raftboltdb.BoltStore
	segments *segments.Log // nil if the log, too, is in raft.db
}

// readState checks all and opens it to be read. It changes nothing. If there is no raft.db, the
// error is fs.ErrNotExist itself.
func (f *Folder) readState(version int) (*raftState, error) {
	bolt, err := readLogFile(f.path(logFile))
	if err != nil {
		return nil, err
	}
	s, err := f.withLog(version, bolt, segments.Read)
	if err != nil {
		return nil, err
	}
	if err := s.checkEntries(); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// openState opens the log to be written. The rest is open already.
func (f *Folder) openState(version int, bolt *raftboltdb.BoltStore) (*raftState, error) {
	return f.withLog(version, bolt, func(c segments.Config) (*segments.Log, error) {
		if err := f.makePrivate(segmentsDir); err != nil {
			return nil, err
		}
		c.Discarded = func(file string, offset int) {
			f.Logger.Warn("discarded an incomplete write at the end of the log; unless power failed or a write was cut off, check the disk",
				"file", filepath.Join(c.Dir, file), "offset", offset)
		}
		return segments.Open(c)
	})
}

// withLog adds the log, which it opens if it is in segments. After an error all is closed.
func (f *Folder) withLog(version int, bolt *raftboltdb.BoltStore, open func(segments.Config) (*segments.Log, error)) (*raftState, error) {
	if version != inSegments {
		return &raftState{checksumLog{bolt}, f.path(logFile), bolt, nil}, nil
	}
	log, err := open(segments.Config{Dir: f.path(segmentsDir), Files: segmentFiles(), Stable: bolt, Size: segmentSize})
	if err != nil {
		bolt.Close()
		return nil, err
	}
	return &raftState{checksumLog{log}, f.path(logFile), bolt, log}, nil
}

// checkEntries reads every entry. Segments have been read whole.
func (s *raftState) checkEntries() error {
	if s.segments != nil {
		return nil
	}
	indexes, err := s.indexes()
	if err == nil {
		err = s.check(indexes)
	}
	if err != nil {
		return fmt.Errorf("%s is damaged: %w", s.file(), cause(err))
	}
	return nil
}

// file names where the log is.
func (s *raftState) file() string {
	if s.segments != nil {
		return segmentsDir
	}
	return logFile
}

// indexes returns those of all entries, in order. There may be a gap in raft.db: a node that has
// installed a snapshot may still have entries from long before it.
func (s *raftState) indexes() (all []uint64, err error) {
	if s.segments == nil {
		return indexesIn(s.path)
	}
	first, err := s.FirstIndex()
	last, lastErr := s.LastIndex()
	for i := first; i <= last && i > 0; i++ {
		all = append(all, i)
	}
	return all, errors.Join(err, lastErr)
}

// number reads what Raft keeps beside the log, 0 if it is absent.
func (s *raftState) number(key string) (uint64, error) {
	value, err := s.bolt.Get([]byte(key))
	if errors.Is(err, raftboltdb.ErrKeyNotFound) {
		return 0, nil
	}
	if err != nil || len(value) != 8 {
		return 0, fmt.Errorf("%s is not what it should be", key)
	}
	return binary.BigEndian.Uint64(value), nil
}

// missing fails if the segment to which the log is written is no longer there.
func (s *raftState) missing() error {
	if s.segments == nil {
		return nil
	}
	tail := s.segments.Tail()
	_, err := os.Stat(filepath.Join(filepath.Dir(s.path), segmentsDir, tail))
	if errors.Is(err, fs.ErrNotExist) && tail == s.segments.Tail() { // else it was replaced in order
		return fmt.Errorf(errMissing, filepath.Join(segmentsDir, tail))
	}
	return nil
}

func (s *raftState) Close() error {
	if s.segments == nil {
		return s.bolt.Close()
	}
	return errors.Join(s.segments.Close(), s.bolt.Close())
}
