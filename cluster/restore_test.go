package cluster_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/fsm"
	"leasehold/lease"
	"leasehold/transport"
)

// restoreModel simulates a cluster that is repeatedly lost and restored from any of its backups. It
// applies commands directly to a lease table, and checks that tokens always increase.
type restoreModel struct {
	t       *testing.T
	r       *rand.Rand
	now     int64 // correct wall-clock time, in microseconds since 1970
	table   *lease.Table
	at      lease.Entry
	backups [][]byte

	highest uint64 // highest token ever granted, across all restores
	grants  int
}

func newRestoreModel(t *testing.T, seed uint64) *restoreModel {
	p := &restoreModel{t: t, r: rand.New(rand.NewPCG(seed, 1)), now: 1_797_000_000_000_000, table: new(lease.Table), at: lease.Entry{Term: 2}}
	p.apply(lease.Lead{Node: "n1", Address: "h:1", ClusterID: "c1"})
	return p
}

// apply applies a command and advances the clock by one microsecond. That is faster than any real
// cluster, and so is the worst case for a restore, which derives its first index from the clock.
func (p *restoreModel) apply(c lease.Command) {
	p.t.Helper()
	p.now++
	p.at.Index++
	p.at.At = p.now / 1000
	r := p.table.Apply(p.at, c)
	if r.Lease.State() != lease.Held || r.Lease.Grant.Token != p.at.Index {
		return
	}
	if p.at.Index <= p.highest {
		p.t.Fatalf("token %d was granted after token %d", p.at.Index, p.highest)
	}
	p.highest = p.at.Index
	p.grants++
}

func (p *restoreModel) applyRandom(commands int) {
	p.t.Helper()
	for range commands {
		name := fmt.Sprint("jobs/", p.r.IntN(4))
		held := p.table.Get(name)
		switch what := p.r.IntN(5); {
		case what == 0 && p.highest > 0:
			p.apply(lease.Write{Register: fmt.Sprint("r", p.r.IntN(3)), Value: fmt.Sprint(p.r.Int()), Token: p.highest})
		case what == 1 && held.State() == lease.Held:
			p.apply(lease.Release{Name: name, Holder: held.Grant.Holder, Token: held.Grant.Token})
		case what == 2 && held.State() == lease.Cooling:
			p.apply(lease.Reopen{Name: name, Token: held.Cooldown.Token})
		case what == 2 && held.State() == lease.Held:
			p.apply(lease.Revoke{Name: name, Token: held.Grant.Token, Reason: "r"})
		default:
			p.apply(lease.Acquire{
				Name: name, Holder: fmt.Sprint("h", p.r.IntN(3)), RequestID: fmt.Sprint(p.r.Int()), TTL: time.Second,
				Wait: time.Duration(p.r.IntN(2)) * time.Second, LockDelay: time.Duration(p.r.IntN(2)) * time.Second,
			})
		}
	}
}

func (p *restoreModel) backUp() {
	var file bytes.Buffer
	if err := fsm.WriteSnapshot(&file, p.table.Snapshot()); err != nil {
		p.t.Fatal(err)
	}
	p.backups = append(p.backups, file.Bytes())
}

// restore replaces the state with a randomly chosen backup.
func (p *restoreModel) restore() {
	p.t.Helper()
	backup := p.backups[p.r.IntN(len(p.backups))]
	state, err := cluster.ReadBackup(bytes.NewReader(backup))
	if err != nil {
		p.t.Fatal(err)
	}
	before := state.Snapshot()
	after, err := cluster.ContinueAfter(state.Applied(), time.UnixMicro(p.now), 0)
	if err != nil {
		p.t.Fatal(err)
	}
	p.at = cluster.StartAnew(state, cluster.Peer{ID: "n1", Address: "h:1"}, lease.Entry{Index: after, Term: before.Applied.Term + 1, At: p.now / 1000})
	p.now += int64(p.at.Index - after)
	p.table = state
	p.checkRestoredState(before)
}

