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
)

// How slow the reader of a stream may be. Only a blocked write counts: a reader that
// catches up from far behind is not slow as long as it reads.
const (
	// maxBlocked is how long a write may block.
	maxBlocked = 10 * time.Second
	// maxBlockedBehind is how long a write may block while its reader is more than
	// maxBehind entries of the log behind.
	maxBlockedBehind = 250 * time.Millisecond
	maxBehind        = 1000
	// sendBuffer is about how many bytes the kernel buffers before a write blocks. By
	// default it would buffer several megabytes for each reader that does not read, and
	// such a reader would be noticed thousands of events too late.
	sendBuffer = 64 << 10
)

var errStopping = errors.New("the server is stopping")

// stream is an answer that is sent piece by piece, such as events. Its handler calls send;
// the watchdog in streams.go cuts off a reader that is too slow.
type stream struct {
	ctx      context.Context // ends when the client has gone, and soon after the server stops
	stopping context.Context // ends when the server stops

	w       http.ResponseWriter
	control *http.ResponseController
	conn    *clientConn // nil unless the request came through Serve
	client  string      // its address
	started time.Time

	// writeBegan is when the write in progress began, counted from started; 0 if none is.
	writeBegan atomic.Int64
	// sent is the index up to which the reader has received the events. It starts at the
	// end of the log even if the reader starts earlier: to be behind from the start is not
	// slow.
	sent atomic.Uint64
}

// send writes data at once. It blocks for as long as a reader may take.
func (st *stream) send(data []byte) error {
	if st.stopping.Err() != nil {
		return errStopping // the watchdog has bounded the writes that had begun
	}
	st.writeBegan.Store(max(1, int64(time.Since(st.started))))
	defer st.writeBegan.Store(0)
	if _, err := st.w.Write(data); err != nil {
		return err
	}
	return st.control.Flush()
}

// sendUpTo sends data, which may be empty, after which the reader is at an index.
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

// tooSlow reports whether to cut off the reader, given the last index of the log.
func (st *stream) tooSlow(applied uint64) bool {
	blocked := st.blocked()
	return blocked > maxBlocked ||
		blocked > maxBlockedBehind && applied > st.sent.Load() && applied-st.sent.Load() > maxBehind
}

// writeStream sends the headers of a stream and runs its handler.
func (s *Server) writeStream(w http.ResponseWriter, r *http.Request, resp response) {
	s.setHeader(w.Header(), cmp.Or(resp.contentType, "text/event-stream"), resp.at)
	w.Header()["X-Accel-Buffering"] = []string{"no"} // for a proxy in between, which might buffer it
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
		client: r.RemoteAddr, started: time.Now(),
	}
	st.sent.Store(resp.at.index)
	s.streams.add(st, s.watchStreams)
	defer s.streams.remove(st)
	defer func() {
		switch v := recover(); v {
		case nil:
		case http.ErrAbortHandler:
			panic(v)
		default: // too late for a problem: the headers have been sent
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

// streams are the open ones.
type streams struct {
	mu        sync.Mutex // guards what follows
	open      map[*stream]struct{}
	allClosed chan struct{} // closed when the last stream ends
}

// add starts the watchdog with the first stream. One watches all of them, and it ends
// with the last.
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

// setWriteDeadline sets the deadline of all writes, now and later, of the streams that
// match. The lock keeps their connections from serving another request meanwhile.
func (x *streams) setWriteDeadline(deadline time.Time, match func(*stream) bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for st := range x.open {
		if match(st) {
			_ = st.control.SetWriteDeadline(deadline) // every connection has deadlines
		}
	}
}

// watchStreams is the watchdog: it cuts off readers that are too slow, and all of them
// when the server stops.
func (s *Server) watchStreams(allClosed <-chan struct{}) {
	check := time.NewTicker(slowCheckPeriod)
	defer check.Stop()
	for {
		select {
		case <-check.C:
			s.disconnectSlowReaders(s.backend.Applied().Index)
		case <-s.stopping.Done():
			// send refuses to begin another write from now on.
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
