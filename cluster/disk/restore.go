package disk

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// Create initializes the data directory of a node that starts from a snapshot. The function write
// supplies the content of the snapshot. The directory must be unused; see [Folder.IsFresh].
//
// The identity is saved last. A node refuses to start on a directory that has data but no identity,
// so a crash leaves either a complete directory or one that cannot be used.
func (f *Folder) Create(id Identity, snapshot raft.SnapshotMeta, write func(io.Writer) error) error {
	if err := f.checkFresh(); err != nil {
		return fmt.Errorf("data directory %s: %w", f.Path, err)
	}
	s, err := f.Open()
	if err != nil {
		return err
	}
	if s.Identity.ID != "" { // another process has used the directory since the check
		return errors.Join(s.Wrap(errInUse), s.Close())
	}
	err = writeInitialState(s, snapshot, write)
	if err == nil {
		err = s.Save(id)
	}
	if err := errors.Join(err, s.Close()); err != nil {
		return fmt.Errorf("data directory %s is incomplete and must be removed: %w", f.Path, err)
	}
	return nil
}

func writeInitialState(s *Stores, snapshot raft.SnapshotMeta, write func(io.Writer) error) error {
	if err := s.Stable.SetUint64([]byte(termKey), snapshot.Term); err != nil {
		return err
	}
	_, transport := raft.NewInmemTransport("") // used only to encode addresses
	sink, err := s.Snapshots.Create(raft.SnapshotVersionMax, snapshot.Index, snapshot.Term, snapshot.Configuration, snapshot.ConfigurationIndex, transport)
	if err != nil {
		return err
	}
	if err := write(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}