// checkRestoredState checks that no lease has a holder or a waiter, that each grant in the backup
// has ended with the restore as its reason, that registers keep their values, and that fenced
// registers refuse all old tokens.
func (p *restoreModel) checkRestoredState(before *lease.Snapshot) {
	p.t.Helper()
	if p.table.Waiters() != 0 || p.table.ClusterID() != "c1" {
		p.t.Fatalf("the restored state has %d waiters and the cluster ID %q, want 0 and c1", p.table.Waiters(), p.table.ClusterID())
	}
	for l := range before.All() {
		if now := p.table.Get(l.Name); now.State() == lease.Held {
			p.t.Fatalf("%s is still held with token %d after the restore", l.Name, now.Grant.Token)
		}
		if last := p.table.LastEnded(l.Name); l.Grant != nil && (last.Token != l.Grant.Token || !strings.HasPrefix(last.Reason, "restored from the backup of ")) {
			p.t.Fatalf("%s: want token %d to be ended by the restore, but the last ended grant is %+v", l.Name, l.Grant.Token, last)
		}
	}
	for was := range before.AllRegisters() {
		if r := p.table.Register(was.Name); r.Value != was.Value || was.HighestToken != 0 && r.HighestToken <= p.highest {
			p.t.Fatalf("register %s has the value %q and the highest token %d; want %q and a token above %d", r.Name, r.Value, r.HighestToken, was.Value, p.highest)
		}
	}
}

// Every token is greater than all earlier tokens, however often a cluster is restored and whichever
// backup is used.
func TestRestore_TokensNeverComeAgain(t *testing.T) {
	seeds := uint64(20)
	if testing.Short() {
		seeds = 5
	}
	for seed := range seeds {
		p := newRestoreModel(t, seed)
		p.backUp()
		for range 20 {
			p.applyRandom(p.r.IntN(200))
			if p.r.IntN(2) == 0 {
				p.backUp()
				p.applyRandom(p.r.IntN(200))
			}
			p.restore()
		}
		if p.grants < 300 {
			t.Errorf("seed %d: only %d grants were made, want at least 300", seed, p.grants)
		}
	}
}

// The log of a restored cluster continues after the current time in microseconds. A backup from the
// future shows that a clock was wrong, and the operator must then supply an index above all tokens.
func TestContinueAfter(t *testing.T) {
	now := time.UnixMicro(1_797_000_000_000_000)
	clock := uint64(now.UnixMicro())
	for _, tt := range []struct {
		name  string
		last  lease.Entry
		above uint64
		want  uint64 // 0 if an error is expected
		err   string
	}{
		{"a cluster that was never restored", lease.Entry{Index: 4711, At: now.UnixMilli() - 1}, 0, clock, ""},
		{"a cluster that was restored before", lease.Entry{Index: clock - 1, At: now.UnixMilli()}, 0, clock, ""},
		{"the backup's time is in the future", lease.Entry{Index: 4711, At: now.UnixMilli() + 1}, 0, 0, "one of the clocks was wrong; pass --above"},
		{"the backup's index is in the future", lease.Entry{Index: clock + 1, At: now.UnixMilli()}, 0, 0, "one of the clocks was wrong; pass --above"},
		{"--above exceeds the backup's index", lease.Entry{Index: clock + 1, At: now.UnixMilli() + 1}, clock + 2, clock + 2, ""},
		{"--above is below the backup's index", lease.Entry{Index: clock + 1, At: now.UnixMilli()}, clock, 0, "the backup ends at index"},
		{"--above is below the clock", lease.Entry{Index: 4711, At: now.UnixMilli() + 1}, 5000, clock, ""},
		{"--above is too large for floating point", lease.Entry{Index: 4711, At: now.UnixMilli()}, 1 << 53, 0, "floating point"},
	} {
		got, err := cluster.ContinueAfter(tt.last, now, tt.above)
		if got != tt.want || (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s: got %d, %v; want %d, %q", tt.name, got, err, tt.want, tt.err)
		}
	}
}

