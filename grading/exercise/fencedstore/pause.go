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
	poll      = 10 * time.Millisecond  // between two checks of a request
	maxPoints = 20                     // of one request
)

func (t *trial) pauseFile() string { return t.dir + ".pause" }

// point selects a pause point of a request.
type point struct {
	number int    // counted from 0
	prefix string // only the points whose line begins with the prefix are counted
}

const beforeLoad, beforeSave, afterSave = "before it loads", "before it saves", "after it has saved"

// counts reports whether the point with the given line is counted. To save time, a write is not paused
// before a load: after the load, it holds the same locks and has changed nothing. A read is paused
// there, because a write may remove the file that the read has chosen.
func (p point) counts(op operation, where string) bool {
	if _, isWrite := op.(write); isWrite && strings.HasPrefix(where, beforeLoad) {
		return false
	}
	return strings.HasPrefix(where, p.prefix)
}

// enablePoints makes the store wait at every pause point, until disable is called.
func (t *trial) enablePoints() (points net.Listener, disable func()) {
	points, err := process.Listen()
	if err != nil {
		t.stop(err)
	}
	if err := os.WriteFile(t.pauseFile(), []byte(points.Addr().String()), 0o600); err != nil {
		points.Close()
		t.stop(err)
	}
	return points, func() {
		os.Remove(t.pauseFile())
		points.Close()
	}
}

// pauseAt sends a request, and calls meanwhile while the request is paused at a point. If the request
// has fewer points, as in a store without the Disk, paused is false.
func (t *trial) pauseAt(p point, op operation, meanwhile func(points net.Listener)) (c *call, paused bool) {
	points, disable := t.enablePoints()
	defer disable()
	c = t.send(op.request())
	for range maxPoints {
		conn, where := nextPoint(points, c, patience)
		if conn == nil {
			break
		}
		if p.counts(op, where) {
			p.number--
		}
		if p.number < 0 {
			defer conn.Close()
			t.note("%s, and the request is paused %s", op, where)
			meanwhile(points)
			return c, true
		}
		conn.Close()
	}
	return c, false
}

// killAfterResponse sends a write, and kills the store once it has responded. It delays every save,
// so a save that the response does not wait for never happens.
func (t *trial) killAfterResponse(w write) *call {
	points, disable := t.enablePoints()
	defer disable()
	c := t.send(w.request())
	for range maxPoints {
		conn, where := nextPoint(points, c, patience)
		if conn == nil {
			break
		}
		if strings.HasPrefix(where, beforeSave) {
			for range silence / poll {
				time.Sleep(poll)
			}
		}
		if c.finished() {
			defer conn.Close()
			break
		}
		conn.Close()
	}
	if c.finished() && c.err == nil {
		t.store.Kill()
	}
	return c
}

// sendMeanwhile sends a request while another is paused, and lets it get as far as it can.
func (t *trial) sendMeanwhile(points net.Listener, op operation) *call {
	t.note("meanwhile, %s", op)
	c := t.send(op.request())
	runUntilBlocked(points, c)
	return c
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
