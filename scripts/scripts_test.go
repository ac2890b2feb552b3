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
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/internal/process"
)

// program is leasehold, built for these tests.
var program string

func TestMain(m *testing.M) {
	// Under nohup a HUP is ignored, after & in a script an INT is, and would be by every
	// script that a test starts. What is caught here is not ignored there.
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM} {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
	// The tests wait for processes most of the time, so more of them run than there are
	// processors. A flag -parallel comes later and counts.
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

// shell runs commands with settings of its own.
type shell struct {
	dir string // where it stands
	env []string
}

// result is what a command has said, stderr among it, and its exit code.
type result struct {
	text string
	code int // -1 if it was ended by a signal
}

// run gives a command two minutes.
func (s shell) run(t *testing.T, name string, args ...string) result {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = s.dir, &out, &out, time.Second
	cmd.Env = append(os.Environ(), s.env...)
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited || ctx.Err() != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, &out)
	}
	return result{out.String(), cmd.ProcessState.ExitCode()}
}

// expect fails the test unless the command ended with that code and said all of that.
func (r result) expect(t *testing.T, code int, said ...string) {
	t.Helper()
	for _, text := range said {
		if !strings.Contains(r.text, text) {
			t.Errorf("it does not say %q:\n%s", text, r.text)
		}
	}
	if r.code != code {
		t.Fatalf("exit code %d, want %d:\n%s", r.code, code, r.text)
	}
}

// cluster is a folder for cluster.sh, with ports of its own.
type cluster struct {
	shell
	folder string
	port   string // the base
}

// newCluster makes no folder and starts nothing. Whatever runs there at the end of the test
// is stopped. The test runs beside others.
func newCluster(t *testing.T) *cluster {
	t.Helper()
	t.Parallel()
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("SKIPPED: the scripts are not tested, for there is no bash here")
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
		stop := exec.Command("./cluster.sh", "stop") // the context of the test has ended
		stop.Env = append(os.Environ(), c.env...)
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

// running counts the nodes that answer, by what they say and not by what the script knows.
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

// write makes files with a text that is nobody's but the user's.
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

// holdsOnly fails the test unless the folder holds these files, as written, and no others.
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
		t.Errorf("the folder holds %s, want %s", got, want)
	}
}
