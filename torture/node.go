package torture

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"leasehold/client"
	"leasehold/torture/work"
)

var errStopped = errors.New("the run has ended")

// These are the settings of the nodes under test. Snapshots are frequent, so that a run takes many
// of them and a node that was down needs one to catch up.
const (
	heartbeatTimeout  = 500 * time.Millisecond
	snapshotThreshold = 64
	snapshotInterval  = time.Second
	trailingLogs      = 32
)

// These timeouts limit how long a node may take to respond after its start, and to exit on SIGTERM.
const (
	startTimeout = 20 * time.Second
	stopTimeout  = 5 * time.Second
)

// node is a member of the cluster under test: a data directory and the successive processes that
// run on it.
type node struct {
	id, address string
	dir         string // directory of the run
	args        []string
	output      *output
	start       func(*exec.Cmd) error
	program     string

	mu    sync.Mutex    // guards the fields below
	cmd   *exec.Cmd     // nil while the node is down
	ended chan struct{} // closed when cmd has exited
	exit  int           // exit code of the last process that has ended
}

// newNode prepares a node that keeps its data and its output under dir.
func newNode(cfg *Config, id, address, members, dir string, start func(*exec.Cmd) error) (*node, error) {
	n := &node{id: id, address: address, dir: dir, start: start, program: cfg.Program}
	n.args = []string{
		"serve", "--id", id, "--address", address, "--data", filepath.Join(dir, "data", id), "--cluster", members, "--lab",
		"--lab-seed", strconv.FormatUint(cfg.Seed, 10), "--heartbeat-timeout", heartbeatTimeout.String(), "--election-timeout", heartbeatTimeout.String(),
		"--snapshot-threshold", strconv.Itoa(snapshotThreshold), "--snapshot-interval", snapshotInterval.String(), "--trailing-logs", strconv.Itoa(trailingLogs),
		"--max-ttl", work.DefaultConfig().LongestTTL.String(), "--max-waiters", strconv.Itoa(work.DefaultConfig().Waiters),
	}
	var err error
	n.output, err = newOutput(filepath.Join(dir, id+".log"))
	return n, err
}

// begin starts a process, and returns a channel that is closed when the process has exited.
func (n *node) begin() (ended <-chan struct{}, err error) {
	cmd := exec.Command(n.program, n.args...)
	cmd.Stdout, cmd.Stderr = n.output, n.output
	n.output.note("starts")
	if err := n.start(cmd); err != nil {
		return nil, fmt.Errorf("start node %s: %w", n.id, err)
	}
	done := make(chan struct{})
	n.mu.Lock()
	n.cmd, n.ended = cmd, done
	n.mu.Unlock()
	go func() {
		_ = cmd.Wait() // the exit status is recorded below
		n.output.note("ended: " + cmd.ProcessState.String())
		n.mu.Lock()
		n.cmd, n.exit = nil, cmd.ProcessState.ExitCode()
		n.mu.Unlock()
		close(done)
	}()
	return done, nil
}

// hasStoppedPermanently reports whether the last process exited with the code by which "leasehold
// serve" says that a restart is useless.
func (n *node) hasStoppedPermanently() bool {
	const exitPermanent = 78
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.exit == exitPermanent
}

// process returns the running process and a channel that is closed at its exit. Both are nil if the
// node is down.
func (n *node) process() (*os.Process, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cmd == nil {
		return nil, nil
	}
	return n.cmd.Process, n.ended
}

// kill kills the process and waits for its exit.
func (n *node) kill() {
	if p, ended := n.process(); p != nil {
		_ = p.Kill() // the process may have exited already
		<-ended
	}
}

// stop shuts the process down gracefully, and kills it after stopTimeout.
func (n *node) stop() {
	p, ended := n.process()
	if p == nil {
		return
	}
	_ = terminate(p)
	timer := time.NewTimer(stopTimeout)
	defer timer.Stop()
	select {
	case <-ended:
	case <-timer.C:
		n.kill()
	}
}

// awaitResponse waits until the node responds. It fails if the process exits or startTimeout
// passes.
func (n *node) awaitResponse(ctx context.Context, api *client.API, ended <-chan struct{}) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		attempt, done := context.WithTimeout(ctx, time.Second)
		_, err := api.Status(attempt, n.address)
		done()
		if err == nil {
			return nil
		}
		select {
		case <-ended:
			return fmt.Errorf("node %s exited: %s", n.id, n.output.lastLine())
		case <-ctx.Done():
			return fmt.Errorf("node %s did not respond within %v: %w", n.id, startTimeout, err)
		case <-time.After(20 * time.Millisecond):
		}
	}
}
