package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// inspect runs "leasehold inspect" on a data directory, with and without --json. It fails the test
// if the two runs disagree, print a stack trace, or change the directory.
func inspect(t *testing.T, path string, flags ...string) (text result, in inspection) {
	t.Helper()
	before := contents(t, path)
	args := append([]string{"inspect", "--data", path}, flags...)
	text = run(t, "", args...)
	asJSON := run(t, "", append(args, "--json")...)
	before.unchanged(t, path)
	if text.code != asJSON.code || text.stderr != asJSON.stderr {
		t.Errorf("with --json: exit code %d, %q; without: %d, %q", asJSON.code, asJSON.stderr, text.code, text.stderr)
	}
	if asJSON.code == exitDone {
		if err := json.Unmarshal([]byte(asJSON.stdout), &in); err != nil {
			t.Errorf("decode the JSON output: %v in %q", err, asJSON.stdout)
		}
	}
	for _, word := range []string{"panic", "goroutine ", ".go:"} {
		if strings.Contains(text.stderr, word) {
			t.Errorf("stderr has %q in it:\n%s", word, text.stderr)
		}
	}
	return text, in
}

func TestInspect_StoppedNode_ShowsIdentityAndLog(t *testing.T) {
	t.Parallel()
	u := newUsedDir(t, 2)
	text, in := inspect(t, u.path)
	for _, want := range []string{
		"node     n1 at " + u.address + "\n", "cluster  " + u.grants[0].ClusterID + "\n",
		"voted for the node at " + u.address, "log      entries 1 to ",
		"name=jobs/0 holder=w1", "voter=n1 at " + u.address,
	} {
		text.expect(t, exitDone, want, "")
	}
	if in.ID != "n1" || !in.Formed || in.InUse || in.Term < 2 || in.Founders["n1"] != in.Incarnation || len(in.Log.Entries) != int(in.Log.Last) || len(in.Snapshots) != 0 {
		t.Errorf("got %+v, want the stopped node n1 with its whole log and no snapshot", in)
	}
	for _, g := range u.grants {
		e := in.Log.Entries[g.Token-in.Log.First]
		if e.Index != g.Token || e.Kind != "acquire" || e.Name != g.Name || e.RequestID != g.RequestID {
			t.Errorf("entry %d is %+v, want the acquire of %+v", g.Token, e, g)
		}
	}
	_, page := inspect(t, u.path, "--from", number(in.Log.Last), "--limit", "1")
	if len(page.Log.Entries) != 1 || page.Log.Entries[0].Index != in.Log.Last {
		t.Errorf("--from LAST --limit 1 shows %+v, want only the last entry", page.Log.Entries)
	}
	// A node can still start on the inspected directory.
	u.serves(t, u.path)
}

func TestInspect_RunningNode_ReadsTheLogFromTheNode(t *testing.T) {
	t.Parallel()
	path, address := filepath.Join(t.TempDir(), "data"), unusedAddress(t)
	s := start(t, path, address)
	g := s.acquire(t, "jobs/a")
	text, in := inspect(t, path)
	text.expect(t, exitDone, "read from the running node\n", "")
	if !in.InUse || in.Log.Last < g.Token {
		t.Errorf("got %+v, want a directory in use whose log includes entry %d", in, g.Token)
	}
	s.expectGrants(t, g)
	s.stop(t)
}

func TestInspect_RunningNodeWithLargeEntries(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "data")
	s := start(t, path, unusedAddress(t))
	g, api, value := s.acquire(t, "jobs/a"), s.api(t), strings.Repeat(`"`, lease.MaxValueLen)
	for range 140 {
		if _, err := api.Renew(t.Context(), wire.RenewRequest{Name: g.Name, Holder: g.Holder, Token: g.Token, Value: &value}); err != nil {
			t.Fatal(err)
		}
	}
	if _, in := inspect(t, path); uint64(len(in.Log.Entries)) != in.Log.Last {
		t.Errorf("got %d of %d entries", len(in.Log.Entries), in.Log.Last)
	}
	s.stop(t)
}

// Inspect lists the snapshots with their leases, newest first. It marks a damaged snapshot, and
// still shows the other snapshot and the log.
func TestInspect_Snapshots(t *testing.T) {
	t.Parallel()
	u := newUsedDirWithSnapshots(t)
	_, in := inspect(t, u.path)
	if len(in.Snapshots) != 2 || in.Snapshots[0].Index <= in.Snapshots[1].Index {
		t.Fatalf("got the snapshots %+v, want two, newest first", in.Snapshots)
	}
	granted := map[string]uint64{}
	for _, g := range u.grants {
		granted[g.Name] = g.Token
	}
	for _, s := range in.Snapshots {
		if len(s.Leases) == 0 && s.Index >= u.grants[0].Token || s.StateHash == "" || s.Damage != "" {
			t.Errorf("got the snapshot %+v, want an undamaged snapshot with leases and a state hash", s)
		}
		for _, l := range s.Leases {
			if granted[l.Name] != l.Token {
				t.Errorf("%s has token %d, want %d", l.Name, l.Token, granted[l.Name])
			}
		}
	}
	for _, tt := range []struct {
		name   string
		do     func(*testing.T, string)
		damage string
	}{
		{"state.bin cut", inNewest("state.bin", editing(half)), "the snapshot is damaged: "},
		{"state.bin with a bit flipped", inNewest("state.bin", editing(garbage(200, 1))), "the snapshot is damaged: "},
		{"state.bin empty", inNewest("state.bin", editing(cut(0))), "this is not a leasehold snapshot"},
		{"state.bin removed", inNewest("state.bin", remove), "state.bin: no such file or directory"},
		{"meta.json cut", inNewest("meta.json", editing(half)), "meta.json: unexpected end of JSON input"},
		{"meta.json removed", inNewest("meta.json", remove), "meta.json: no such file or directory"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := u.copy(t)
			tt.do(t, path)
			text, in := inspect(t, path)
			newest := filepath.Base(snapshotsIn(t, u.path)[1])
			text.expect(t, exitDone, filepath.Join("snapshots", newest)+"  DAMAGED: ", "")
			var damaged, intact int
			for _, s := range in.Snapshots {
				if s.Damage == "" {
					intact++
				} else if damaged++; !strings.Contains(s.Damage, tt.damage) || filepath.Base(s.Path) != newest {
					t.Errorf("%s has the damage %q, want %q in the newest snapshot only", s.Path, s.Damage, tt.damage)
				}
			}
			if damaged != 1 || intact != 1 || in.Log.Last == 0 {
				t.Errorf("got %d damaged and %d intact snapshots, want one of each and a log: %+v", damaged, intact, in)
			}
		})
	}
}

