package child_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"leasehold/examples/child"
)

// lifetime is how long a process lives unless it is killed. It is longer than any test waits.
const lifetime = time.Hour

// TestMain is also the entry point of the processes that the tests start. The last argument selects
// their role.
func TestMain(m *testing.M) {
	switch role := os.Args[len(os.Args)-1]; {
	case role == "parent": // starts a "deaf" child, and lives until it is killed
		lines := make(chan string, 1)
		if _, err := child.Start(func(line []byte) { lines <- string(line) }, "deaf"); err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(<-lines)
		<-time.After(lifetime)
	case child.IsThis() && role == "obedient":
		ctx, cancel := child.Context(context.Background())
		defer cancel()
		fmt.Println("ready")
		<-ctx.Done()
		fmt.Println("goodbye")
	case child.IsThis(): // the role "deaf" ignores its standard input, and so the request to stop
		fmt.Println("ready")
		<-time.After(lifetime)
	default:
		os.Exit(m.Run())
	}
}

// startChild starts a child and waits until it is ready. The channel receives the child's further
// output.
func startChild(t *testing.T, role string) (*child.Child, <-chan string) {
	t.Helper()
	lines := make(chan string, 10)
	c, err := child.Start(func(line []byte) { lines <- string(line) }, role)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Kill(); <-c.Ended() })
	if line := <-lines; line != "ready" {
		t.Fatalf("the child printed %q, want ready", line)
	}
	return c, lines
}

// Stop lets a child shut down cleanly, even if the child was paused. It kills a child that ignores the
// request.
func TestChild_Stop_EndsCleanlyOrKills(t *testing.T) {
	c, lines := startChild(t, "obedient")
	c.Pause()
	if err := c.Stop(time.Minute); err != nil {
		t.Error(err)
	}
	if line := <-lines; line != "goodbye" {
		t.Errorf("the last line is %q, want goodbye", line)
	}
	c, _ = startChild(t, "deaf")
	if err := c.Stop(100 * time.Millisecond); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Errorf("Stop of a child that ignores it = %v, want an error that says killed", err)
	}
}

// When the parent is killed with SIGKILL, the child dies too, even if it ignores its standard input.
func TestChild_DiesWithParent(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux kills the children of a process that has died")
	}
	// The parent and the child share the write end of this pipe as their standard error. The reader
	// gets EOF when both processes have exited.
	alive, held, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer alive.Close()
	parent := exec.Command(os.Args[0], "parent")
	parent.Stderr = held
	out, err := parent.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = parent.Process.Kill(); _ = parent.Wait() }()
	held.Close()
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		t.Fatalf("the parent printed %q (error %v), want ready", line, err)
	}
	if err := parent.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := alive.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(alive); err != nil || len(text) > 0 {
		t.Errorf("reading the child's standard error returned %q, %v; want EOF because the child has died", text, err)
	}
}
