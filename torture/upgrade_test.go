package torture

import (
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// The tests in this file upgrade three real nodes. They fail if an acknowledged grant or write is lost, if
// a token does not increase, if a node exits by itself, or if state hashes differ. The flag -artifacts
// keeps the logs of the nodes.
//
// The releases are built from the git history, unless releasesVariable is set. Without that history, the
// tests are skipped, or fail if the variable CI is set.

var upgrade = flag.Bool("upgrade", false, "run the upgrades from the released commits")

// These are the oldest releases that support a feature.
const (
	firstWithBackups = "096eb61"
	firstWithSlots   = "ff365442"
)

// releasesVariable has the absolute path of a directory with prebuilt binaries, called leasehold-COMMIT.
const releasesVariable = "LEASEHOLD_RELEASES"

// Each version leads the mixed cluster for a while, both under load and while idle, and each installs a
// snapshot of the other.
func TestUpgrade_NodeByNode_LosesNothing(t *testing.T) {
	upgradeFrom(t, releases(t)[:1], func(c *upgradeCluster, released, current string) {
		first := c.follower(released)
		c.restartBySnapshot(first, current)
		c.runMixed(released)

		// The second node crashes, so the current version opens a log that was not closed.
		second := c.follower(released)
		c.stopNode(second, (*node).Kill)
		c.startAs(second, current)
		c.awaitProgress()

		last := c.running(released)
		c.restartBySnapshot(last, released)
		c.runMixed(current)

		c.stopNode(last, stopGracefully)
		c.startAs(last, current)
	})
}

// A node of each version moves under a leader of the other version.
func TestUpgrade_DuringMove_LosesNothing(t *testing.T) {
	upgradeFrom(t, releases(t)[:1], func(c *upgradeCluster, released, current string) {
		first := c.follower(released)
		c.beginMove(first, current)
		c.awaitVoter(first)
		c.runMixed(current)

		// The second node crashes as soon as it is a member at its new address, and returns upgraded.
		second := c.follower(released)
		c.beginMove(second, released)
		c.stopNode(second, (*node).Kill)
		c.startAs(second, current)
		c.awaitVoter(second)

		last := c.running(released)
		c.stopNode(last, stopGracefully)
		c.startAs(last, current)
	})
}

func TestUpgrade_AllStopped_OpensDataAndBackup(t *testing.T) {
	upgradeFrom(t, releases(t), func(c *upgradeCluster, released, current string) {
		c.awaitCompaction() // Each directory now has a snapshot, and entries after it.
		backup := filepath.Join(c.t.TempDir(), "backup")
		if c.supports(firstWithBackups) {
			saved := runSnapshot(c.t, released, "save", "--server", c.leader().Address, backup)
			if read := runSnapshot(c.t, current, "inspect", backup); read != saved {
				c.t.Errorf("the backup is read as %+v, but was saved as %+v", read, saved)
			}
		}
		c.load.whilePaused(func() {
			for range 5 {
				c.runFor(time.Second) // The short grants of the load expire.
				want := c.awaitEqualStates()
				for _, n := range c.Nodes {
					n.Kill()
				}
				isComparable := true
				for _, n := range c.Nodes {
					switch got := runSnapshot(c.t, current, "save", "--data", n.Data, backup); {
					case got.Index > want.AppliedIndex: // A stall of the machine has caused an election.
						isComparable = false
					case got.StateHash != want.StateHash:
						c.t.Fatalf("%s has the state %+v, but had hash %s at index %d", n.Data, got, want.StateHash, want.AppliedIndex)
					}
				}
				if isComparable {
					c.startAllAs(current)
					return
				}
				c.startAllAs(released)
			}
			c.t.Fatal("the log kept growing without load")
		})
	})
}

// releases returns the released commits, newest first.
func releases(t *testing.T) []string {
	if !*upgrade {
		t.Skip("needs -upgrade, because it builds the released commits and takes minutes")
	}
	list, err := os.ReadFile("../scripts/releases.txt")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(string(list))
}

// upgradeFrom starts a cluster of each commit under load, calls replace to upgrade all of its nodes, and
// checks that nothing is lost. If the release has slots, the clients hold slots too.
func upgradeFrom(t *testing.T, commits []string, replace func(c *upgradeCluster, released, current string)) {
	current := buildProgram(t, "..")
	for _, commit := range commits {
		t.Run(commit, func(t *testing.T) {
			released := releasedProgram(t, commit)
			t.Parallel()
			c := startUpgradeCluster(t, commit, released)
			c.load = startLoad(t, c.Members.Addresses())
			if c.supports(firstWithSlots) {
				c.load.startSlots()
			}
			c.awaitProgress()
			replace(c, released, current)
			c.awaitProgress()
			c.load.stop()
			c.load.verify()
			c.awaitEqualStates()
		})
	}
}

// supports reports whether the cluster's release is at least as new as the release first.
func (c *upgradeCluster) supports(first string) bool {
	all := releases(c.t)
	return slices.Index(all, c.release) <= slices.Index(all, first)
}

// stateSummary is a part of what the command snapshot prints.
type stateSummary struct {
	Index, Leases, Waiters, Registers uint64
	StateHash                         string `json:"state_hash"`
}

// runSnapshot runs a subcommand of the program's command snapshot.
func runSnapshot(t *testing.T, program, subcommand string, args ...string) (s stateSummary) {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), program, append([]string{"snapshot", subcommand, "--json"}, args...)...)
	cmd.Env, cmd.Stderr = []string{}, &stderr
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &s)
	}
	if err != nil || s.Leases == 0 || s.StateHash == "" {
		t.Fatalf("%v printed %s and %q, and ended with %v; want a state with leases", cmd, out, &stderr, err)
	}
	return s
}

// releasedProgram returns the binary of a released commit.
func releasedProgram(t *testing.T, commit string) string {
	if dir := os.Getenv(releasesVariable); dir != "" {
		path, err := exec.LookPath(filepath.Join(dir, "leasehold-"+commit))
		if err != nil {
			t.Fatalf("%s: %v", releasesVariable, err)
		}
		return path
	}
	source := t.TempDir()
	archive := filepath.Join(source, "source.tar")
	if out, err := exec.Command("git", "-C", "..", "archive", "-o", archive, commit).CombinedOutput(); err != nil {
		report := t.Skipf
		if os.Getenv("CI") != "" {
			report = t.Fatalf
		}
		report("NOT TESTED: cannot read commit %s from the git history. Run git fetch --unshallow, or set %s to a directory that contains leasehold-%[1]s.\n%[3]v: %s",
			commit, releasesVariable, err, out)
	}
	if out, err := exec.Command("tar", "-xf", archive, "-C", source).CombinedOutput(); err != nil {
		t.Fatalf("unpack %s: %v\n%s", commit, err, out)
	}
	return buildProgram(t, source)
}

// buildProgram builds the module in source. With -trimpath, the build cache also serves a source
// directory whose name differs in each run.
func buildProgram(t *testing.T, source string) string {
	path := filepath.Join(t.TempDir(), "leasehold")
	if out, err := exec.Command("go", "-C", source, "build", "-trimpath", "-buildvcs=false", "-o", path, ".").CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", source, err, out)
	}
	return path
}
