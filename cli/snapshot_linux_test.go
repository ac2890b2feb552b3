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

// trio is a cluster of three processes.
type trio struct {
	t         *testing.T
	dir       string
	addresses []string
	nodes     [3]*process
	api       *client.API
}

func newTrio(t *testing.T) *trio {
	x := &trio{t: t, dir: t.TempDir()}
	for range 3 {
		x.addresses = append(x.addresses, dead(t))
	}
	var err error
	if x.api, err = client.NewAPI(client.Config{Servers: x.addresses, Timeout: testTimeout}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { x.api.Close() })
	return x
}

// start starts a node on a folder, which may be new.
func (x *trio) start(i int, folder string, flags ...string) {
	x.t.Helper()
	x.nodes[i] = launch(x.t, "", append([]string{
		"serve", "--id", fmt.Sprint("n", i+1), "--address", x.addresses[i], "--data", filepath.Join(x.dir, folder),
	}, flags...)...)
}

func (x *trio) kill(nodes ...int) {
	x.t.Helper()
	for _, i := range nodes {
		x.nodes[i].signal(x.t, syscall.SIGKILL)
	}
	for _, i := range nodes {
		x.nodes[i].code(x.t)
	}
}

// grants makes n grants, by several clients at the same time, and returns their tokens in order.
func (x *trio) grants(n int) (tokens []uint64) {
	x.t.Helper()
	var mu sync.Mutex // guards tokens
	var clients sync.WaitGroup
	for i := range 10 {
		clients.Go(func() {
			name, holder := fmt.Sprint("jobs/", i), fmt.Sprint("h", i)
			for range n / 10 {
				g, err := x.api.Acquire(x.t.Context(), wire.AcquireRequest{Name: name, Holder: holder, TTLMillis: 60_000, Reclaim: true})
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
	members, _ := x.api.Cluster(x.t.Context()) // first, so that all who are at one index know them
	for _, m := range members.Members {
		if m.Suffrage == "voter" {
			voters++
		}
	}
	for _, address := range x.addresses {
		s, _ := x.api.Status(x.t.Context(), address)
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
	for i := range 3 {
		x.start(i, fmt.Sprint("old", i), "--cluster", fmt.Sprintf("n1=%s,n2=%s,n3=%s", x.addresses[0], x.addresses[1], x.addresses[2]))
	}
	before := x.grants(100)
	file := filepath.Join(x.dir, "backup")
	var work sync.WaitGroup
	work.Go(func() { before = append(before, x.grants(300)...) })
	b := save(t, strings.Join(x.addresses, ","), file)
	work.Wait()
	more := 1000
	if testing.Short() {
		more = 100
	}
	before = append(before, x.grants(more)...)
	highest := slices.Max(before)
	x.kill(0, 1, 2)

	restore(t, file, filepath.Join(x.dir, "new0"), x.addresses[0])
	x.start(0, "new0")
	x.start(1, "new1", "--join", x.addresses[0])
	x.start(2, "new2", "--join", x.addresses[0])
	after := x.grants(100)
	x.agree()
	if after[0] <= highest || b.Index >= highest {
		t.Errorf("tokens begin again at %d, after %d; the backup was of %d", after[0], highest, b.Index)
	}

	x.kill(0)
	again := x.grants(100)
	x.start(0, "new0")
	x.agree()
	if again[0] <= after[len(after)-1] {
		t.Errorf("tokens begin again at %d, after %d", again[0], after[len(after)-1])
	}
	_, err := x.api.Renew(t.Context(), wire.RenewRequest{Name: "jobs/0", Holder: "h0", Token: highest})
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
