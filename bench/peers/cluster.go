package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"leasehold/internal/process"
)

// A cluster is the processes of one peer. One goroutine calls its methods, and each process has
// another that waits for its exit.
//
// A process is running, frozen or ended. It may end in two ways: crash marks it and kills it, or
// the context ends, which kills every process with SIGKILL, even a frozen one. Any other exit
// cancels the context, with the output of the process as the cause.
type cluster struct {
	peer      peer
	ports     ports
	dir       string
	ctx       context.Context
	cancel    context.CancelCauseFunc
	processes []*child // the latest process of each node
	running   sync.WaitGroup
}

type child struct {
	*process.Process
	crashed atomic.Bool // set before crash sends its signal
}

// start creates a cluster with its files in a new directory below parent. If a node cannot start,
// or exits unexpectedly, the returned context ends and its cause says why.
func start(ctx context.Context, p peer, ports ports, parent string) (context.Context, *cluster) {
	c := &cluster{peer: p, ports: ports, processes: make([]*child, ports.nodes)}
	c.ctx, c.cancel = context.WithCancelCause(ctx)
	var err error
	c.dir, err = os.MkdirTemp(parent, "peers.")
	for node := 0; node < ports.nodes && err == nil; node++ {
		err = c.startNode(node)
	}
	if err != nil {
		c.cancel(fmt.Errorf("%s: %w", p, err))
	}
	return c.ctx, c
}

// stop ends all processes and removes their files.
func (c *cluster) stop() {
	c.cancel(nil)
	c.running.Wait()
	os.RemoveAll(c.dir)
}

// startNode starts a node, with the data of its previous process if there was one.
func (c *cluster) startNode(node int) error {
	dir := filepath.Join(c.dir, fmt.Sprint("n", node+1))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	args, err := c.peer.command(c.ports, node, dir)
	if err != nil {
		return err
	}
	started, err := process.StartSingle(exec.Command(args[0], args[1:]...))
	if err != nil {
		return err
	}
	p := &child{Process: started}
	c.processes[node] = p
	c.running.Go(func() {
		if p.Wait(c.ctx); !p.crashed.Load() {
			c.cancel(fmt.Errorf("node %d of %s exited (%v): %s", node+1, c.peer, p.State(), strings.Join(p.Output(10), "\n")))
		}
	})
	return nil
}

// cpuTime returns the processor time that the running nodes and this program have used. Both are 0
// except on Linux.
func (c *cluster) cpuTime() (nodes, load time.Duration) {
	for _, p := range c.processes {
		stat, _ := process.StatOf(p.PID())
		nodes += stat.CPUTime
	}
	own, _ := process.StatOf(os.Getpid())
	return nodes, own.CPUTime
}

// crash kills a node and returns when its process has exited.
func (c *cluster) crash(node int) error {
	c.processes[node].crashed.Store(true)
	c.processes[node].Kill()
	return nil
}

// freeze stops a node and returns when all its threads have stopped. On a busy machine they can
// serve requests for some milliseconds after the signal.
func (c *cluster) freeze(node int) error {
	p := c.processes[node]
	p.Pause()
	var status syscall.WaitStatus
	if _, err := syscall.Wait4(p.PID(), &status, syscall.WUNTRACED, nil); err != nil {
		return fmt.Errorf("wait for node %d to stop: %w", node+1, err)
	}
	if status.Exited() || status.Signaled() {
		return fmt.Errorf("node %d exited instead of pausing", node+1)
	}
	return nil
}

// resume continues a frozen node.
func (c *cluster) resume(node int) error {
	c.processes[node].Resume()
	return nil
}
