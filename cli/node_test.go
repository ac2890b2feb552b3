package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"leasehold/client"
	"leasehold/client/localcluster"
	"leasehold/cluster"
	"leasehold/httpapi/wire"
)

// testTimeout limits each wait in these tests. Most steps take well under a second, but the machine
// may be busy.
const testTimeout = 30 * time.Second

// output is a buffer that a node can write while a test reads it.
type output struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}

// server is a node that runs "leasehold serve" inside the test process, with a real data directory
// and a real port.
type server struct {
	data, address  string
	cancel         context.CancelFunc
	ended          chan struct{} // closed when code is set
	code           int
	stdout, stderr output
	calls          func() (*client.API, error)
}

// startAsync starts a single-node cluster, and does not wait until it is ready. The given flags
// follow the default flags, so they can override them.
func startAsync(t *testing.T, data, address string, flags ...string) *server {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	s := &server{data: data, address: address, cancel: cancel, ended: make(chan struct{})}
	s.calls = sync.OnceValues(func() (*client.API, error) { return client.NewAPI(client.Config{Servers: []string{address}}) })
	args := append([]string{
		"leasehold", "serve", "--id", "n1", "--address", address, "--data", data,
		"--heartbeat-timeout", "50ms", "--election-timeout", "50ms",
	}, flags...)
	if !slices.Contains(flags, "--cluster") {
		args = append(args, "--cluster", "n1="+address)
	}
	ownsPort := strings.HasPrefix(address, "127.0.0.1:") && !acceptsConnections(address)
	go func() {
		defer close(s.ended)
		s.code = Run(ctx, args, &s.stdout, &s.stderr, func(string) string { return "" })
		if ownsPort {
			awaitClosedPort(t, address)
		}
	}()
	t.Cleanup(func() {
		if api, err := s.calls(); err == nil {
			api.Close()
		}
		cancel()
		<-s.ended
		if t.Failed() {
			t.Logf("node on %s, exit code %d:\n%s", data, s.code, s.stderr.String())
		}
	})
	return s
}

func acceptsConnections(address string) bool {
	conn, err := net.DialTimeout("tcp", address, testTimeout)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// awaitClosedPort waits until the next node can use the port of a stopped node. A child that another
// test is starting has a copy of every socket until it runs its program.
func awaitClosedPort(t *testing.T, address string) {
	deadline, tick := time.After(testTimeout), time.Tick(10*time.Millisecond)
	for acceptsConnections(address) {
		select {
		case <-tick:
		case <-deadline:
			t.Errorf("%s still accepts connections after its node has stopped", address)
			return
		}
	}
}

// wait waits until the node has exited, and returns its exit code.
func (s *server) wait(t *testing.T) int {
	t.Helper()
	select {
	case <-s.ended:
		return s.code
	case <-time.After(testTimeout):
		t.Fatalf("the node did not exit in time:\n%s", s.stderr.String())
		return 0
	}
}

// stop shuts the node down gracefully, as SIGTERM does, and fails the test unless the exit code is
// 0.
func (s *server) stop(t *testing.T) {
	t.Helper()
	s.cancel()
	if code := s.wait(t); code != exitDone {
		t.Fatalf("exit code %d after a graceful stop, want 0:\n%s", code, s.stderr.String())
	}
}

// until polls until the condition holds. It fails the test if the node exits first, or after
// testTimeout.
func (s *server) until(t *testing.T, what string, condition func() bool) {
	t.Helper()
	deadline := time.After(testTimeout)
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for !condition() {
		select {
		case <-ticker.C:
		case <-s.ended:
			if condition() {
				return
			}
			t.Fatalf("the node ended with %d before %s:\n%s", s.code, what, s.stderr.String())
		case <-deadline:
			t.Fatalf("timed out after %v waiting until %s:\n%s", testTimeout, what, s.stderr.String())
		}
	}
}

// start starts a node and waits until it serves.
func start(t *testing.T, data, address string, flags ...string) *server {
	t.Helper()
	s := startAsync(t, data, address, flags...)
	s.until(t, "it is ready", func() bool {
		r, err := http.Get("http://" + address + "/readyz")
		if err != nil {
			return false
		}
		r.Body.Close()
		// The last step of a first start saves the cluster ID. Wait for that step, so that the
		// directory changes afterwards only in response to requests.
		identity, _ := os.ReadFile(filepath.Join(data, "node.json"))
		return r.StatusCode == http.StatusOK && bytes.Contains(identity, []byte("cluster_id"))
	})
	return s
}

// startSingleNode starts a single-node cluster in a temporary directory, and waits until it is
// ready.
func startSingleNode(t *testing.T) *server {
	t.Helper()
	return start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t))
}

