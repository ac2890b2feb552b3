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
	"leasehold/cluster/internal/membership"
	"leasehold/cluster/internal/replica"
	"leasehold/fsm"
	"leasehold/lease"
)

// A backup is a snapshot of the state machine. Node.Backup takes one from a running node, and
// BackupOf takes one from the data directory of a stopped node. Restore creates a new cluster from
// a backup.

// Backup returns a snapshot of the cluster's state.
func (n *Node) Backup(ctx context.Context, c Consistency) (*lease.Snapshot, error) {
	if _, err := n.read(ctx, c, func(*lease.Table, *leadership) {}); err != nil {
		return nil, err
	}
	return n.machine.State(), nil
}

// BackupOf returns the state with which a stopped node would start. It does not change the node's
// data directory.
func BackupOf(path string) (*lease.Snapshot, error) {
	var failure error
	machine := fsm.New(fsm.Config{Fail: func(err error) { failure = err }})
	dir := &disk.Folder{Path: path, Logger: hclog.NewNullLogger()}
	err := dir.Replay(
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
		err = errors.New("the backup is empty: its node was not a member of a cluster yet")
	}
	return state, err
}

// SaveBackup calls write to fill a temporary file, reads the file back, and returns its state. The
// file is renamed to path only if it is a valid backup. If path exists, the new file keeps its
// owner and permissions where possible. If path is a symbolic link, the link's target is replaced.
func SaveBackup(path string, write func(io.Writer) error) (*lease.Table, error) {
	old, err := os.Stat(path)
	if err == nil && !old.Mode().IsRegular() {
		return nil, fmt.Errorf("%s exists and is not a regular file", path)
	}
	if to, err := filepath.EvalSymlinks(path); err == nil {
		path = to
	}
	var state *lease.Table
	err = disk.ReplaceFile(path, func(file *os.File) error {
		if err := write(file); err != nil {
			return err
		}
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return err
		}
		var err error
		state, err = ReadBackup(file)
		return err
	})
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		err = fmt.Errorf("cannot write the file: %w", path.Err)
	}
	return state, err
}

// # Tokens after a restore
//
// No token may be granted twice. A token is a log index, and a backup does not show how many
// entries the cluster wrote after the backup was taken. So the log of a restored cluster continues
// after an index that no cluster can have reached: the number of microseconds since 1970.
//
//	           log indexes
//	backup ──▶ 4711 … 9000         the original cluster; these entries are lost
//	   ├─────▶ 1766102400000001 …  first restore; this cluster is lost too
//	   └─────▶ 1766106000000001 …  second restore from the same backup
//
// To reach that index, a cluster would have to write a million entries per second, either since
// 1970 or since its last restore. Even the entries of the restore itself are not created that fast.
//
// This method needs only a correct clock. A backup with a time in the future shows that a clock was
// wrong, and then the operator must supply the index.

// maxRestored is the highest index at which a restored log may continue. It keeps tokens below 2⁵³,
// because many programs parse JSON numbers as floating point, which cannot represent all larger
// integers.
const maxRestored = 9e15

// Restoration describes the cluster that [Restore] creates.
type Restoration struct {
	// Node is the only member of the new cluster. Other nodes can join it later.
	Node Peer
	// Path is the node's data directory, which must not be in use.
	Path string
	// Above, if it is not 0, must be at least the highest token that the cluster ever granted. It
	// is required if a clock was wrong.
	Above uint64
}

// RestorationError reports an invalid field in a [Restoration].
type RestorationError struct{ reason error }

func (e *RestorationError) Error() string { return e.reason.Error() }

// Restore creates the data directory of a new single-node cluster from the state of a backup. It
// modifies state so that no lease is held. All future tokens are greater than the number that it
// returns. If it fails, either nothing was written, or the error says what to delete.
//
// If state has no cluster ID, the result is a trial: an unrelated cluster with a new ID.
func Restore(state *lease.Table, to Restoration) (uint64, error) {
	if err := cmp.Or(membership.CheckID(to.Node.ID), membership.CheckAddress("the address of node "+to.Node.ID, to.Node.Address)); err != nil {
		return 0, &RestorationError{err}
	}
	now := time.Now()
	after, err := continueAfter(state.Applied(), now, to.Above)
	if err != nil {
		return 0, err
	}
	incarnation, isTrial := membership.RestoredID(after), state.ClusterID() == ""
	e := endAllGrants(state, to.Node, lease.Entry{Index: after, Term: state.Applied().Term + 1, At: now.UnixMilli()})
	if isTrial {
		incarnation = state.ClusterID() // Other nodes recognize a trial by this (membership/stranger.go).
	}

	dir := &disk.Folder{Path: to.Path, Logger: hclog.NewNullLogger()}
	id := Identity{
		ID: to.Node.ID, Address: to.Node.Address, Incarnation: incarnation, ClusterID: state.ClusterID(), Formed: true,
		Founders: map[string]string{to.Node.ID: incarnation}, FoundersAt: map[string]string{to.Node.ID: to.Node.Address},
	}
	if state.Level() > 1 {
		id.Level = state.Level()
	}
	return e.Index, dir.Create(id, raft.SnapshotMeta{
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
		return 0, fmt.Errorf("the backup was taken at %s and ends at index %d, but this machine's time is %s, so one of the clocks was wrong; pass --above with a number higher than every token that your resources have seen",
			formatMillis(last.At), last.Index, formatMillis(now.UnixMilli()))
	case above != 0 && above < last.Index:
		return 0, &RestorationError{fmt.Errorf("--above %d is too low: the backup ends at index %d", above, last.Index)}
	case above > maxRestored:
		return 0, &RestorationError{fmt.Errorf("--above %d is too high for programs that parse numbers as floating point; the maximum is %d", above, uint64(maxRestored))}
	case after > maxRestored:
		return 0, fmt.Errorf("tokens would continue after %d, but a token above %d is too high for programs that parse numbers as floating point", after, uint64(maxRestored))
	}
	return after, nil
}

// endAllGrants prepares a restored state by applying new entries after the entry e, and returns the
// last new entry. The entries remove all waiters, revoke all grants, make the fenced registers
// refuse all earlier tokens, and record node as the leader.
func endAllGrants(state *lease.Table, node Peer, e lease.Entry) lease.Entry {
	before := state.Snapshot()
	why := "restored from the backup of " + time.UnixMilli(before.Applied.At).UTC().Format("2006-01-02 15:04")
	first := e.Index + 1
	apply := func(c lease.Command) {
		e.Index++
		state.Apply(e, c)
	}
	for w := range before.AllWaiters() { // Remove the waiters first, or they would be granted the revoked leases.
		apply(lease.Abandon{Name: w.Name, Holder: w.Holder, RequestID: w.RequestID, Place: w.Place, Reason: lease.Reason(why)})
	}
	for l := range before.All() {
		if l.Grant != nil {
			apply(lease.Revoke{Name: l.Name, Token: l.Grant.Token, Reason: why})
		}
	}
	for r := range before.AllRegisters() {
		if state.IsFenced(r.Name) { // A token would make any other register refuse its writers, which send none.
			apply(lease.Write{Register: r.Name, Value: r.Value, Token: first})
		}
	}
	apply(lease.Lead{Node: node.ID, Address: node.Address, ClusterID: cmp.Or(before.ClusterID, replica.RandomID())})
	return e
}

// formatMillis formats the time of a log entry precisely enough to compare clocks.
func formatMillis(millis int64) string { return time.UnixMilli(millis).UTC().Format(time.RFC3339Nano) }
