package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/cluster"
	"leasehold/fsm"
	"leasehold/internal/plain"
	"leasehold/lease"
)

func (p *program) snapshotCommand() *urfave.Command {
	return &urfave.Command{
		Name:        "snapshot",
		Usage:       "back up a cluster, or restore a backup",
		UsageText:   "leasehold snapshot save|inspect|restore …",
		Subcommands: []*urfave.Command{p.snapshotSaveCommand(), p.snapshotInspectCommand(), p.snapshotRestoreCommand()},
		Action:      p.noSubcommand,
	}
}

// backup is what save and inspect print.
type backup struct {
	ClusterID string `json:"cluster_id"`
	Index     uint64 `json:"index"`
	Term      uint64 `json:"term"`
	At        string `json:"at"`
	Leases    int    `json:"leases"`
	Waiters   int    `json:"waiters"`
	Registers int    `json:"registers"`
	// LongestTTLMillis is the longest time for which a holder that cannot reach any server may
	// still believe that it holds one of these leases.
	LongestTTLMillis int64  `json:"longest_ttl_ms"`
	StateHash        string `json:"state_hash"`
}

func backupOf(t *lease.Table) backup {
	longest := time.Duration(0)
	for l := range t.Ascend("") {
		if l.Grant != nil {
			longest = max(longest, l.Grant.TTL)
		}
	}
	for w := range t.AllWaiters() { // a waiter may have been granted the lease after the backup
		longest = max(longest, w.TTL)
	}
	e := t.Applied()
	return backup{
		ClusterID: t.ClusterID(), Index: e.Index, Term: e.Term, At: time.UnixMilli(e.At).UTC().Format(time.RFC3339Nano),
		Leases: t.Len(), Waiters: t.Waiters(), Registers: t.Registers(),
		LongestTTLMillis: longest.Milliseconds(), StateHash: fmt.Sprintf("%016x", t.Hash()),
	}
}

func (p *program) printBackup(state *lease.Table, asJSON bool) error {
	b := backupOf(state)
	if asJSON {
		return p.printJSON(b)
	}
	t := newTable(p.stdout)
	t.row("cluster_id", b.ClusterID)
	t.row("index", number(b.Index))
	t.row("term", number(b.Term))
	t.row("at", b.At)
	t.row("leases", number(b.Leases))
	t.row("waiters", number(b.Waiters))
	t.row("registers", number(b.Registers))
	t.field("longest_ttl", millis(b.LongestTTLMillis).String())
	t.row("state_hash", b.StateHash)
	return t.flush()
}

// standardStream, as the name of a backup, means standard output or standard input.
const standardStream = "-"

// oneFile returns the only argument of a command, which names a backup.
func oneFile(c *urfave.Context) (string, error) {
	if c.NArg() != 1 || c.Args().First() == "" {
		return "", usagef(c, "expected one FILE, got %d", c.NArg())
	}
	return c.Args().First(), nil
}

type snapshotSaveFlags struct {
	*access
	stale bool
	data  string
}

func (p *program) snapshotSaveCommand() *urfave.Command {
	f := &snapshotSaveFlags{access: newAccess()}
	return &urfave.Command{
		Name:      "save",
		Usage:     "write a backup to a file",
		UsageText: "leasehold snapshot save [--stale | --data DIR] FILE",
		Description: `Downloads the state from the leader. FILE is created, or replaced, only after the backup has
been read back and checked. If a majority of the nodes is permanently lost, use --data to
read the state from the data directory of a stopped node.

If FILE is "-", the checked backup is written to standard output, and the summary to
standard error.`,
		Flags: append([]urfave.Flag{
			&urfave.BoolFlag{Name: "stale", Destination: &f.stale, Usage: "download from any node, even without a leader; the backup may be out of date"},
			&urfave.StringFlag{Name: "data", Destination: &f.data, Usage: "read the data directory `DIR` of a stopped node instead of contacting a server"},
		}, f.flags()...),
		Action: func(c *urfave.Context) error { return p.snapshotSave(c, f) },
	}
}

func (p *program) snapshotSave(c *urfave.Context, f *snapshotSaveFlags) error {
	path, err := oneFile(c)
	if err != nil {
		return err
	}
	write := func(out io.Writer) error { return p.download(c, f, out) }
	if c.IsSet("data") {
		if f.stale || c.IsSet("server") {
			return usagef(c, "--data cannot be combined with --server or --stale, because it contacts no server")
		}
		state, err := stateOnDisk(f)
		if err != nil {
			return err
		}
		write = func(out io.Writer) error { return fsm.WriteSnapshot(out, state) }
	}
	if path == standardStream {
		return p.saveToStdout(write, f.json)
	}
	state, err := cluster.SaveBackup(path, write)
	if err != nil {
		return fmt.Errorf("%s was not written: %w", path, err)
	}
	return p.printBackup(state, f.json)
}

// stateOnDisk returns the state in --data, provided that it belongs to the cluster in --cluster-id.
func stateOnDisk(f *snapshotSaveFlags) (*lease.Snapshot, error) {
	state, err := cluster.BackupOf(f.data)
	if err != nil {
		return nil, err
	}
	// A state without a cluster ID is refused later, as an empty backup.
	if f.clusterID != "" && state.ClusterID != "" && state.ClusterID != f.clusterID {
		return nil, fmt.Errorf("no backup was written: --data %s belongs to cluster %s, but --cluster-id is %q; check both flags", f.data, state.ClusterID, f.clusterID)
	}
	return state, nil
}