// A restore revokes all grants without passing any lease to a waiter. The result is a valid
// snapshot, even if more grants end than the table can remember.
func TestRestore_ManyLeases_GrantsNothingToWaiters(t *testing.T) {
	p := newRestoreModel(t, 0)
	for i := range 2 * lease.EndedKept {
		for _, holder := range []string{"a", "b"} {
			p.apply(lease.Acquire{Name: fmt.Sprint("jobs/", i), Holder: holder, RequestID: "r", TTL: time.Second, Wait: time.Second})
		}
	}
	p.backUp()
	p.now += int64(time.Second / time.Microsecond)
	state, err := cluster.ReadBackup(bytes.NewReader(p.backups[0]))
	if err != nil {
		t.Fatal(err)
	}
	cluster.StartAnew(state, cluster.Peer{ID: "n1", Address: "h:1"}, lease.Entry{Index: uint64(p.now), Term: 3, At: p.now / 1000})
	if state.Len() != 0 || state.Waiters() != 0 || len(slices.Collect(state.Ended())) != lease.EndedKept {
		t.Errorf("the restored state has %d leases and %d waiters; want none, and %d remembered grants", state.Len(), state.Waiters(), lease.EndedKept)
	}
	var again bytes.Buffer
	if err := fsm.WriteSnapshot(&again, state.Snapshot()); err != nil {
		t.Fatal(err)
	}
	if _, err := cluster.ReadBackup(&again); err != nil {
		t.Errorf("the restored state is not a valid backup: %v", err)
	}
}

// backupOf saves the state of a node, and returns a function that reads it back.
func backupOf(t *testing.T, n *cluster.Node) func() *lease.Table {
	t.Helper()
	snapshot, err := n.Backup(ctx, cluster.Stale)
	if err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	if err := fsm.WriteSnapshot(&file, snapshot); err != nil {
		t.Fatal(err)
	}
	return func() *lease.Table {
		state, err := cluster.ReadBackup(bytes.NewReader(file.Bytes()))
		if err != nil {
			t.Fatal(err)
		}
		return state
	}
}

// Nodes from before a restore that are still running stop when they reach the restored cluster, even
// if they are a majority. Their entries never enter that cluster, although a new node has the
// address of an old node.
func TestRestore_OldNodesStayApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		folder := &cluster.Folder{Logger: hclog.NewNullLogger()}
		c := clustertest.New(t, 5, clustertest.Options{Configure: func(cfg *cluster.Config) {
			switch {
			case folder.Path == "":
			case cfg.ID == "n1":
				cfg.Disk = folder
			case cfg.ID == "n2":
				cfg.Founders, cfg.Join = nil, []string{clustertest.AddressOf("n1")}
			}
		}})
		held := mustAcquire(t, c.Leader(), acquire("a", "h", "1", time.Hour))
		c.Until("n1 has the grant", func() bool { return token(c.Node("n1"), "a") == held.Token })
		backup := backupOf(t, c.Node("n1"))
		c.Crash("n1")
		c.Crash("n2")
		old := []string{"n3", "n4", "n5"}
		mustAcquire(t, c.Leader(old...), acquire("b", "old", "1", time.Hour))

		path := filepath.Join(t.TempDir(), "n1")
		after, err := cluster.Restore(backup(), cluster.Restoration{Node: cluster.Peer{ID: "n1", Address: clustertest.AddressOf("n1")}, Path: path})
		if err != nil {
			t.Fatal(err)
		}
		folder.Path = path
		c.Wipe("n2")
		for _, id := range old { // While the restored node is the only member, it would stop if they reached it.
			c.Isolate(id)
		}
		n1, n2 := c.Start("n1"), c.Start("n2")
		c.Until("n2 has joined", func() bool { return suffrages(n1) == "n1 voter, n2 nonvoter" })
		time.Sleep(time.Second) // A non-voter counts as a member once it has responded to a probe.
		c.Heal()
		for _, id := range old {
			if err := awaitFailure(t, c.Node(id)); !asError(err, new(*cluster.ConflictError)) {
				t.Errorf("%s stops with %v, want a conflict", id, err)
			}
		}
		time.Sleep(10 * time.Second) // The old nodes are not closed yet, so their leader keeps sending.
		if g := mustAcquire(t, c.Leader("n1", "n2"), acquire("b", "new", "2", time.Hour)); g.Token <= after {
			t.Errorf("the restored cluster grants token %d, want more than %d", g.Token, after)
		}
		c.Until("n2 has the state of n1", func() bool {
			a, b := n1.Status(), n2.Status()
			return a.AppliedIndex == b.AppliedIndex && a.StateHash == b.StateHash
		})
		if got := suffrages(n1); got != "n1 voter, n2 nonvoter" || token(n2, "a") != 0 {
			t.Errorf("the members are %s, and the lease a has token %d; want only n1 and n2, and a free lease", got, token(n2, "a"))
		}
		for _, id := range old { // The final checks assume that all running nodes form one cluster.
			c.Close(id)
		}
	})
}

