// Package scripts_test runs the scripts as users do, with real nodes in temporary directories.
package scripts_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/internal/process"
)

// program is the path of the leasehold binary that TestMain builds.
var program string

func TestMain(m *testing.M) {
	// nohup ignores SIGHUP, and a script's background job ignores SIGINT. Child processes inherit
	// ignored signals, but not handlers. Installing a handler therefore restores the default
	// behavior in the scripts that the tests start.
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM} {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
	// The tests mostly wait for processes, so more of them can run in parallel than there are CPUs.
	// A -parallel flag on the command line is parsed later, and overrides this value.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	os.Exit(func() int {
		dir, err := os.MkdirTemp("", "leasehold-scripts-")
		if err != nil {
			panic(err)
		}
		defer os.RemoveAll(dir)
		program = filepath.Join(dir, "leasehold")
		build := exec.Command("go", "build", "-buildvcs=false", "-o", program, "..")
		build.Stdout, build.Stderr = os.Stderr, os.Stderr
		if err := build.Run(); err != nil {
			panic(err)
		}
		return m.Run()
	}())
}

// shell runs commands in a working directory, with additional environment variables.
type shell struct {
	dir string // the working directory; "" is the directory of the test
	env []string
}

// environment returns the variables of a child process. The user's LEASEHOLD_ variables are left out.
// LANG and TZ remain, because the scripts must work with all their values. LC_ALL is empty, because
// bash warns if it names a locale that is not installed.
func (s shell) environment() []string {
	return slices.Concat(process.Environment(), []string{"LC_ALL="}, s.env)
}

// result is the combined stdout and stderr of a command, and its exit code.
type result struct {
	text string
	code int // -1 if it was ended by a signal
}

// run runs a command, and fails the test if the command takes longer than two minutes.
func (s shell) run(t *testing.T, name string, args ...string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = s.dir, &out, &out, time.Second
	cmd.Env = s.environment()
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited || ctx.Err() != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, &out)
	}
	return result{out.String(), cmd.ProcessState.ExitCode()}
}

// expect fails the test unless the command exited with the code and printed all the texts.
func (r result) expect(t *testing.T, code int, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(r.text, text) {
			t.Errorf("the output lacks %q:\n%s", text, r.text)
		}
	}
	if r.code != code {
		t.Fatalf("exit code %d, want %d:\n%s", r.code, code, r.text)
	}
}

// cluster is a directory and a range of ports for cluster.sh.
type cluster struct {
	shell
	folder string
	port   string // the base port; node nN listens on port+N
}

// newCluster marks the test as parallel, and chooses a directory and ports. It does not create the
// directory or start any node. Nodes that are still running at the end of the test are stopped.
func newCluster(t *testing.T) *cluster {
	t.Helper()
	t.Parallel()
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("SKIPPED: the scripts are not tested, because bash is not installed")
	}
	return anotherCluster(t)
}

// anotherCluster is newCluster for a test that already has a cluster.
func anotherCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{folder: filepath.Join(t.TempDir(), "cluster"), port: freePort(t)}
	c.env = []string{
		"LEASEHOLD=" + program, "LEASEHOLD_CLUSTER_DIR=" + c.folder, "LEASEHOLD_BASE_PORT=" + c.port,
		"LEASEHOLD_SERVER=", "LEASEHOLD_SERVE_FLAGS=",
	}
	t.Cleanup(func() {
		stop := exec.Command("./cluster.sh", "stop") // not c.do, because the test's context has already ended
		stop.Env = c.environment()
		if out, err := stop.CombinedOutput(); err != nil {
			t.Errorf("cluster.sh stop: %v\n%s", err, out)
		}
		c.awaitNoGateway(t) // a lab or the demo may have used the ports with another directory
	})
	return c
}

// freePort returns the base port for one more cluster.
func freePort(t *testing.T) string {
	t.Helper()
	port, err := process.FreeBasePort(5)
	if err != nil {
		t.Fatal(err)
	}
	return strconv.Itoa(port)
}

// do runs cluster.sh.
func (c *cluster) do(t *testing.T, args ...string) result {
	t.Helper()
	return c.run(t, "./cluster.sh", args...)
}

// running counts the nodes that respond to HTTP requests. It does not rely on what cluster.sh
// reports.
func (c *cluster) running(t *testing.T) int {
	t.Helper()
	count := 0
	for _, node := range []string{"n1", "n2", "n3", "n4", "n5"} {
		if c.send(t, node, "GET", "/livez", "").status == 200 {
			count++
		}
	}
	return count
}

// write creates files in the cluster's directory that stand for a user's own files. Each contains
// "mine".
func (c *cluster) write(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		file := filepath.Join(c.folder, name)
		err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte("mine"), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
}

// holdsOnly fails the test unless the cluster's directory contains exactly these files, unchanged
// since write created them.
func (c *cluster) holdsOnly(t *testing.T, names ...string) {
	t.Helper()
	var found []string
	err := filepath.WalkDir(c.folder, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		name, _ := filepath.Rel(c.folder, path)
		text, err := os.ReadFile(path)
		if string(text) != "mine" {
			name += " (not as written)"
		}
		found = append(found, name)
		return err
	})
	if err != nil && len(names) > 0 {
		t.Error(err)
	}
	if got, want := fmt.Sprint(found), fmt.Sprint(names); got != want {
		t.Errorf("the directory contains %s, want %s", got, want)
	}
}
