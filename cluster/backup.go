package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/cluster/disk"
	"leasehold/fsm"
	"leasehold/lease"
)

// A backup is a snapshot of the state machine. It is taken of a running node (Backup) or from
// the folder of a stopped one (BackupOf), and Restore makes a cluster of it.

// Backup returns the state of the cluster, for a backup.
func (n *Node) Backup(ctx context.Context, c Consistency) (*lease.Snapshot, error) {
	if _, err := n.read(ctx, c, func(*lease.Table, *leadership) {}); err != nil {
		return nil, err
	}
	return n.machine.State(), nil
}

// BackupOf returns the state that a stopped node would start with, and changes nothing in
// its folder.
func BackupOf(path string) (*lease.Snapshot, error) {
	var failure error
	machine := fsm.New(fsm.Config{Fail: func(err error) { failure = err }})
	folder := &disk.Folder{Path: path, Logger: hclog.NewNullLogger()}
	err := folder.Replay(
		func(state io.Reader) error { return machine.Restore(io.NopCloser(state)) },
		func(l *raft.Log) error {
			if l.Type == raft.LogCommand {
				machine.Apply(l)
			}
			return failure
		})
	return machine.State(), err
}

// ReadBackup reads a backup and checks that it is complete.
func ReadBackup(in io.Reader) (*lease.Table, error) {
	state, err := fsm.ReadSnapshot(in)
	if err == nil && state.ClusterID() == "" {
		err = errors.New("it has nothing in it: its node had not taken part in a cluster yet")
	}
	return state, err
}

// SaveBackup writes a backup to a file by write, reads it back and returns its state. The file
// gets its name only if it is a valid backup. One that is there is replaced where a link leads to
// it, and by one that the same users may read.
func SaveBackup(path string, write func(io.Writer) error) (*lease.Table, error) {
	old, err := os.Stat(path)
	exists := err == nil
	if exists && !old.Mode().IsRegular() {
		return nil, fmt.Errorf("%s exists, and is not a file", path)
	}
	if to, err := filepath.EvalSymlinks(path); err == nil {
		path = to
	}
	var state *lease.Table
	err = disk.ReplaceFile(path, func(file *os.File) error {
		if err := write(file); err != nil {
			return err
		}
		if exists {
			if err := keepAccess(file, old); err != nil {
				return err
			}
		}
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return err
		}
		var err error
		state, err = ReadBackup(file)
		return err
	})
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		err = fmt.Errorf("it cannot be written: %w", path.Err)
	}
	return state, err
}

// # Tokens after a restore
//
// No token may be granted twice. A token is the index of an entry, and nobody knows how many
// entries the cluster wrote after its backup. So the log of a restored cluster continues after
// an index that no cluster has reached, the number of microseconds since 1970:
//
//	backup ──▶ 4711 … 9000         lost, since they came after the backup
//	   ├─────▶ 1766102400000001 …  restored; lost again
//	   └─────▶ 1766106000000001 …  restored once more
//
// To reach it by writing, a cluster would need a million entries a second since 1970, or since
// it was restored last. (A restore makes entries too, but needs more than a microsecond for
// each.) Only the clock has to be right. A backup from the future shows that one was wrong;
// then the operator has to give the index.

// maxRestored bounds that index. Tokens stay below 2⁵³, since many programs read the numbers of
// JSON as floating point, which has no greater integers without gaps.
const maxRestored = 9e15

// Restoration says how a backup becomes a cluster again.
type Restoration struct {
	// Node is the only member. Others join it.
	Node Peer
	// Path of its data folder, which must not be in use.
	Path string
	// Above, if it is not 0, is no less than any token that the cluster has granted. It is
	// needed if a clock was wrong.
	Above uint64
}

// RestorationError says what in a [Restoration] cannot be.
type RestorationError struct{ reason error }

func (e *RestorationError) Error() string { return e.reason.Error() }

