package transport

import (
	"bufio"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Raft sets a single deadline for a request and its response. A request to a lagging follower carries
// hundreds of entries or a snapshot, and on a slow link it can take longer than that deadline. Each
// retry would start from the beginning, so the request would never arrive. The deadline of a Raft
// connection therefore limits the time without progress instead of the total time.
//
// The sender cannot see that progress by itself, because a proxy may accept a whole request
// immediately. So the receiver reports it:
//
//	dialer     request ══════════════════════════════▶
//	receiver             ◀── 0xc1   ◀── 0xc1   ◀── 0xc1   ◀── response
//
// A report is sent when more bytes of the request have arrived, and while a snapshot is being installed.
// It is never sent inside a response. No response begins with that byte, because MessagePack does not
// use it.

const (
	progressByte = 0xc1
	// progressInterval is the shortest time between two reports, and before the first report.
	progressInterval = 500 * time.Millisecond
	// bytesPerDeadline is how many bytes must be written before the deadline is extended.
	bytesPerDeadline = 16 << 10
	// maxSilence limits the time without progress, however distant the deadline is. Raft's deadline for
	// a snapshot grows with its size, but a connection that a firewall has forgotten must be replaced soon.
	maxSilence = 10 * time.Second
	// snapshotRequest is the first byte of an InstallSnapshot request.
	snapshotRequest = 2
	// installTimePerByte limits how long an installation counts as progress, because the disk may hang.
	// It is about the time that Raft allows.
	installTimePerByte = 20 * time.Microsecond
)

// reportingConn is the receiver's end of a Raft connection. Raft reads a whole request
// before it writes the response, so Read and Write are never concurrent.
//
//	idle ──Read──▶ receiving ──Write──▶ idle
//	                 │   ▲
//	  Read returns   │   │ Read or Write is called, and first waits
//	  snapshot data  ▼   │ until the goroutine has ended
//	               installing: a goroutine sends the reports
type reportingConn struct {
	*conn
	next       time.Time // when the next report is due; zero until a request has begun
	isSnapshot bool      // the current request is an InstallSnapshot
	received   int       // bytes of the current request
	endInstall func()    // nil unless the state is installing
}

func (c *reportingConn) Read(p []byte) (int, error) {
	c.stopReports()
	n, err := c.conn.Read(p)
	if n == 0 || err != nil {
		return n, err
	}
	switch now := time.Now(); {
	case c.next.IsZero():
		c.isSnapshot, c.received = p[0] == snapshotRequest, 0
		c.next = now.Add(progressInterval)
	case !now.Before(c.next):
		_ = c.report() // If the dialer has left, a later Read fails.
		c.next = now.Add(progressInterval)
	}
	if c.received += n; c.isSnapshot { // Any Read may be the last, after which Raft installs the snapshot.
		c.startReports(time.Duration(c.received) * installTimePerByte)
	}
	return n, nil
}

func (c *reportingConn) Write(p []byte) (int, error) {
	c.stopReports()
	c.next = time.Time{}
	return c.conn.Write(p)
}

func (c *reportingConn) report() error {
	_, err := c.conn.Write([]byte{progressByte})
	return err
}

// startReports sends reports until stopReports is called, the limit has passed, or the transport closes.
func (c *reportingConn) startReports(limit time.Duration) {
	ctx, cancel := context.WithTimeout(c.transport.ctx, limit)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		for err := error(nil); err == nil; {
			select {
			case <-time.After(progressInterval):
				err = c.report()
			case <-ctx.Done():
				return
			}
		}
	})
	c.endInstall = func() {
		cancel()
		reporter.Wait()
	}
}

func (c *reportingConn) stopReports() {
	if c.endInstall != nil {
		c.endInstall()
		c.endInstall = nil
	}
}

// idleTimeoutConn is the dialer's end of a Raft connection. It has these states:
//
//	idle ──Write──▶ sending ──Read──▶ awaiting ──first byte of the response──▶ idle
//
// A large request can block in Write, so a goroutine reads the reports while it is being sent. That
// goroutine ends at the first byte of the response or at an error, and the next Read waits for it.
type idleTimeoutConn struct {
	*conn
	progress atomic.Pointer[time.Time]
	timeout  atomic.Int64 // duration of the most recent deadline, or 0 if there is no deadline
	written  atomic.Int64 // bytes of the current request; 0 while idle

	// These fields need no lock, because Raft's calls of Read and Write are never concurrent.
	reports *bufio.Reader
	awaited chan error // result of the goroutine; nil if none was started
}

// LastProgress returns when a slow request on this connection last made progress, or the zero time.
func (c *idleTimeoutConn) LastProgress() time.Time {
	if t := c.progress.Load(); t != nil {
		return *t
	}
	return time.Time{}
}

func (c *idleTimeoutConn) SetDeadline(t time.Time) error {
	var timeout time.Duration
	if !t.IsZero() {
		timeout = time.Until(t)
	}
	c.timeout.Store(int64(timeout))
	if timeout > maxSilence {
		t = time.Now().Add(maxSilence)
	}
	return c.conn.SetDeadline(t)
}

func (c *idleTimeoutConn) extendDeadline() error {
	timeout := time.Duration(c.timeout.Load())
	if timeout <= 0 {
		return nil
	}
	return c.conn.SetDeadline(time.Now().Add(min(timeout, maxSilence)))
}

// Write writes p in chunks and extends the deadline after each chunk.
func (c *idleTimeoutConn) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		if c.written.Load() >= bytesPerDeadline && c.awaited == nil {
			awaited := make(chan error, 1)
			c.awaited = awaited
			go func() { awaited <- c.awaitResponse() }()
		}
		var n int
		n, err = c.conn.Write(p[written:min(written+bytesPerDeadline, len(p))])
		written += n
		c.written.Add(int64(n))
		if err == nil {
			err = c.extendDeadline()
		}
	}
	return written, err
}

func (c *idleTimeoutConn) Read(p []byte) (int, error) {
	isFirst := c.written.Swap(0) > 0
	var err error
	switch {
	case c.awaited != nil:
		err, c.awaited = <-c.awaited, nil
	case isFirst:
		err = c.awaitResponse()
	}
	if err != nil {
		return 0, err
	}
	return c.reports.Read(p)
}

// awaitResponse consumes the reports that precede a response, and extends the deadline for each.
func (c *idleTimeoutConn) awaitResponse() error {
	for {
		b, err := c.reports.ReadByte()
		if err != nil {
			return err
		}
		if b != progressByte {
			return c.reports.UnreadByte()
		}
		c.progress.Store(new(time.Now()))
		if err := c.extendDeadline(); err != nil {
			return err
		}
	}
}