// acquire acquires a lease for the holder w1, with a TTL that outlasts the test.
func (s *server) acquire(t *testing.T, name string) wire.Grant {
	t.Helper()
	g, err := s.api(t).Acquire(t.Context(), wire.AcquireRequest{Name: name, Holder: "w1", TTLMillis: time.Hour.Milliseconds()})
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// expectGrants fails the test unless all the grants are live on the node.
func (s *server) expectGrants(t *testing.T, grants ...wire.Grant) {
	t.Helper()
	live := make(map[string]wire.Lease)
	for page, err := range s.api(t).LeasePages(t.Context(), client.LeasesQuery{Limit: 1000}) {
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range page.Leases {
			live[l.Name] = l
		}
	}
	for _, g := range grants {
		if l := live[g.Name]; l.Token != g.Token || l.Holder != g.Holder {
			t.Fatalf("%s is %+v, want token %d of %s", g.Name, l, g.Token, g.Holder)
		}
	}
}

// logLine matches a line of the node's log. Other lines on stderr are error messages of the
// command.
var logLine = regexp.MustCompile(`^\d{4}-\d\d-\d\dT\S+ \[`)

// expectFailure waits until the node exits by itself. It fails the test unless the node exits with
// the code, and prints a one-line error that contains want.
func (s *server) expectFailure(t *testing.T, code int, want string) {
	t.Helper()
	if got := s.wait(t); got != code {
		t.Errorf("exit code %d, want %d", got, code)
	}
	s.expectNoStackTrace(t)
	var messages []string
	for line := range strings.Lines(s.stderr.String()) {
		if !logLine.MatchString(line) {
			messages = append(messages, strings.TrimSuffix(line, "\n"))
		}
	}
	if code == exitUsage && len(messages) == 2 && strings.Contains(messages[1], " serve --help") {
		messages = messages[:1]
	}
	if len(messages) != 1 || !strings.HasPrefix(messages[0], "leasehold") || !strings.Contains(messages[0], want) {
		t.Errorf("the node printed %q, want one line with %q", messages, want)
	}
}

// expectNoStackTrace fails the test if stderr contains a panic or a stack trace.
func (s *server) expectNoStackTrace(t *testing.T) {
	t.Helper()
	for _, word := range []string{"panic", "goroutine ", "runtime error", "unexpected fault", ".go:"} {
		if strings.Contains(s.stderr.String(), word) {
			t.Errorf("stderr contains %q, want no panic or stack trace", word)
		}
	}
}

// dirContents maps the relative path of each file in a data directory to its content.
type dirContents map[string]string

func contents(t *testing.T, path string) dirContents {
	t.Helper()
	all := make(dirContents)
	err := filepath.WalkDir(path, func(name string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) && name == path {
			return nil
		}
		if err != nil || e.IsDir() {
			return err
		}
		data, err := os.ReadFile(name)
		rel, _ := filepath.Rel(path, name)
		all[rel] = string(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// unchanged fails the test unless the directory has the same files and contents as before.
func (before dirContents) unchanged(t *testing.T, path string) {
	t.Helper()
	after := contents(t, path)
	for name, data := range before {
		if now, exists := after[name]; !exists {
			t.Errorf("%s is gone", name)
		} else if now != data {
			t.Errorf("%s has changed (%d bytes now, %d before)", name, len(now), len(data))
		}
	}
	for name := range after {
		if _, exists := before[name]; !exists {
			t.Errorf("%s is new", name)
		}
	}
}

// sameState fails the test unless two data directories have the same identity, number of files and
// Raft state, including every log entry. It does not compare raft.db byte by byte, because opening
// that file increments its transaction counter.
func sameState(t *testing.T, got, want string) {
	t.Helper()
	a, b := contents(t, got), contents(t, want)
	delete(a, "raft.db")
	delete(b, "raft.db")
	for _, name := range []string{"node.json"} {
		if a[name] != b[name] {
			t.Errorf("%s is %s, was %s", name, a[name], b[name])
		}
	}
	if len(a) != len(b) {
		t.Errorf("there are %d files besides the log, there were %d", len(a), len(b))
	}
	x, y := readState(t, got), readState(t, want)
	if x != y {
		t.Errorf("the log is\n%s\nit was\n%s", x, y)
	}
}

// open opens the stores of a data directory, as a node does.
func open(t *testing.T, path string) *cluster.Stores {
	t.Helper()
	s, err := (&cluster.Folder{Path: path, Logger: hclog.NewNullLogger()}).Open()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// readState returns the terms and the log entries of a data directory as text.
func readState(t *testing.T, path string) string {
	t.Helper()
	s := open(t, path)
	defer s.Close()
	var out strings.Builder
	for _, key := range []string{"CurrentTerm", "LastVoteTerm"} {
		n, _ := s.Stable.GetUint64([]byte(key))
		fmt.Fprintln(&out, key, n)
	}
	first, err := s.Log.FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	last, err := s.Log.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	for i := first; i <= last; i++ {
		var l raft.Log
		if err := s.Log.GetLog(i, &l); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&out, "%d %d %v %x\n", l.Index, l.Term, l.Type, l.Data)
	}
	return out.String()
}

// usedDir is the data directory of a node that has run and was stopped.
type usedDir struct {
	path    string // tests that modify the directory usually work on a copy
	address string
	grants  []wire.Grant
}

// newUsedDir runs a node, acquires the given number of leases, and stops the node.
func newUsedDir(t *testing.T, grants int, flags ...string) usedDir {
	t.Helper()
	u := usedDir{path: filepath.Join(t.TempDir(), "data"), address: unusedAddress(t)}
	s := start(t, u.path, u.address, flags...)
	for i := range grants {
		u.grants = append(u.grants, s.acquire(t, fmt.Sprintf("jobs/%d", i)))
	}
	s.stop(t)
	return u
}

// withSnapshots are flags that make a node take snapshots often, keep few trailing log entries, and
// store its log in raft.db.
var withSnapshots = []string{"--snapshot-threshold", "4", "--snapshot-interval", "5ms", "--trailing-logs", "2", "--log-store", "bolt"}

// newUsedDirWithSnapshots is like newUsedDir, but leaves two snapshots. The log is compacted so far
// that the older snapshot is not enough to recover the state.
func newUsedDirWithSnapshots(t *testing.T) usedDir {
	t.Helper()
	u := usedDir{path: filepath.Join(t.TempDir(), "data"), address: unusedAddress(t)}
	for range 20 {
		s := start(t, u.path, u.address, withSnapshots...)
		for range 20 {
			u.grants = append(u.grants, s.acquire(t, fmt.Sprintf("jobs/%d", len(u.grants))))
		}
		s.stop(t)
		in, err := cluster.Inspect(u.path, 0, 1)
		if err != nil {
			t.Fatal(err)
		}
		if len(in.Snapshots) == 2 && in.Log.First > in.Snapshots[1].Index+1 {
			return u
		}
	}
	t.Fatalf("the node does not have two snapshots and a compacted log after %d grants", len(u.grants))
	return u
}

// snapshotsIn lists the finished snapshots in a data directory, oldest first.
func snapshotsIn(t *testing.T, path string) []string {
	t.Helper()
	all, err := filepath.Glob(filepath.Join(path, "snapshots", "*[0-9]"))
	if err != nil {
		t.Fatal(err)
	}
	timestamp := func(name string) string { return name[strings.LastIndex(name, "-"):] } // in milliseconds
	slices.SortFunc(all, func(a, b string) int { return cmp.Compare(timestamp(a), timestamp(b)) })
	return all
}

// copy returns the path of a new copy of the directory.
func (u usedDir) copy(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "data")
	if err := os.CopyFS(path, os.DirFS(u.path)); err != nil {
		t.Fatal(err)
	}
	return path
}

// serves fails the test unless a node starts on the directory at path and has all the grants of u.
func (u usedDir) serves(t *testing.T, path string, flags ...string) {
	t.Helper()
	s := start(t, path, u.address, flags...)
	s.expectGrants(t, u.grants...)
	s.stop(t)
}

// api returns a client of the node.
func (s *server) api(t *testing.T) *client.API {
	t.Helper()
	api, err := s.calls()
	if err != nil {
		t.Fatal(err)
	}
	return api
}

// lease reads a lease.
func (s *server) lease(t *testing.T, name string) wire.Lease {
	t.Helper()
	l, err := s.api(t).Lease(t.Context(), name, client.Linearizable)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// wasReleased fails the test unless the lease is free, has no waiters, and its last grant ended by
// a release.
func (s *server) wasReleased(t *testing.T, name string) {
	t.Helper()
	if l := s.lease(t, name); l.State != "free" || l.Waiters != 0 || l.Last == nil || l.Last.How != "released" {
		t.Errorf("the lease is %+v, want it released", l)
	}
}

// unusedAddress returns a reserved address on which nothing listens.
func unusedAddress(t *testing.T) string {
	t.Helper()
	return reserveMembers(t, 1)[0].Address
}

// reserveMembers returns the members n1, n2, and so on, with reserved addresses.
func reserveMembers(t *testing.T, count int) localcluster.Members {
	t.Helper()
	members, err := localcluster.Reserve(count)
	if err != nil {
		t.Fatal(err)
	}
	return members
}
