package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// grants acquires n grants with ten concurrent clients, and returns their tokens in ascending
// order.
func (x *trio) grants(n int) (tokens []uint64) {
	x.t.Helper()
	var mu sync.Mutex // guards tokens
	var clients sync.WaitGroup
	for i := range 10 {
		clients.Go(func() {
			name, holder := fmt.Sprint("jobs/", i), fmt.Sprint("h", i)
			for range n / 10 {
				g, err := x.API.Acquire(x.t.Context(), wire.AcquireRequest{Name: name, Holder: holder, TTLMillis: 60_000, Reclaim: true})
				if err != nil {
					x.t.Errorf("acquire %s: %v", name, err)
					return
				}
				mu.Lock()
				tokens = append(tokens, g.Token)
				mu.Unlock()
			}
		})
	}
	clients.Wait()
	slices.Sort(tokens)
	if len(slices.Compact(slices.Clone(tokens))) != n {
		x.t.Fatalf("%d grants, want %d, all with different tokens", len(tokens), n)
	}
	return tokens
}

// agree waits until all three nodes are voters and have the same applied index. It fails the test
// unless their state hashes are then equal.
func (x *trio) agree() {
	x.t.Helper()
	deadline := time.After(testTimeout)
	again := time.NewTicker(20 * time.Millisecond)
	defer again.Stop()
	for {
		voters, indexes, hashes := x.view()
		if voters == 3 && len(indexes) == 1 {
			if len(hashes) != 1 {
				x.t.Errorf("at index %v the states differ: %v", indexes, hashes)
			}
			return
		}
		select {
		case <-again.C:
		case <-deadline:
			x.t.Fatalf("the nodes did not converge: %d voters and the applied indexes %v, want 3 voters at one index", voters, indexes)
		}
	}
}

// view returns the number of voters, and the sets of the nodes' applied indexes and state hashes. A
// node that does not respond counts as index 0.
func (x *trio) view() (voters int, indexes map[uint64]bool, hashes map[string]bool) {
	indexes, hashes = make(map[uint64]bool), make(map[string]bool)
	members, _ := x.API.Cluster(x.t.Context()) // read first, so that the indexes below are at least as recent
	for _, m := range members.Members {
		if m.Suffrage == "voter" {
			voters++
		}
	}
	for _, address := range x.Members.Addresses() {
		s, _ := x.API.Status(x.t.Context(), address)
		indexes[s.AppliedIndex], hashes[s.StateHash] = true, true
	}
	return voters, indexes, hashes
}

// A cluster is backed up under load, grants more leases, and then loses all its disks. The backup
// is restored on one node, and two empty nodes join it. New tokens must be higher than all earlier
// tokens, even after the restored node crashes.
func TestSnapshot_AllDisksLost_TokensKeepRising(t *testing.T) {
	t.Parallel()
	x := newTrio(t)
	x.start()
	before := x.grants(100)
	file := filepath.Join(t.TempDir(), "backup")
	var work sync.WaitGroup
	work.Go(func() { before = append(before, x.grants(300)...) })
	b := save(t, x.all, file)
	work.Wait()
	more := 1000
	if testing.Short() {
		more = 100
	}
	before = append(before, x.grants(more)...)
	highest := slices.Max(before)
	for _, n := range x.Nodes {
		n.Kill()
		x.must(os.RemoveAll(n.Data))
	}

	first := x.Nodes[0]
	restore(t, file, first.Data, first.Address)
	for _, n := range x.Nodes {
		n.Args = n.Args[:slices.Index(n.Args, "--cluster")]
		if n != first {
			n.Args = append(n.Args, "--join", first.Address)
		}
		x.must(n.Start())
	}
	after := x.grants(100)
	x.agree()
	if after[0] <= highest || b.Index >= highest {
		t.Errorf("the first token after the restore is %d, the highest earlier token is %d, and the backup has index %d; want these three in descending order", after[0], highest, b.Index)
	}

	first.Kill()
	again := x.grants(100)
	x.must(first.Start())
	x.agree()
	if again[0] <= after[len(after)-1] {
		t.Errorf("the first token after the crash is %d, want more than %d", again[0], after[len(after)-1])
	}
	_, err := x.API.Renew(t.Context(), wire.RenewRequest{Name: "jobs/0", Holder: "h0", Token: highest})
	if !errors.Is(err, client.ErrLost) {
		t.Errorf("renewing a grant from before the restore returned %v, want ErrLost", err)
	}
}

func TestSnapshot_DashIsAStandardStream(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	held := s.acquire(t, "jobs/a")
	p := launchCommand(t, asLeasehold(s.address), "sh", "-c", `"$0" snapshot save - | "$0" snapshot inspect -`, os.Args[0])
	if line, code := p.line(t), p.code(t); code != exitDone || !strings.Contains(line, held.ClusterID) || !strings.Contains(p.stderr.String(), held.ClusterID) {
		t.Errorf("got exit code %d and the first line %q, want 0 and the cluster ID %s", code, line, held.ClusterID)
	}
}

func TestSnapshot_ReplacedFileKeepsItsOwner(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "backup")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chmod(file, 0o640)); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(file, 1234, 4321); err != nil {
		t.Skipf("NOT TESTED: only root can change the owner of a file: %v", err)
	}
	save(t, startSingleNode(t).address, file)
	var stat syscall.Stat_t
	if err := syscall.Stat(file, &stat); err != nil || stat.Uid != 1234 || stat.Gid != 4321 || stat.Mode&0o777 != 0o640 {
		t.Errorf("the backup belongs to %d:%d with mode %o (error %v), want 1234:4321 and 640", stat.Uid, stat.Gid, stat.Mode&0o777, err)
	}
}
