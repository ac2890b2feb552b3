package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"leasehold/internal/overload"
)

// These constants define when the reader of a stream is too slow. Only a blocked write counts: a
// reader that is far behind is not too slow as long as it keeps reading.
const (
	// maxBlocked is how long a write may block.
	maxBlocked = 10 * time.Second
	// maxBlockedBehind is how long a write may block while the reader is more than maxBehind log
	// entries behind.
	maxBlockedBehind = 250 * time.Millisecond
	maxBehind        = 1000
	// sendBuffer is roughly how many bytes the kernel buffers before a write blocks. By default the
	// kernel would buffer several megabytes for each reader that has stopped, and the server would
	// detect such a reader thousands of events too late.
	sendBuffer = 64 << 10
)

var errStopping = errors.New("the server is stopping")

// stream is a response that is sent incrementally, such as a stream of events. Its handler calls
// send, and the watchdog (watchStreams) disconnects a reader that is too slow.
type stream struct {
	ctx      context.Context // ends when the client disconnects, or soon after the server stops
	stopping context.Context // ends when the server stops

	w         http.ResponseWriter
	control   *http.ResponseController
	conn      *clientConn // nil unless the request came through Serve
	client    string      // the client's address
	started   time.Time
	turns     *overload.Turns
	hasWaited bool // the latest write took longer than a turn; only send uses it

	// writeBegan is when the current write began, in nanoseconds since started. It is 0 between
	// writes.
	writeBegan atomic.Int64
	// sent is the index up to which the reader has received the events. It starts at the last
	// applied index even if the reader requests older events, because a reader that starts behind
	// is not slow.
	sent atomic.Uint64
}

// send writes and flushes data. It blocks until the connection accepts the data or the write
// deadline passes.
func (st *stream) send(data []byte) error {
	// One event can wake thousands of streams, whose main cost is the write. A stream that waits for
	// its reader costs little, and would waste its turn.
	if !st.hasWaited {
		endTurn := st.turns.Take(overload.ShortTurn)
		defer endTurn()
	}
	defer func(began time.Time) { st.hasWaited = time.Since(began) > overload.ShortTurn }(time.Now())
	if st.stopping.Err() != nil {
		return errStopping // begin no new write: stopGrace is only for the writes in progress
	}
	st.writeBegan.Store(max(1, int64(time.Since(st.started))))
	defer st.writeBegan.Store(0)
	if _, err := st.w.Write(data); err != nil {
		return err
	}
	return st.control.Flush()
}

// sendUpTo sends data, which may be empty, and records that the reader has now received all events
// up to index.
func (st *stream) sendUpTo(index uint64, data []byte) error {
	if len(data) > 0 {
		if err := st.send(data); err != nil {
			return err
		}
	}
	if index > st.sent.Load() {
		st.sent.Store(index)
	}
	return nil
}

// blocked returns how long the write in progress has made no progress.
func (st *stream) blocked() time.Duration {
	if st.conn != nil {
		return st.conn.stalled()
	}
	began := st.writeBegan.Load()
	if began == 0 {
		return 0
	}
	return time.Since(st.started) - time.Duration(began)
}

// tooSlow reports whether the reader must be disconnected, given the last applied index.
func (st *stream) tooSlow(applied uint64) bool {
	blocked := st.blocked()
	return blocked > maxBlocked ||
		blocked > maxBlockedBehind && applied > st.sent.Load() && applied-st.sent.Load() > maxBehind
}

// writeStream sends the headers of a stream and runs its handler.
func (s *Server) writeStream(w http.ResponseWriter, c *call, resp response) {
	r := c.r
	s.setHeader(w.Header(), c, cmp.Or(resp.contentType, "text/event-stream"), resp.at)
	w.Header()["X-Accel-Buffering"] = []string{"no"} // tells a proxy not to buffer the stream
	w.WriteHeader(http.StatusOK)
	if r.Method == http.MethodHead {
		return
	}
	conn, _ := r.Context().Value(connKey{}).(*clientConn)
	if conn != nil {
		conn.limitBuffer(sendBuffer)
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(s.stopping, cancel)()
	st := &stream{
		ctx: ctx, stopping: s.stopping, w: w, control: http.NewResponseController(w), conn: conn,
		client: r.RemoteAddr, started: time.Now(), turns: s.streamTurns,
	}
	st.sent.Store(resp.at.index)
	s.streams.add(st, s.watchStreams)
	defer s.streams.remove(st)
	defer func() {
		switch v := recover(); v {
		case nil:
		case http.ErrAbortHandler:
			panic(v)
		default: // the headers have been sent, so it is too late to send a problem
			s.log.Error("panic while serving a stream", "path", r.URL.Path, "panic", v, "stack", string(debug.Stack()))
			panic(http.ErrAbortHandler)
		}
	}()
	if err := resp.stream(st); err != nil {
		s.log.Debug("a stream has ended", "client", st.client, "reason", err)
	}
}

const (
	// slowCheckPeriod is how often the watchdog looks for slow readers.
	slowCheckPeriod = 100 * time.Millisecond
	// stopGrace is how long the writes in progress may take when the server stops.
	stopGrace = 250 * time.Millisecond
)

// streams is the set of open streams.
type streams struct {
	mu        sync.Mutex // guards what follows
	open      map[*stream]struct{}
	allClosed chan struct{} // closed when the last stream ends
}

// add adds a stream. One watchdog goroutine watches all streams: it starts with the first stream
// and exits when the last stream ends.
func (x *streams) add(st *stream, watch func(allClosed <-chan struct{})) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if len(x.open) == 0 {
		x.open, x.allClosed = make(map[*stream]struct{}), make(chan struct{})
		go watch(x.allClosed)
	}
	x.open[st] = struct{}{}
}

func (x *streams) remove(st *stream) {
	x.mu.Lock()
	defer x.mu.Unlock()
	delete(x.open, st)
	if len(x.open) == 0 {
		close(x.allClosed)
	}
}

func (x *streams) count() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.open)
}

// setWriteDeadline sets the deadline for the current and all later writes of the matching streams.
// While the lock is held, no stream can be removed, so the deadline cannot affect a later request
// on the same connection.
func (x *streams) setWriteDeadline(deadline time.Time, match func(*stream) bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for st := range x.open {
		if match(st) {
			_ = st.control.SetWriteDeadline(deadline) // every real connection supports deadlines
		}
	}
}

// watchStreams is the watchdog. It disconnects readers that are too slow, and disconnects all
// readers when the server stops.
func (s *Server) watchStreams(allClosed <-chan struct{}) {
	check := time.NewTicker(slowCheckPeriod)
	defer check.Stop()
	for {
		select {
		case <-check.C:
			s.disconnectSlowReaders(s.backend.Applied().Index)
		case <-s.stopping.Done():
			// From now on, send refuses to begin a write.
			s.streams.setWriteDeadline(time.Now().Add(stopGrace), func(*stream) bool { return true })
			return
		case <-allClosed:
			return
		}
	}
}

func (s *Server) disconnectSlowReaders(applied uint64) {
	s.streams.setWriteDeadline(time.Now(), func(st *stream) bool {
		slow := st.tooSlow(applied)
		if slow {
			s.log.Info("disconnected a client that reads its stream too slowly",
				"client", st.client, "blocked", st.blocked(), "place", st.sent.Load(), "applied", applied)
		}
		return slow
	})
}