// saveToStdout writes nothing until the whole backup has been checked, because a pipe cannot take
// back a partial one.
func (p *program) saveToStdout(write func(io.Writer) error, asJSON bool) error {
	var data bytes.Buffer
	if err := write(&data); err != nil {
		return err
	}
	state, err := cluster.ReadBackup(bytes.NewReader(data.Bytes()))
	if err != nil {
		return fmt.Errorf("the backup was not written: %w", err)
	}
	if _, err := data.WriteTo(p.dataOutput()); err != nil {
		return err
	}
	summary := &program{stdout: p.stderr}
	return summary.printBackup(state, asJSON)
}

// download writes a snapshot of the cluster's state to out.
func (p *program) download(c *urfave.Context, f *snapshotSaveFlags, out io.Writer) error {
	cl, err := p.client(c, f.access)
	if err != nil {
		return err
	}
	defer cl.Close()
	consistency := client.Linearizable
	if f.stale {
		consistency = client.Stale
	}
	state, err := cl.Snapshot(c.Context, consistency)
	if err != nil {
		return err
	}
	defer state.Close()
	_, err = io.Copy(out, state)
	return err
}

func (p *program) snapshotInspectCommand() *urfave.Command {
	var asJSON bool
	return &urfave.Command{
		Name:        "inspect",
		Usage:       "check a backup and summarize its contents",
		UsageText:   "leasehold snapshot inspect FILE",
		Description: `If FILE is "-", the backup is read from standard input.`,
		Flags:       []urfave.Flag{&urfave.BoolFlag{Name: "json", Destination: &asJSON, Usage: "print one JSON object"}},
		Action: func(c *urfave.Context) error {
			path, err := oneFile(c)
			if err != nil {
				return err
			}
			state, err := p.readBackup(c.Context, path)
			if err != nil {
				return err
			}
			return p.printBackup(state, asJSON)
		},
	}
}

func (p *program) readBackup(ctx context.Context, path string) (*lease.Table, error) {
	return interruptible(ctx, func() (*lease.Table, error) {
		in, name := p.stdin, "standard input"
		if path != standardStream {
			file, err := os.Open(path)
			if err != nil {
				return nil, err
			}
			defer file.Close()
			in, name = file, path
		}
		state, err := cluster.ReadBackup(in)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		return state, nil
	})
}

func (p *program) snapshotRestoreCommand() *urfave.Command {
	to := &cluster.Restoration{}
	return &urfave.Command{
		Name:      "restore",
		Usage:     "create the data directory of a one-node cluster from a backup",
		UsageText: "leasehold snapshot restore --id ID --address HOST:PORT --data DIR [--above TOKEN] [--trial] FILE",
		Description: `All leases are revoked, and registers keep their values. New fencing tokens start above the
current time in microseconds. They are therefore higher than all tokens of the old cluster,
provided that this machine's clock is correct.

Stop all nodes of the old cluster first. If a resource does not check tokens, wait for the
longest TTL plus the longest lock delay. Then start the restored node, start the other nodes
with --join and empty data directories, and restart every gateway.

To test a backup, add --trial. The real cluster can then keep running.

If FILE is "-", the backup is read from standard input.`,
		Flags: []urfave.Flag{
			&urfave.StringFlag{Name: "id", Destination: &to.Node.ID, Usage: "the `ID` of the restored node"},
			&urfave.StringFlag{Name: "address", Destination: &to.Node.Address, Usage: "the `HOST:PORT` at which clients and other nodes reach the restored node"},
			&urfave.StringFlag{Name: "data", Destination: &to.Path, Usage: "the new data directory `DIR`, which must be empty or not exist"},
			&urfave.GenericFlag{Name: "above", Value: (*token)(&to.Above), Usage: "start new tokens above `TOKEN`, which must be higher than every token that your resources have seen; needed if the clock of this machine or of the old cluster was wrong"},
			&urfave.BoolFlag{Name: "trial", Usage: "create an unrelated cluster with a new cluster ID, instead of continuing the cluster of the backup"},
		},
		Action: func(c *urfave.Context) error { return p.snapshotRestore(c, to) },
	}
}

func (p *program) snapshotRestore(c *urfave.Context, to *cluster.Restoration) error {
	path, err := oneFile(c)
	if err := cmp.Or(err, required(c, "id"), required(c, "address"), required(c, "data")); err != nil {
		return err
	}
	backup, err := p.readBackup(c.Context, path)
	if err != nil {
		return err
	}
	if c.Bool("trial") {
		state := backup.Snapshot()
		state.ClusterID, state.Hash = "", 0 // cluster.Restore then chooses a new ID.
		if backup, err = lease.Restore(state.Header, state.Parts()); err != nil {
			return err
		}
	}
	begin, err := cluster.Restore(backup, *to)
	if _, wrong := errors.AsType[*cluster.RestorationError](err); wrong {
		return asUsageError(c, err)
	}
	if err != nil {
		return err
	}
	_, err = plain.Fprintf(p.stdout, "%s is now the data directory of %s, a one-node cluster. Its tokens start after %d.\n"+
		"Restore on this node only. Start the other nodes with --join and empty data directories.\n", to.Path, to.Node.ID, begin)
	if err == nil && c.Bool("trial") {
		_, err = plain.Fprintf(p.stdout, "This is a trial with the new cluster ID %s. Do not use its tokens for real resources.\n", backup.ClusterID())
	}
	return err
}
