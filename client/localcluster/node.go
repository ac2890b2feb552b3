package localcluster

import (
	"fmt"
	"io"
	"os/exec"
	"sync/atomic"
	"time"

	"leasehold/internal/process"
)

// Node is a data directory and the successive processes that run on it. The caller may change the
// exported fields before each start. The methods may be called concurrently, except for Start.
type Node struct {
	Member
	Data    string // the data directory that Args initially names
	Program string
	Args    []string
	Log     io.Writer // receives the output of the process, unless it is nil

	env     []string
	started time.Time // just before the latest process was started
	process atomic.Pointer[process.Process]
	paused  atomic.Bool
}

// Start starts a process, and does not wait for it to respond. The node must not be running.
func (n *Node) Start() error {
	cmd := exec.Command(n.Program, n.Args...)
	cmd.Env, cmd.Stderr = n.env, n.Log
	n.started = time.Now()
	p, err := process.StartSingle(cmd)
	if err != nil {
		return fmt.Errorf("start node %s: %w", n.ID, err)
	}
	n.paused.Store(false)
	n.process.Store(p)
	return nil
}

// Process returns the latest process, which may have exited. It returns nil before the first start.
func (n *Node) Process() *process.Process { return n.process.Load() }

// Running reports whether the node has a process. A paused node counts as running.
func (n *Node) Running() bool {
	p := n.Process()
	return p != nil && !p.Exited()
}

// exitError returns [ErrExited] with the last line of the node's output, or nil if the node is running.
func (n *Node) exitError() error {
	if n.Running() {
		return nil
	}
	return fmt.Errorf("node %s %w: %s", n.ID, ErrExited, n.LastLine())
}

// Paused reports whether [Node.Pause] has frozen the node.
func (n *Node) Paused() bool { return n.paused.Load() && n.Running() }

// Kill crashes the node, and waits until its process has exited.
func (n *Node) Kill() {
	if n.Running() {
		n.Process().Kill()
	}
}

// Stop shuts the node down gracefully, and kills it if that takes longer than grace.
func (n *Node) Stop(grace time.Duration) {
	if n.Running() {
		n.Process().Stop(grace)
	}
}

// Pause freezes the node, which then accepts connections but never responds.
func (n *Node) Pause() {
	n.paused.Store(true)
	n.Process().Pause()
}

// Resume lets a paused node continue.
func (n *Node) Resume() {
	n.Process().Resume()
	n.paused.Store(false)
}

// LastLine returns the last line that the latest process has written.
func (n *Node) LastLine() string {
	if lines := n.Process().Output(1); len(lines) > 0 {
		return lines[0]
	}
	return ""
}
