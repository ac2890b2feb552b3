package localcluster

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

func TestNode_DoesNotSurviveItsKilledParent(t *testing.T) {
	const asParent = "LOCALCLUSTER_TEST_PARENT"
	if os.Getenv(asParent) != "" {
		c, err := newScriptCluster("echo started; exec sleep 60")
		if err != nil {
			t.Fatal(err)
		}
		c.Nodes[0].Log = os.Stderr
		t.Fatal(c.Start(t.Context())) // waits for a response until this process is killed
	}

	// The parent and the node both hold the writing end of the pipe, so it ends when both have exited.
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	parent := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	parent.Env, parent.Stderr = append(os.Environ(), asParent+"=1"), w
	err = parent.Start()
	w.Close()
	if err != nil {
		t.Fatal(err)
	}
	_ = r.SetReadDeadline(time.Now().Add(30 * time.Second))
	if line, err := bufio.NewReader(r).ReadString('\n'); line != "started\n" {
		t.Fatalf("the node wrote %q (%v)", line, err)
	}
	_ = parent.Process.Signal(syscall.SIGKILL)
	_ = parent.Wait() // reports the signal
	if _, err := io.ReadAll(r); err != nil {
		t.Errorf("the node survived its parent: %v", err)
	}
}
