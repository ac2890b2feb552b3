package fencedstore

import (
	"bufio"
	"net"
	"os"
	"strings"
	"time"

	"leasehold/internal/process"
)

// The skeleton's Disk has a pause point before and after each call, and the Python skeleton has another
// after each unlock. If the pause file exists, the store connects to the address in that file, sends
// a line such as "before it saves report", and waits until the connection is closed. A request that
// the check has sent is in one of these states:
//
//	paused    the check keeps the connection of one point open
//	on disk   it has passed a point "before", and will reach the point "after" however slow the disk is
//	silent    it computes, or it waits for a lock of the paused request
//	finished  it has its response
//
// Only time tells the two kinds of silence apart. A wrong guess just resumes the paused request early,
// so it cannot fail a correct store. Only the trial's goroutine accepts connections. A Disk that
// connects while the listener closes gets an error, and continues.
const (
	silence   = 150 * time.Millisecond // after which a request counts as waiting for a lock
	maxPoints = 20                     // of one request
)

func (t *trial) pauseFile() string { return t.dir + ".pause" }

// pauseAt sends a write, and calls meanwhile while the write is paused at the point with the given
// number. If the write has fewer points, as in a store without the Disk, paused is false.
func (t *trial) pauseAt(point int, w write, meanwhile func(points net.Listener)) (c *call, paused bool) {
	points, err := process.Listen()
	if err != nil {
		t.stop(err)
	}
	defer points.Close()
	if err := os.WriteFile(t.pauseFile(), []byte(points.Addr().String()), 0o600); err != nil {
		t.stop(err)
	}
	defer os.Remove(t.pauseFile())

	c = t.send(w.request())
	conn, where := nextPoint(points, c, patience)
	for ; point > 0 && conn != nil; point-- {
		conn.Close()
		conn, where = nextPoint(points, c, patience)
	}
	if conn == nil {
		return c, false
	}
	defer conn.Close()
	t.note("%s, and the request is paused %s", w, where)
	meanwhile(points)
	return c, true
}

// runUntilBlocked lets a request pass its points until it has finished or stays silent.
func runUntilBlocked(points net.Listener, c *call) {
	wait := silence
	for range maxPoints {
		conn, where := nextPoint(points, c, wait)
		if conn == nil {
			return
		}
		conn.Close()
		if wait = silence; strings.HasPrefix(where, "before") {
			wait = patience
		}
	}
}

// nextPoint waits until the store reaches a point. It returns nil if the request finishes or the time
// passes first. It counts polls, so that a stall does not use up that time.
func nextPoint(points net.Listener, c *call, wait time.Duration) (conn net.Conn, where string) {
	const poll = 10 * time.Millisecond
	for ; wait > 0 && !c.finished(); wait -= poll {
		_ = points.(*net.TCPListener).SetDeadline(time.Now().Add(poll))
		if conn, err := points.Accept(); err == nil {
			_ = conn.SetDeadline(time.Now().Add(patience))
			where, _ = bufio.NewReader(conn).ReadString('\n') // if the store has died, the request fails too
			return conn, strings.TrimSpace(where)
		}
	}
	return nil, ""
}
