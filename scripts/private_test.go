package scripts_test

import (
	"os"
	"path/filepath"
	"testing"
)

// A script is interrupted while it sets up its private cluster. It must leave the user's cluster
// running and remove its temporary directory. It must also exit by the signal, so that its caller
// stops too.
func TestPrivateCluster_InterruptedAtItsStart(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0, " leads at ")
	tmp := t.TempDir()
	for _, signal := range []string{"INT", "TERM", "HUP", "PIPE"} {
		c.run(t, "bash", "-c", `
set -euo pipefail
source lib.sh
source private.sh
signal=$2
free_base_port() { kill -"$signal" $$; } # the signal comes right then
use_private_cluster "$1"
echo "it goes on"`, "test.sh", tmp, signal).expect(t, -1)
	}
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("the temporary directory contains %v (error %v), want it empty", left, err)
	}
	if got := c.running(t); got != 3 {
		t.Errorf("%d nodes of the user's cluster run, want 3", got)
	}
}

// A lab stops its nodes and removes its files even if it cannot write its result. The test also
// starts the lab from another directory, with a relative path in LEASEHOLD.
func TestLab_ResultCannotBeWritten(t *testing.T) {
	c := newCluster(t)
	tmp, results := t.TempDir(), t.TempDir()
	if err := os.Mkdir(filepath.Join(results, "00-hello-quorum.json"), 0o755); err != nil {
		t.Fatal(err)
	}
	c.dir = "labs"
	here, err := filepath.Abs(c.dir)
	if err != nil {
		t.Fatal(err)
	}
	relative, err := filepath.Rel(here, program)
	if err != nil {
		t.Fatal(err)
	}
	c.env = append(c.env, "TMPDIR="+tmp, "LEASEHOLD_LAB_RESULTS="+results, "LEASEHOLD="+relative)
	c.run(t, "./00-hello-quorum.sh", "--yes").expect(t, 0, "Lab 0: ", "00-hello-quorum.json: ")
	c.dir = ""
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("the temporary directory contains %v (error %v), want it empty", left, err)
	}
	if got := c.running(t); got != 0 {
		t.Errorf("%d nodes of the lab are still running, want 0", got)
	}
}

// "lab.sh next" runs the first lab that has not been passed, and reads the student's answers from
// standard input. It works if the repository's path contains special characters, and if the
// student's own cluster occupies the ports of LEASEHOLD_BASE_PORT.
func TestLab_Next(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.do(t, "start").expect(t, 0, " leads at ")
	here, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	clone := filepath.Join(t.TempDir(), "-it's [my] $HOME")
	for _, name := range []string{"scripts", "docs"} {
		if err := os.CopyFS(filepath.Join(clone, name), os.DirFS(filepath.Join(here, name))); err != nil {
			t.Fatal(err)
		}
	}
	c.dir = clone
	// The answers alternate between a choice and an empty line, which lets the lab type a command.
	c.run(t, "bash", "-c", "yes $'a\\n' | scripts/lab.sh next").expect(t, 0, "Lab 0: ", "You said: ")
	c.run(t, "bash", "-c", "scripts/lab.sh next </dev/null").expect(t, 3, "Lab 1: ", "Cannot read an answer")
	// A repeated run that is aborted after its first prediction does not overwrite the earlier
	// result.
	c.run(t, "bash", "-c", "printf '\\na\\n' | scripts/lab.sh 0").expect(t, 3, "You said: ", "Cannot read an answer")
	c.run(t, "scripts/lab.sh", "list").expect(t, 0, "  0  passed ", "  1                Failover")
	c.dir = ""
}

// If the reader of a lab's output closes the pipe early, the lab still stops its nodes and removes
// its files.
func TestLab_ClosedOutput_CleansUp(t *testing.T) {
	c := newCluster(t)
	tmp := t.TempDir()
	c.env = append(c.env, "TMPDIR="+tmp, "LEASEHOLD_LAB_RESULTS="+t.TempDir())
	c.run(t, "bash", "-c", "labs/00-hello-quorum.sh --yes 2>&1 | sed '/n3 starts at/q'").expect(t, 0, "Lab 0: ", "n3 starts at ")
	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("the temporary directory contains %v (error %v), want it empty", left, err)
	}
	if got := c.running(t); got != 0 {
		t.Errorf("%d nodes of the lab are still running, want 0", got)
	}
}

// A lab ignores the user's http_proxy when it connects to its nodes.
func TestLab_BehindAProxy(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.env = append(c.env, "http_proxy=http://127.0.0.1:"+c.port, "no_proxy=", "LEASEHOLD_LAB_RESULTS="+t.TempDir())
	c.run(t, "labs/01-failover.sh", "--yes", "--no-protection").expect(t, 0, "No work was done until")
}

// The error names the invalid port setting, or the option that lacks its value.
func TestScripts_BadInput(t *testing.T) {
	noPort := shell{env: []string{"LEASEHOLD=" + program, "LEASEHOLD_BASE_PORT=abc"}}
	noPort.run(t, "labs/00-hello-quorum.sh", "--yes").expect(t, 3, `invalid LEASEHOLD_BASE_PORT "abc"`)
	shell{}.run(t, "./torture.sh", "pause", "--seed").expect(t, 1, "torture.sh: --seed needs a value")
}

// The scripts find their helper files when they are called through a symbolic link, from another
// directory, and with CDPATH set.
func TestScripts_ThroughSymbolicLinks(t *testing.T) {
	c := newCluster(t)
	here, err := filepath.Abs(".")
	if err != nil {
		t.Fatal(err)
	}
	c.dir = t.TempDir()
	c.env = append(c.env, "CDPATH="+filepath.Dir(here))
	for _, tt := range []struct{ script, argument, says string }{
		{"cluster.sh", "stop", "there is no cluster"},
		{"lab.sh", "list", "  3  "},
		{"torture.sh", "--help", "Runs leasehold torture on clusters"},
		{"labs/03-pause.sh", "--help", "Lab 3: "},
	} {
		link := filepath.Join(c.dir, "link")
		if err := os.Symlink(filepath.Join(here, tt.script), link); err != nil {
			t.Fatal(err)
		}
		c.run(t, link, tt.argument).expect(t, 0, tt.says)
		if err := os.Remove(link); err != nil {
			t.Fatal(err)
		}
	}
}

// A new lab cleans up after labs that were killed. To recognize a lab that is still running, it
// compares the arguments of the process with those that the lab saved in a file. The arguments must
// therefore read back from the file unchanged.
func TestLab_RecognizesARunningLabByItsArguments(t *testing.T) {
	file := filepath.Join(t.TempDir(), "arguments")
	shell{}.run(t, "bash", "-c", `
source lib.sh
arguments_of $$ >"$1"
read -r written <"$1"
[[ $written && $written == "$(arguments_of $$)" ]]`, "lab.sh", file, "--yes", "").expect(t, 0)
}