// Restore makes the data folder of a new cluster with one node, which continues with the state
// of a backup. It changes that state: no lease is held any more. All new tokens will be greater
// than the one that it returns. If it fails, nothing is written, or the error says what to remove.
func Restore(state *lease.Table, to Restoration) (uint64, error) {
	if err := cmp.Or(checkID(to.Node.ID), checkAddress("the address of node "+to.Node.ID, to.Node.Address)); err != nil {
		return 0, &RestorationError{err}
	}
	now := time.Now()
	after, err := continueAfter(state.Applied(), now, to.Above)
	if err != nil {
		return 0, err
	}
	e := startAnew(state, to.Node, lease.Entry{Index: after, Term: state.Applied().Term + 1, At: now.UnixMilli()})

	incarnation := randomID()
	folder := &disk.Folder{Path: to.Path, Logger: hclog.NewNullLogger()}
	return e.Index, folder.Create(Identity{
		ID: to.Node.ID, Address: to.Node.Address, Incarnation: incarnation, ClusterID: state.ClusterID(), Formed: true,
		Founders: map[string]string{to.Node.ID: incarnation}, FoundersAt: map[string]string{to.Node.ID: to.Node.Address},
	}, raft.SnapshotMeta{
		Index: e.Index, Term: e.Term, ConfigurationIndex: e.Index,
		Configuration: raft.Configuration{Servers: []raft.Server{{
			Suffrage: raft.Voter, ID: raft.ServerID(to.Node.ID), Address: raft.ServerAddress(to.Node.Address),
		}}},
	}, func(out io.Writer) error { return fsm.WriteSnapshot(out, state.Snapshot()) })
}

// continueAfter returns the index after which the log of a restored cluster continues. last is
// the latest entry in the backup.
func continueAfter(last lease.Entry, now time.Time, above uint64) (uint64, error) {
	clock := uint64(max(now.UnixMicro(), 0))
	after := max(clock, above)
	switch {
	case above == 0 && (last.At > now.UnixMilli() || last.Index > clock):
		return 0, fmt.Errorf("the backup is of %s, up to index %d, and here it is %s: one of the clocks was wrong; give --above with a number beyond every token that your resources have seen",
			exact(last.At), last.Index, exact(now.UnixMilli()))
	case above != 0 && above < last.Index:
		return 0, &RestorationError{fmt.Errorf("--above %d is not beyond every token: the backup goes up to index %d", above, last.Index)}
	case above > maxRestored:
		return 0, &RestorationError{fmt.Errorf("--above %d is too much for programs that read numbers as floating point; it is at most %d", above, uint64(maxRestored))}
	case after > maxRestored:
		return 0, fmt.Errorf("tokens would go on after %d; more than %d is too much for programs that read numbers as floating point", after, uint64(maxRestored))
	}
	return after, nil
}

// startAnew applies entries to a state, after the entry e, that end all grants and waits, make
// the registers refuse all earlier tokens, and make node the leader. It returns the last entry.
func startAnew(state *lease.Table, node Peer, e lease.Entry) lease.Entry {
	before := state.Snapshot()
	why := "restored from the backup of " + time.UnixMilli(before.Applied.At).UTC().Format("2006-01-02 15:04")
	first := e.Index + 1
	apply := func(c lease.Command) {
		e.Index++
		state.Apply(e, c)
	}
	for w := range before.AllWaiters() { // first, or they would be granted the leases
		apply(lease.Abandon{Name: w.Name, Holder: w.Holder, RequestID: w.RequestID, Place: w.Place, Reason: lease.Reason(why)})
	}
	for l := range before.All() {
		if l.Grant != nil {
			apply(lease.Revoke{Name: l.Name, Token: l.Grant.Token, Reason: why})
		}
	}
	for r := range before.AllRegisters() {
		apply(lease.Write{Register: r.Name, Value: r.Value, Token: first})
	}
	apply(lease.Lead{Node: node.ID, Address: node.Address, ClusterID: before.ClusterID})
	return e
}

// exact is a time of the log, for people who compare clocks.
func exact(millis int64) string { return time.UnixMilli(millis).UTC().Format(time.RFC3339Nano) }
