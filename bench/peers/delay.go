package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"time"
)

// delays imitate a slower disk and a longer distance. They are applied outside the nodes, so that they
// are the same for every peer.
type delays struct {
	flush     time.Duration // added to every fsync and fdatasync
	roundTrip time.Duration // added between nodes, but not between a client and a node
}

// slowDisk is a peer whose nodes run under strace, which delays their flushes.
type slowDisk struct {
	peer
	delay time.Duration
}

func (s slowDisk) command(ports ports, node int, dir string) ([]string, error) {
	// With -D, the node and not strace is the child of this program. With --seccomp-bpf, the other
	// system calls keep their speed, but only in a thread that has already made a traced call. Most
	// threads of a JVM never flush, so strace also traces gettid, which each thread calls as it starts.
	strace := []string{
		"strace", "-D", "-f", "--seccomp-bpf", "-o", os.DevNull, "-e", "trace=fsync,fdatasync,gettid",
		"-e", fmt.Sprint("inject=fsync,fdatasync:delay_enter=", s.delay.Microseconds()),
	}
	args, err := s.peer.command(ports, node, dir)
	return append(strace, args...), err
}

// startRelays puts a relay in front of each node, which delays the traffic in both directions. The
// relays end with the cluster.
func (c *cluster) startRelays(delay time.Duration) error {
	for node := range c.ports.nodes {
		l, err := net.Listen("tcp", c.ports.address(node, forRelay))
		if err != nil {
			return err
		}
		context.AfterFunc(c.ctx, func() { l.Close() })
		c.running.Go(func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				go relay(conn, c.ports.address(node, c.peer.nodePort()), delay)
			}
		})
	}
	return nil
}

// relay connects a dialer to an address until either side disconnects.
func relay(dialer net.Conn, address string, delay time.Duration) {
	node, err := net.Dial("tcp", address)
	if err != nil {
		dialer.Close()
		return
	}
	go copyLate(node, dialer, delay)
	copyLate(dialer, node, delay)
}

// copyLate writes everything that it reads after a delay, and then closes to. It keeps reading during
// the delay, so the delay does not limit the bandwidth.
func copyLate(to io.WriteCloser, from io.Reader, delay time.Duration) {
	type piece struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan piece, 4096)
	go func() {
		defer close(inFlight)
		buffer := make([]byte, 64<<10)
		for {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			inFlight <- piece{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
		}
	}()
	defer to.Close()
	for p := range inFlight {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data) // If to has failed, the copy in the other direction closes from.
	}
}
