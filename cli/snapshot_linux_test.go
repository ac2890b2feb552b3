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

// grants makes n grants, by several clients at the same time, and returns their tokens in order.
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
					x.t.Errorf("%s: %v", name, err)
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
		x.t.Fatalf("%d grants, want %d, each with a token of its own", len(tokens), n)
	}
	return tokens
}

// agree waits until the three nodes vote and have applied the same entries, and fails the
// test unless they have the same state then.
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
			x.t.Fatalf("the nodes do not come together: %d vote, they are at %v", voters, indexes)
		}
	}
}

// view returns the number of voters, and where the nodes are and with which state. One that
// does not answer is at 0.
func (x *trio) view() (voters int, indexes map[uint64]bool, hashes map[string]bool) {
	indexes, hashes = make(map[uint64]bool), make(map[string]bool)
	members, _ := x.API.Cluster(x.t.Context()) // first, so that all who are at one index know them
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

// A cluster is backed up while it works, goes on, and loses all its disks. Restored on one
// node, which two others join, it grants no token again; nor does it when the first node dies
// in its turn.
func TestSnapshot_AllDisksLost(t *testing.T) {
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
		t.Errorf("tokens begin again at %d, after %d; the backup was of %d", after[0], highest, b.Index)
	}

	first.Kill()
	again := x.grants(100)
	x.must(first.Start())
	x.agree()
	if again[0] <= after[len(after)-1] {
		t.Errorf("tokens begin again at %d, after %d", again[0], after[len(after)-1])
	}
	_, err := x.API.Renew(t.Context(), wire.RenewRequest{Name: "jobs/0", Holder: "h0", Token: highest})
	if !errors.Is(err, client.ErrLost) {
		t.Errorf("a holder from before renews: %v", err)
	}
}

func TestSnapshot_DashIsAStandardStream(t *testing.T) {
	t.Parallel()
	s := alone(t)
	held := s.acquire(t, "jobs/a")
	p := launchCommand(t, asLeasehold(s.address), "sh", "-c", `"$0" snapshot save - | "$0" snapshot inspect -`, os.Args[0])
	if line, code := p.line(t), p.code(t); code != exitDone || !strings.Contains(line, held.ClusterID) || !strings.Contains(p.stderr.String(), held.ClusterID) {
		t.Errorf("exit code %d, first line %q", code, line)
	}
}

func TestSnapshot_ReplacedFileKeepsItsOwner(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "backup")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chmod(file, 0o640)); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(file, 1234, 4321); err != nil {
		t.Skipf("NOT TESTED: only root can give a file away: %v", err)
	}
	save(t, alone(t).address, file)
	var stat syscall.Stat_t
	if err := syscall.Stat(file, &stat); err != nil || stat.Uid != 1234 || stat.Gid != 4321 || stat.Mode&0o777 != 0o640 {
		t.Errorf("the backup belongs to %d:%d with mode %o, error %v", stat.Uid, stat.Gid, stat.Mode&0o777, err)
	}
}
