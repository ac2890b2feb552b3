package segments

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// Where the list of segments stands in the stable store, and the index of the last entry of a
// log that was closed: an older copy of the tail shows no sign that entries are missing.
const (
	listKey = "Segments"
	endKey  = "LogEndsAt"
)

// list is the list of segments, as raft-wal keeps it. The last one is the tail, and the only
// one that is not sealed:
//
//	tail is full ──▶ seal it ──▶ create the next file ──▶ save the list ──▶ next tail
//
// A process that ends before the list is saved leaves a sealed tail and perhaps a file too
// much. A file that is in the list and not there was deleted by somebody else.
type list struct {
	Config
	filledFrom uint64 // see storedList; set by Load

	mu     sync.Mutex // guards what follows
	tail   string     // its file
	failed error      // the latest change
}

var _ types.MetaStore = (*list)(nil)

// storedList is the list in the stable store, as JSON.
type storedList struct {
	types.PersistentState
	// FilledFrom is the id of the first segment that was made with [filler]. Those before it were
	// made with zeros, as were all in a list without this field.
	FilledFrom uint64
}

// notFound is the text by which Raft, too, recognises that a stable store has no such key.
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
			return types.PersistentState{}, errors.New("the list of segments is damaged")
		}
		l.note(s.PersistentState, nil)
	}
	l.filledFrom = min(s.FilledFrom, s.NextSegmentID)
	return s.PersistentState, nil
}

// CommitState implements types.MetaStore.
func (l *list) CommitState(s types.PersistentState) error {
	err := l.save(s)
	l.note(s, err)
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

// create makes the file of a new tail, before the list names it.
func (l *list) create(tail types.SegmentInfo) error {
	name := segment.FileName(tail)
	if name == l.tailFile() {
		return nil // only its beginning has changed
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

// removeUnused removes a file that a change has left which was interrupted. No entry has been
// written to it, for it was in no list.
func (l *list) removeUnused(name string) error {
	data, err := l.read(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && count(data, filler)+count(data, 0) < len(data) {
		err = errors.New("it has entries, but the list of segments does not have it")
	}
	if err != nil {
		return l.fileError(name, err)
	}
	return l.Files.Delete(l.Dir, name)
}

func (l *list) note(s types.PersistentState, err error) {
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

// failure is why the latest change failed, nil if it did not.
func (l *list) failure() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.failed
}

// begin saves the list of an empty log.
func (l *list) begin() error {
	return l.CommitState(types.PersistentState{NextSegmentID: 1, Segments: []types.SegmentInfo{l.newTail(0, 1)}})
}

// next completes the change to the next tail after the last one was sealed with such contents.
func (l *list) next(s types.PersistentState, sealed contents) error {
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

// Raft-wal keeps Raft's term and vote as well, if it is let.

func (l *list) GetStable([]byte) ([]byte, error) { return nil, errors.ErrUnsupported }
func (l *list) SetStable(_, _ []byte) error      { return errors.ErrUnsupported }
func (l *list) Close() error                     { return nil }

// check reads all segments in the list. It returns what the tail holds, and whether a crash has
// cut off its last write.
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
			err = isSealed(info, tail)
		}
		if err != nil && !interrupted {
			return tail, false, l.fileError(name, err)
		}
	}
	return tail, interrupted, l.checkEnd(s, tail)
}

// checkEnd makes sure that the log still has its last entry, if it was closed in order.
func (l *list) checkEnd(s types.PersistentState, tail contents) error {
	closed, err := l.Stable.GetUint64([]byte(endKey))
	if err != nil && err.Error() != notFound {
		return err
	}
	info := s.Segments[len(s.Segments)-1]
	if last := info.BaseIndex + uint64(tail.entries) - 1; last < closed {
		return l.fileError(segment.FileName(info), fmt.Errorf("it ends with entry %d, and ended with %d when it was closed", last, closed))
	}
	return nil
}

// endsAt notes the index of the last entry, 0 while the log is open.
func (l *list) endsAt(last uint64) error { return l.Stable.SetUint64([]byte(endKey), last) }

// fileError says in which file something is wrong.
func (l *list) fileError(name string, err error) error {
	name = filepath.Join(filepath.Base(l.Dir), name)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s is missing", name)
	}
	return fmt.Errorf("%s is damaged or cannot be read: %w", name, err)
}

// isSealed makes sure that a segment has what the list says.
func isSealed(info types.SegmentInfo, c contents) error {
	if uint64(c.index) != info.IndexStart || uint64(c.entries) < info.MaxIndex-info.BaseIndex+1 {
		return fmt.Errorf("it holds %d entries, and its index at byte %d; entries up to %d belong here, and the index at byte %d", c.entries, c.index, info.MaxIndex, info.IndexStart)
	}
	return nil
}
