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

// Timeouts and snapshots of the nodes under test. Snapshots are frequent, so that a
// run takes many of them, and a node that was away needs one. The monitor has to read
// what they cut off before they do.
const (
	heartbeatTimeout  = 500 * time.Millisecond
	snapshotThreshold = 64
	snapshotInterval  = time.Second
	trailingLogs      = 32
)

// How long a node may take to answer after its start, and to stop when it is asked to.
const (
	startTimeout = 20 * time.Second
	stopTimeout  = 5 * time.Second
)

// node is one process of the cluster under test: it, or the ones after it that go on
// from its dir.
type node struct {
	id, address string
	dir         string
	args        []string
	output      *output
	start       func(*exec.Cmd) error
	program     string

	mu    sync.Mutex // guards what follows
	cmd   *exec.Cmd  // nil while it is down
	ended chan struct{}
	exit  int // exit code of the last process that has ended
}

// newNode prepares a node in a dir of its own, with its output in a file.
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

// begin starts the process. ended is closed when it has ended.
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
		_ = cmd.Wait() // how it ended stands in its output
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

// process is the one that runs, with the channel that is closed at its end; nil if
// none runs.
func (n *node) process() (*os.Process, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cmd == nil {
		return nil, nil
	}
	return n.cmd.Process, n.ended
}

// kill ends the process at once and waits for its end.
func (n *node) kill() {
	if p, ended := n.process(); p != nil {
		_ = p.Kill() // it may just have ended
		<-ended
	}
}

// stop asks the process to end, and kills it if it does not.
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

// answers waits until the node answers, or its process has ended.
func (n *node) answers(ctx context.Context, api *client.API, ended <-chan struct{}) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		try, done := context.WithTimeout(ctx, time.Second)
		_, err := api.Status(try, n.address)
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
