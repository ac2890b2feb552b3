package cli

import (
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A folder of which it cannot be said whose it is, is refused.
func TestServe_Identity_Refuses(t *testing.T) {
	t.Parallel()
	u := useOnce(t, 1)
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
		{"no id", other("id", ""), "node.json is damaged"},
		{"another version", other("version", 4), "node.json has format version 4, but this version of leasehold supports only 1 to 3"},
	} {
		d.check(t, u)
	}
}

// A folder that holds something else is refused; what a file system or a desktop
// leaves in an empty one is not.
func TestServe_ForeignFolder(t *testing.T) {
	t.Parallel()
	address := dead(t)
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
			begin(t, path, address).refused(t, exitError, tt.want)
			before.unchanged(t, path)
		})
	}
}

// A first start that was cut off between its steps is taken up again.
func TestServe_FirstStartCutOff_Starts(t *testing.T) {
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
		{"half a log under another name", func(t *testing.T, path string) {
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
			s := start(t, path, dead(t))
			s.acquire(t, "jobs/a")
			s.stop(t)
		})
	}
}

// A folder that a running node has open is refused, and the node goes on.
func TestServe_FolderInUse_Refuses(t *testing.T) {
	t.Parallel()
	path, address := filepath.Join(t.TempDir(), "data"), dead(t)
	s := start(t, path, address)
	g := s.acquire(t, "jobs/a")
	before := contents(t, path)
	begin(t, path, address).refused(t, exitError, "data directory "+path+": in use by another process")
	before.unchanged(t, path)
	s.holds(t, g)
	s.stop(t)
}

// The folder of another node is refused.
func TestServe_FolderOfAnotherNode_Refuses(t *testing.T) {
	t.Parallel()
	u := useOnce(t, 1)
	path := u.copy(t)
	s := begin(t, path, u.address, "--id", "n2", "--cluster", "n2="+u.address)
	s.refused(t, exitError, "the data belongs to node n1, but this node is n2")
	if !strings.Contains(s.stderr.String(), path) {
		t.Errorf("it does not name the folder %s", path)
	}
	sameState(t, path, u.path)
	u.serves(t, path)
}

// An address that another process listens on is refused.
func TestServe_AddressInUse_Refuses(t *testing.T) {
	t.Parallel()
	u := useOnce(t, 1)
	path := u.copy(t)
	l, err := net.Listen("tcp", u.address)
	if err != nil {
		t.Fatal(err)
	}
	begin(t, path, u.address).refused(t, exitError, "cannot listen on "+u.address+": another process on this machine is listening there")
	l.Close()
	sameState(t, path, u.path)
	u.serves(t, path)
}

// A first start that could not listen does not tie the folder to its address.
func TestServe_FirstStartCannotListen_StartsElsewhere(t *testing.T) {
	t.Parallel()
	path, right := filepath.Join(t.TempDir(), "data"), dead(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, wrong := range []string{l.Addr().String(), "203.0.113.1:8001"} { // in use; not of this machine
		begin(t, path, wrong).refused(t, exitError, "cannot listen on "+wrong)
	}
	s := start(t, path, right)
	s.acquire(t, "jobs/a")
	s.stop(t)
}

// A node whose folder is taken away stops and says so. It would acknowledge what
// nobody can ever read.
func TestServe_FolderTakenAway_Stops(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(string) error{
		"deleted": os.RemoveAll,
		"moved":   func(path string) error { return os.Rename(path, path+"-2") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "data")
			s := start(t, path, dead(t))
			if err := remove(path); err != nil {
				t.Fatal(err)
			}
			// The node names the first file that it misses, and RemoveAll deletes one file at a time.
			s.refused(t, exitError, "data directory "+path+": ")
			s.refused(t, exitError, " was deleted, moved or replaced while this node was running")
		})
	}
}

// A list that contradicts the rest of the command line is refused before the
// folder is looked at.
func TestServe_ClusterList_Refuses(t *testing.T) {
	t.Parallel()
	u := useOnce(t, 1)
	path := u.copy(t)
	before := contents(t, path)
	for _, tt := range []struct{ list, want string }{
		{"n1=" + u.address + ",n1=127.0.0.1:1", "the cluster list names n1 twice"},
		{"n1=127.0.0.1:1", "the cluster list gives n1 the address 127.0.0.1:1, but the node was started with " + u.address},
	} {
		begin(t, path, u.address, "--cluster", tt.list).refused(t, exitUsage, tt.want)
	}
	before.unchanged(t, path)
	u.serves(t, path)
}

// A path that cannot be a folder is refused by its name.
func TestServe_PathIsNoFolder_Refuses(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte("mine"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{file, filepath.Join(file, "below")} {
		begin(t, path, dead(t)).refused(t, exitError, "data directory "+path+": create the directory: not a directory")
	}
	if data, err := os.ReadFile(file); err != nil || string(data) != "mine" {
		t.Errorf("the file holds %q, %v", data, err)
	}
}

// A node that was stopped in an orderly way exits 0, and has everything when it
// is started again, without the list.
func TestServe_StopAndStart(t *testing.T) {
	t.Parallel()
	u := useOnce(t, 3)
	path := u.copy(t)
	for range 2 {
		u.serves(t, path)
	}
	s := begin(t, path, u.address, "--log-level", "warn")
	s.until(t, "it answers", func() bool { return run(t, u.address, "get", "jobs/0").code == exitDone })
	s.stop(t)
}
