package segments

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"leasehold/internal/oserr"
)

// The keys of this package in the stable store. listKey holds the list of segments. endKey holds
// the index of the last entry at the time the log was closed. That index detects a tail that was
// replaced by an older copy, which would otherwise look valid.
const (
	listKey = "Segments"
	endKey  = "LogEndsAt"
)

// listName describes the list in error messages.
const listName = "the list of segments in raft.db"

// list stores the list of segments for raft-wal. The last segment is the tail, and it is the only
// segment that is not sealed. A rotation has these steps:
//
//	tail is full ──▶ seal it ──▶ create the next file ──▶ save the list ──▶ next tail
//
// A crash before the list is saved leaves a sealed tail, and possibly an extra file. A crash never
// leaves a listed file missing, so such a file was deleted from outside.
type list struct {
	Config
	filledFrom uint64 // see storedList; set by Load

	mu     sync.Mutex // guards the fields below
	tail   string     // file name of the tail
	failed error      // error of the latest change of the list, or nil
}

var _ types.MetaStore = (*list)(nil)

// storedList is the JSON form of the list in the stable store.
type storedList struct {
	types.PersistentState
	// FilledFrom is the ID of the first segment that was filled with [filler] when it was created.
	// Earlier segments were filled with zeros, as were all segments of a list without this field.
	FilledFrom uint64
}

// notFound is the error text of a stable store for an absent key. hashicorp/raft also recognizes
// this case by the text.
const notFound = "not found"

// Load implements types.MetaStore.
func (l *list) Load(string) (types.PersistentState, error) {
	data, err := l.Stable.Get([]byte(listKey))
	if err != nil && err.Error() != notFound {
		return types.PersistentState{}, err
	}
	s := storedList{FilledFrom: math.MaxUint64}
	if len(data) > 0 {
		if err := json.Unmarshal(data, &s); err != nil || len(s.Segments) == 0 {
			return types.PersistentState{}, oserr.Damagef("%s is damaged", listName)
		}
		// raft-wal reports MinIndex as the first index, even if damage has lowered it. No entry precedes
		// BaseIndex, which the name of the file confirms, so this correction hides none.
		first := &s.Segments[0]
		first.MinIndex = max(first.MinIndex, first.BaseIndex)
		l.recordChange(s.PersistentState, nil)
	}
	l.filledFrom = min(s.FilledFrom, s.NextSegmentID)
	return s.PersistentState, nil
}

// loadCurrent loads the list, and verifies that no newer segment has entries, because raft-wal would
// delete that segment. A segment is listed before its first entry is written, so no crash leaves such a
// file. An unlisted segment that is older than the list only remains from an interrupted deletion.
func (l *list) loadCurrent() (types.PersistentState, error) {
	s, err := l.Load(l.Dir)
	if err != nil {
		return s, err
	}
	dir := filepath.Base(l.Dir)
	names, err := writableFiles{l.Files}.ListDir(l.Dir)
	hasNoDir := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
	if err != nil && !hasNoDir {
		return s, oserr.Unusable(dir, err)
	}
	for _, name := range names {
		if segmentID(name) < s.NextSegmentID {
			continue
		}
		data, err := l.read(name)
		if err != nil {
			return s, l.fileError(name, err)
		}
		// scan may fail on a file that was never filled completely, but it counts only complete writes.
		if found, _ := (image{data: data}).scan(); found.entries > 0 {
			return s, oserr.Damagef("%s has entries, but is newer than %s: the list is damaged or is an earlier copy", filepath.Join(dir, name), listName)
		}
	}
	return s, nil
}

// CommitState implements types.MetaStore.
func (l *list) CommitState(s types.PersistentState) error {
	err := l.save(s)
	l.recordChange(s, err)
	return err
}

func (l *list) save(s types.PersistentState) error {
	if err := l.create(s.Segments[len(s.Segments)-1]); err != nil {
		return err
	}
	data, err := json.Marshal(storedList{s, l.filledFrom})
	if err != nil {
		return err
	}
	return l.Stable.Set([]byte(listKey), data)
}

// create creates the file of a new tail. It must run before the saved list names that file.
func (l *list) create(tail types.SegmentInfo) error {
	name := segment.FileName(tail)
	if name == l.tailFile() {
		return nil // the tail is the same file; only the start of the log has changed
	}
	if err := l.removeUnused(name); err != nil {
		return err
	}
	file, err := l.Files.Create(l.Dir, name, uint64(tail.SizeLimit))
	if err != nil {
		return err
	}
	return errors.Join(writeFiller(file, int(tail.SizeLimit)), file.Sync(), file.Close())
}

