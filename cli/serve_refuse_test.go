package cli

import (
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A node refuses a data directory if node.json does not say which node owns it.
func TestServe_InvalidIdentityFile_Refuses(t *testing.T) {
	t.Parallel()
	u := newUsedDir(t, 1)
	other := func(key string, value any) func(*testing.T, string) {
		return edit("node.json", func(b []byte) []byte {
			var id map[string]any
			if err := json.Unmarshal(b, &id); err != nil {
				t.Fatal(err)
			}
			id[key] = value
			b, _ = json.Marshal(id)
			return b
		})
	}
	for _, d := range []damage{
		{"cut", edit("node.json", half), "node.json is damaged"},
		{"empty", edit("node.json", cut(0)), "node.json is damaged (0 bytes)"},
		{"removed", remove("node.json"), "contains log but no node.json"},
		{"removed beside a foreign file", func(t *testing.T, path string) {
			if err := os.Rename(filepath.Join(path, "node.json"), filepath.Join(path, "aside")); err != nil {
				t.Fatal(err)
			}
		}, "contains log but no node.json"},
		{"the other format", other("version", 1), "log/ has entries, but node.json says that the log is in raft.db"},
		{"no id", other("id", ""), "node.json is damaged"},
		{"another version", other("version", 4), "node.json has format version 4, but this version of leasehold supports only 1 to 3"},
	} {
		d.check(t, u)
	}
}

// A node refuses a directory that contains unrelated files. It tolerates the entries that a file
// system or a desktop creates, such as lost+found and .DS_Store.
func TestServe_DirectoryWithOtherFiles_Refuses(t *testing.T) {
	t.Parallel()
	address := unusedAddress(t)
	for _, tt := range []struct{ make, want string }{
		{"thesis.tex", `contains "thesis.tex", which is not leasehold data; use an empty directory`},
		{"pictures/", `contains "pictures", which is not leasehold data; use an empty directory`},
		{"snapshots/1-2-3/", "contains snapshots but no node.json"},
		{"raft.db", "raft.db is damaged"},
		{"lost+found/", ""},
		{".DS_Store", ""},
		{"raft.db-is-not-ours", `contains "raft.db-is-not-ours"`},
	} {
		t.Run(tt.make, func(t *testing.T) {
			path := t.TempDir()
			name := filepath.Join(path, tt.make)
			if strings.HasSuffix(tt.make, "/") {
				if err := os.MkdirAll(name, 0o755); err != nil {
					t.Fatal(err)
				}
			} else if err := os.WriteFile(name, []byte("mine"), 0o644); err != nil {
				t.Fatal(err)
			}
			if tt.want == "" {
				start(t, path, address).stop(t)
				if _, err := os.Stat(name); err != nil {
					t.Error(err)
				}
				return
			}
			before := contents(t, path)
			startAsync(t, path, address).expectFailure(t, exitError, tt.want)
			before.unchanged(t, path)
		})
	}
}

// A node can start on the files that an interrupted first start has left behind.
func TestServe_InterruptedFirstStart_StartsAgain(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		left func(t *testing.T, path string)
	}{
		{"an empty log", freshLog},
		{"an empty log and no snapshots", func(t *testing.T, path string) {
			freshLog(t, path)
			if err := os.Mkdir(filepath.Join(path, "snapshots"), 0o755); err != nil {
				t.Fatal(err)
			}
		}},
		{"an incomplete log with a temporary name", func(t *testing.T, path string) {
			if err := os.Rename(filepath.Join(path, "raft.db"), filepath.Join(path, ".raft.db-123")); err != nil {
				t.Fatal(err)
			}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := t.TempDir()
			if err := os.WriteFile(filepath.Join(path, "raft.db"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			tt.left(t, path)
			s := start(t, path, unusedAddress(t))
			s.acquire(t, "jobs/a")
			s.stop(t)
		})
	}
}

// A second node cannot use the directory of a running node, and does not disturb that node.
func TestServe_DirectoryInUse_Refuses(t *testing.T) {
	t.Parallel()
	path, address := filepath.Join(t.TempDir(), "data"), unusedAddress(t)
	s := start(t, path, address)
	g := s.acquire(t, "jobs/a")
	before := contents(t, path)
	startAsync(t, path, address).expectFailure(t, exitError, "data directory "+path+": in use by another process")
	before.unchanged(t, path)
	s.expectGrants(t, g)
	s.stop(t)
}

func TestServe_DirectoryOfAnotherNode_Refuses(t *testing.T) {
	t.Parallel()
	u := newUsedDir(t, 1)
	path := u.copy(t)
	s := startAsync(t, path, u.address, "--id", "n2", "--cluster", "n2="+u.address)
	s.expectFailure(t, exitError, "the data belongs to node n1, but this node is n2")
	if !strings.Contains(s.stderr.String(), path) {
		t.Errorf("the error does not name the directory %s", path)
	}
	sameState(t, path, u.path)
	u.serves(t, path)
}

func TestServe_AddressInUse_Refuses(t *testing.T) {
	t.Parallel()
	u := newUsedDir(t, 1)
	path := u.copy(t)
	l, err := net.Listen("tcp", u.address)
	if err != nil {
		t.Fatal(err)
	}
	startAsync(t, path, u.address).expectFailure(t, exitError, "cannot listen on "+u.address+": another process on this machine is listening there")
	l.Close()
	sameState(t, path, u.path)
	u.serves(t, path)
}

// If the first start cannot listen on its address, the directory can still be used with another
// address.
func TestServe_FirstStartCannotListen_StartsElsewhere(t *testing.T) {
	t.Parallel()
	path, right := filepath.Join(t.TempDir(), "data"), unusedAddress(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, wrong := range []string{l.Addr().String(), "203.0.113.1:8001"} { // the first is in use, and the second is not local
		startAsync(t, path, wrong, "--insecure").expectFailure(t, exitError, "cannot listen on "+wrong)
	}
	s := start(t, path, right)
	s.acquire(t, "jobs/a")
	s.stop(t)
}

// A node stops with an error if its directory is deleted or moved. Otherwise it would acknowledge
// writes that a restart could not find.
func TestServe_DirectoryDeletedOrMoved_Stops(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(string) error{
		"deleted": os.RemoveAll,
		"moved":   func(path string) error { return os.Rename(path, path+"-2") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "data")
			s := start(t, path, unusedAddress(t))
			if err := remove(path); err != nil {
				t.Fatal(err)
			}
			// The node names the first file that it misses, and RemoveAll deletes one file at a time.
			s.expectFailure(t, exitError, "data directory "+path+": ")
			s.expectFailure(t, exitError, " was deleted, moved or replaced while this node was running")
		})
	}
}

// A --cluster list that contradicts itself or the other flags is a usage error, and leaves the
// directory unchanged.
func TestServe_ClusterList_Refuses(t *testing.T) {
	t.Parallel()
	u := newUsedDir(t, 1)
	path := u.copy(t)
	before := contents(t, path)
	for _, tt := range []struct{ list, want string }{
		{"n1=" + u.address + ",n1=127.0.0.1:1", "the cluster list names n1 twice"},
		{"n1=127.0.0.1:1", "the cluster list gives n1 the address 127.0.0.1:1, but the node was started with " + u.address},
	} {
		startAsync(t, path, u.address, "--cluster", tt.list).expectFailure(t, exitUsage, tt.want)
	}
	before.unchanged(t, path)
	u.serves(t, path)
}

func TestServe_OnlyMemberWhoseJoinLeadsToAnotherCluster_Refuses(t *testing.T) {
	t.Parallel()
	other, mistaken := startSingleNode(t), startSingleNode(t)
	grant := mistaken.acquire(t, "a")
	mistaken.stop(t)
	identity := func() string {
		text, err := os.ReadFile(filepath.Join(mistaken.data, "node.json"))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	before := identity()
	startAsync(t, mistaken.data, mistaken.address, "--join", other.address+","+startSingleNode(t).address).expectFailure(t, exitRemoved, "omit --join")
	other.acquire(t, "a")
	other.stop(t) // its silence must not undo the refusal
	startAsync(t, mistaken.data, mistaken.address, "--join", other.address).expectFailure(t, exitRemoved, "omit --join")
	start(t, mistaken.data, mistaken.address).expectGrants(t, grant)
	if after := identity(); after != before {
		t.Errorf("after a start without --join, node.json is %s, want %s again", after, before)
	}
}

func TestServe_PathIsNotADirectory_Refuses(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("mine"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{file, filepath.Join(file, "below")} {
		startAsync(t, path, unusedAddress(t)).expectFailure(t, exitError, "data directory "+path+": create the directory: not a directory")
	}
	if data, err := os.ReadFile(file); err != nil || string(data) != "mine" {
		t.Errorf("the file contains %q (error %v), want it unchanged", data, err)
	}
}

// After a graceful stop, a node exits with 0. It has all its grants when it is started again.
func TestServe_StopAndStart(t *testing.T) {
	t.Parallel()
	u := newUsedDir(t, 3)
	path := u.copy(t)
	for range 2 {
		u.serves(t, path)
	}
	s := startAsync(t, path, u.address, "--log-level", "warn")
	s.until(t, "it responds", func() bool { return run(t, u.address, "get", "jobs/0").code == exitDone })
	s.stop(t)
}