// A link to itself stands for a file that cannot be opened, because permissions do not restrict root.
func TestInspectAndServe_FileThatCannotBeOpened_IsNotDamage(t *testing.T) {
	t.Parallel()
	u := newUsedDirWithSnapshots(t)
	newest := filepath.Join("snapshots", filepath.Base(snapshotsIn(t, u.path)[1]))
	for _, name := range []string{"node.json", "raft.db", "snapshots", newest + "/meta.json", newest + "/state.bin"} {
		path := u.copy(t)
		remove(name)(t, path)
		if err := os.Symlink(filepath.Base(name), filepath.Join(path, name)); err != nil {
			t.Fatal(err)
		}
		s := startAsync(t, path, u.address)
		s.expectFailure(t, exitError, "symbolic links")
		shown := run(t, "", "inspect", "--data", path)
		shown.expect(t, exitError, "", "symbolic links")
		if text := s.stderr.String() + shown.stdout + shown.stderr; strings.Contains(strings.ToLower(text), "damaged") {
			t.Errorf("%s cannot be opened, and serve or inspect reports damage:\n%s", name, text)
		}
	}
}

// For a damaged log, inspect prints a one-line error that names the damaged file.
func TestInspect_DamagedLog(t *testing.T) {
	t.Parallel()
	u := newUsedDir(t, 40, inDatabase...)
	for _, d := range damagedLogs {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			path := u.copy(t)
			d.do(t, path)
			text, _ := inspect(t, path)
			text.expect(t, exitError, "", "leasehold: data directory "+path+": "+d.want)
			if strings.Count(text.stderr, "\n") != 1 {
				t.Errorf("stderr is not exactly one line:\n%s", text.stderr)
			}
		})
	}
}

// Inspect fails if the path is not a node's data directory, or if a program other than a running
// node has locked the directory. The error names the path.
func TestInspect_RefusesInvalidOrLockedDirectories(t *testing.T) {
	t.Parallel()
	empty := t.TempDir()
	file := filepath.Join(empty, "file")
	absent := filepath.Join(t.TempDir(), "absent")
	u := newUsedDir(t, 1)
	damaged := u.copy(t)
	edit("node.json", half)(t, damaged)
	if err := os.WriteFile(file, []byte("mine"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ path, want string }{
		{empty, empty + " is not the data directory of a node: node.json is missing"},
		{absent, absent + " is not the data directory of a node: node.json is missing"},
		{file, "data directory " + file + ": read node.json: not a directory"},
		{damaged, "data directory " + damaged + ": node.json is damaged"},
	} {
		text, _ := inspect(t, tt.path)
		text.expect(t, exitError, "", "leasehold: "+tt.want)
	}
	if _, err := os.Stat(absent); err == nil {
		t.Error("inspect created the missing directory")
	}
	s := open(t, u.path)
	text, _ := inspect(t, u.path)
	s.Close()
	text.expect(t, exitUnavailable, "", "data directory "+u.path+" is in use, and requesting the log from its node failed: unreachable: "+u.address)
}

// The details of a log entry show each field that is set. A value of "0" counts as set, and a line
// break is quoted.
func TestEntryDetails(t *testing.T) {
	for _, tt := range []struct {
		entry wire.LogEntry
		want  string
	}{
		{
			wire.LogEntry{Kind: "acquire", Name: "a", Holder: "h", RequestID: "r", TTLMillis: 1000, WaitMillis: 2000, LockDelayMillis: 3000},
			"name=a holder=h ttl=1s wait=2s lock_delay=3s request_id=r",
		},
		{wire.LogEntry{Name: "a", Slots: 3, Reclaim: true, ReclaimToken: 7}, "name=a slots=3 reclaim=true reclaim_token=7"},
		{wire.LogEntry{Kind: "abandon", Name: "a", Holder: "h", RequestID: "r", Place: 8, Reason: "its wait was over"}, "name=a holder=h request_id=r place=8 reason=its wait was over"},
		{wire.LogEntry{Kind: "revoke", Name: "a", Token: 8, Reason: "stuck"}, "name=a token=8 reason=stuck"},
		{wire.LogEntry{Kind: "reopen", Name: "a", Token: 8}, "name=a token=8"},
		{wire.LogEntry{Kind: "write", Register: "c", Token: 8, Lease: "a", Value: new("0")}, "register=c token=8 lease=a value=0"},
		{wire.LogEntry{Kind: "write", Register: "c", Value: new("a\nb")}, `register=c value="a\nb"`},
		{wire.LogEntry{Kind: "write", Register: "c", Value: new("")}, "register=c"},
	} {
		if got := entryDetails(tt.entry); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}