// removeUnused removes a file that an interrupted rotation has left. Such a file contains no
// entries, because it was never in the list.
func (l *list) removeUnused(name string) error {
	data, err := l.read(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && count(data, filler)+count(data, 0) < len(data) {
		err = errors.New("contains entries but is not in the list of segments")
	}
	if err != nil {
		return l.fileError(name, err)
	}
	return l.Files.Delete(l.Dir, name)
}

func (l *list) recordChange(s types.PersistentState, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failed = err; err == nil {
		l.tail = segment.FileName(s.Segments[len(s.Segments)-1])
	}
}

func (l *list) tailFile() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.tail
}

// failure returns the error of the latest change of the list, or nil if that change succeeded.
func (l *list) failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed
}

// initialize saves the list of an empty log.
func (l *list) initialize() error {
	return l.CommitState(types.PersistentState{NextSegmentID: 1, Segments: []types.SegmentInfo{l.newTail(0, 1)}})
}

// completeRotation adds a new tail after a crash has left the old tail sealed with the given
// contents.
func (l *list) completeRotation(s types.PersistentState, sealed contents) error {
	tail := &s.Segments[len(s.Segments)-1]
	tail.SealTime = time.Now()
	tail.MaxIndex = tail.BaseIndex + uint64(sealed.entries) - 1
	tail.IndexStart = uint64(sealed.index)
	s.Segments = append(s.Segments, l.newTail(s.NextSegmentID, tail.MaxIndex+1))
	s.NextSegmentID++
	return l.CommitState(s)
}

func (l *list) newTail(id, first uint64) types.SegmentInfo {
	return types.SegmentInfo{ID: id, BaseIndex: first, MinIndex: first, SizeLimit: uint32(l.Size), Codec: codec, CreateTime: time.Now()}
}

// raft-wal can also store Raft's term and vote, but leasehold does not use that feature.

func (l *list) GetStable([]byte) ([]byte, error) { return nil, errors.ErrUnsupported }
func (l *list) SetStable(_, _ []byte) error      { return errors.ErrUnsupported }
func (l *list) Close() error                     { return nil }

// check verifies all segments in the list. It returns the contents of the tail, and whether the
// last write to the tail was interrupted.
func (l *list) check(s types.PersistentState) (tail contents, interrupted bool, err error) {
	for i, info := range s.Segments {
		name := segment.FileName(info)
		m, err := l.image(info)
		if err != nil {
			return tail, false, l.fileError(name, err)
		}
		tail, err = m.scan()
		isTail := i == len(s.Segments)-1
		interrupted = isTail && errors.Is(err, errInterrupted)
		if err == nil && !isTail {
			err = checkSealed(info, tail)
		}
		if err != nil && !interrupted {
			return tail, false, l.fileError(name, err)
		}
	}
	return tail, interrupted, l.checkEnd(s, tail)
}

// checkEnd verifies that a log that was closed cleanly still has its last entry.
func (l *list) checkEnd(s types.PersistentState, tail contents) error {
	closed, err := l.Stable.GetUint64([]byte(endKey))
	if err != nil && err.Error() != notFound {
		return err
	}
	info := s.Segments[len(s.Segments)-1]
	if last := info.BaseIndex + uint64(tail.entries) - 1; last < closed {
		return l.fileError(segment.FileName(info), fmt.Errorf("the last entry is %d, but it was %d when the log was closed", last, closed))
	}
	return nil
}

// saveEnd stores the index of the last entry. The stored index is 0 while the log is open.
func (l *list) saveEnd(last uint64) error { return l.Stable.SetUint64([]byte(endKey), last) }

// fileError adds the name of a segment file to an error.
func (l *list) fileError(name string, err error) error {
	name = filepath.Join(filepath.Base(l.Dir), name)
	if errors.Is(err, fs.ErrNotExist) {
		return oserr.Damagef("%s is missing", name)
	}
	return oserr.Unusable(name, err)
}

// checkSealed verifies that the contents of a sealed segment match its record in the list.
func checkSealed(info types.SegmentInfo, c contents) error {
	if uint64(c.index) != info.IndexStart || uint64(c.entries) < info.MaxIndex-info.BaseIndex+1 {
		return fmt.Errorf("found %d entries and the index at byte %d, but expected entries up to %d and the index at byte %d", c.entries, c.index, info.MaxIndex, info.IndexStart)
	}
	return nil
}