// The node that accepts a connection checks that its peer belongs to the same life of the cluster, that
// is, to the same restore (see membership/life.go).
func TestNode_RefusesAnotherLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.Options{})
		n1 := c.Leader()
		for incarnation, refused := range map[string]bool{c.Disk("n1").Identity().Incarnation: false, "another": true} {
			from := transport.Hello{
				ID: "n9", Address: "n9:8000", Incarnation: "x", ClusterID: n1.Status().ClusterID, Formed: true,
				Founders: map[string]string{"n1": incarnation, "n9": "x"}, Level: lease.MaxLevel,
			}
			node, err := transport.Open(transport.Config{
				Address: from.Address, Network: c.Net.Host(from.Address),
				Self: func() transport.Hello { return from }, Admit: func(string, transport.Hello) error { return nil },
			})
			if err != nil {
				t.Fatal(err)
			}
			probe, err := node.Probe(ctx, clustertest.AddressOf("n1"))
			if err == nil {
				probe.Close()
			}
			if (err != nil) != refused || refused && !strings.Contains(err.Error(), "restored from a backup") {
				t.Errorf("a probe from a node that knows n1 as incarnation %s returned %v; want a refusal: %v", incarnation, err, refused)
			}
			node.Close()
		}
	})
}

// A node from before a restore tells the members of the restored cluster that they have been removed.
// They must ignore that and keep running.
func TestNode_RemovedFromAnotherLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.Options{})
		n1 := transfer(t, c, "n1")
		c.Until("the cluster has an id", func() bool { return c.Disk("n1").Identity().ClusterID != "" })
		c.Crash("n3")
		old := transport.Hello{
			ID: "n3", Address: clustertest.AddressOf("n3"), Incarnation: "x", ClusterID: n1.Status().ClusterID, Formed: true,
			Founders: map[string]string{"n1": "a", "n2": "b", "n3": "x"},
		}
		var connections atomic.Int64
		node, err := transport.Open(transport.Config{
			Address: old.Address, Network: c.Net.Host(old.Address),
			Self: func() transport.Hello { return old },
			Admit: func(string, transport.Hello) error {
				connections.Add(1)
				return &transport.Removed{Index: 1000}
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		time.Sleep(3 * time.Second)
		if err := n1.Err(); err != nil || connections.Load() == 0 {
			t.Fatalf("after %d connections to the old node, the leader has the error %v; want at least one connection and no error", connections.Load(), err)
		}
		c.Crash("n2")
		time.Sleep(10 * time.Second)
		if err := n1.Err(); err != nil {
			t.Errorf("without a leader, n1 stopped with %v, want it to keep running", err)
		}
	})
}
