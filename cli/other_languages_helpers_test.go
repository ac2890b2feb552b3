package cli

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/supervise"
)

// interactive is a child process with which a test exchanges lines of text. Every wait has a
// deadline.
type interactive struct {
	*exec.Cmd
	in    io.Writer
	lines chan string
}

func startInteractive(t *testing.T, env []string, name string, args ...string) *interactive {
	t.Helper()
	if runtime.GOOS != "linux" && strings.Contains(strings.Join(args, " "), "lease.sh") {
		t.Skip("SKIPPED: docs/clients/lease.sh is not tested, because it needs the /proc of Linux")
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*testTimeout)
	t.Cleanup(cancel)
	c := &interactive{Cmd: exec.CommandContext(ctx, name, args...), lines: make(chan string, 100)}
	c.Env = append(os.Environ(), env...)
	c.WaitDelay = time.Second // children of a killed shell may keep its output open
	in, err := c.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	c.in = in
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	c.Stderr = os.Stderr
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(c.lines)
		for s := bufio.NewScanner(out); s.Scan(); {
			c.lines <- s.Text()
		}
	}()
	return c
}

// expectOutput reads the next line, and fails the test unless the line begins with want. It returns
// the rest of the line.
func (c *interactive) expectOutput(t *testing.T, want string) string {
	t.Helper()
	select {
	case line, ok := <-c.lines:
		if rest, begins := strings.CutPrefix(line, want); ok && begins {
			return rest
		}
		t.Fatalf("the program printed %q, want a line that begins with %q", line, want)
	case <-time.After(testTimeout):
		t.Fatalf("timed out waiting for a line that begins with %q", want)
	}
	return ""
}

// expectExit waits until the program, and every process that shares its stdout, has exited. It
// fails the test unless the program has the given exit code.
func (c *interactive) expectExit(t *testing.T, code int) {
	t.Helper()
	for late, more := time.After(testTimeout), true; more; {
		select {
		case line, ok := <-c.lines:
			if more = ok; ok {
				t.Logf("remaining output: %q", line)
			}
		case <-late:
			t.Fatal("the program or one of its children did not exit in time")
		}
	}
	c.Wait()
	if got := supervise.StatusOf(c.ProcessState.Sys().(syscall.WaitStatus)).Code; got != code {
		t.Fatalf("exit code %d, want %d", got, code)
	}
}

// startThreeNodes starts a cluster in which any node may become the leader. It also returns the
// addresses as a value for LEASEHOLD_SERVER.
func startThreeNodes(t *testing.T) (nodes []*server, servers string) {
	t.Helper()
	members, dir := reserveMembers(t, 3), t.TempDir()
	for _, m := range members {
		nodes = append(nodes, startAsync(t, filepath.Join(dir, m.ID), m.Address, "--id", m.ID, "--cluster", members.String(),
			"--heartbeat-timeout", "300ms", "--election-timeout", "300ms"))
	}
	for _, n := range nodes {
		n.until(t, "it is ready", func() bool {
			r, err := http.Get("http://" + n.address + "/readyz")
			if err != nil {
				return false
			}
			r.Body.Close()
			return r.StatusCode == http.StatusOK
		})
	}
	return nodes, strings.Join(members.Addresses(), ",")
}

// silentServer returns the address of a server that accepts connections but never responds, like a
// paused node.
func silentServer(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0") // the kernel completes connections without a call of Accept
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l.Addr().String()
}

// stopLeader waits until a node is the leader, and stops that node gracefully.
func stopLeader(t *testing.T, nodes []*server) {
	t.Helper()
	leader := -1
	nodes[0].until(t, "a node leads", func() bool {
		leader = slices.IndexFunc(nodes, func(n *server) bool {
			status, err := n.api(t).Status(t.Context(), n.address)
			return err == nil && status.Role == "leader"
		})
		return leader >= 0
	})
	nodes[leader].stop(t)
}

func revoke(t *testing.T, servers, name, token string) {
	t.Helper()
	run(t, servers, "revoke", "--token", token, "--reason", "for the test", name).expect(t, exitDone, name, "")
}

// inPython starts a script that may use docs/clients/lease.py. The servers are its arguments.
func inPython(t *testing.T, script string, servers ...string) *interactive {
	t.Helper()
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip("SKIPPED: docs/clients/lease.py is not tested, because python3 is not installed")
	}
	script = "import sys, threading, time\nsys.path.insert(0, '../docs/clients')\nfrom lease import Lease, Lost\n" + script
	return startInteractive(t, []string{"PYTHONDONTWRITEBYTECODE=1", "PYTHONUNBUFFERED=1"}, python, append([]string{"-c", script}, servers...)...)
}

// inBash starts docs/clients/lease.sh, with its stderr redirected to its stdout.
func inBash(t *testing.T, servers string, args ...string) *interactive {
	t.Helper()
	args = append([]string{"-c", `exec ../docs/clients/lease.sh "$@" 2>&1`, "sh"}, args...)
	return startInteractive(t, []string{serversVariable + "=" + servers}, "sh", args...)
}

// isFree fails the test unless nobody holds the lease.
func isFree(t *testing.T, s *server, name string) {
	t.Helper()
	run(t, s.address, "get", "--json", name).expect(t, exitDone, `"state":"free"`, "")
}
