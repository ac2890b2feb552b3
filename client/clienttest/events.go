package clienttest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sort"
	"strings"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/render"
	"leasehold/lease"
)

// A real server uses the same values.
const (
	eventsKept      = 10_000
	heartbeatPeriod = time.Second
)

// eventLog contains the most recent events. The node's mutex guards it.
type eventLog struct {
	entries [][]lease.Event // the events of each log entry that has any, in index order
	count   int             // number of events in entries
	floor   uint64          // index of the latest entry that was dropped
	news    chan struct{}   // closed and replaced when an entry is added
}

func (l *eventLog) add(events []lease.Event) {
	if len(events) == 0 {
		return
	}
	l.entries, l.count = append(l.entries, events), l.count+len(events)
	for oldest := l.entries[0]; l.count-len(oldest) >= eventsKept; oldest = l.entries[0] {
		l.entries, l.count, l.floor = l.entries[1:], l.count-len(oldest), oldest[0].Index
	}
	close(l.news)
	l.news = make(chan struct{})
}

// checkKept returns a problem if any event after the given index has been dropped.
func (l *eventLog) checkKept(since uint64) *problem {
	if since >= l.floor {
		return nil
	}
	p := newProblem(http.StatusGone, "compacted",
		"this node keeps only the events after index %d, but the request needs the events after index %d", l.floor, since)
	p.Index = l.floor
	return p
}

func (l *eventLog) after(index uint64) [][]lease.Event {
	return l.entries[sort.Search(len(l.entries), func(i int) bool { return l.entries[i][0].Index > index }):]
}

// eventStream is the body of a response to GET /v1/events. Read fetches the events from the node, so
// a stream needs no goroutine, and a slow reader delays nobody else. Close may be called during Read.
type eventStream struct {
	ctx    context.Context // ends when the request ends or the stream is closed
	cancel context.CancelFunc
	from   link
	prefix string

	sent     uint64       // the matching events up to this index have been put into unread
	nextBeat time.Time    // when the next heartbeat is due; zero before the first
	unread   bytes.Buffer // encoded frames
	ended    bool         // unread contains the last frame
}

func newEventStream(ctx context.Context, from link, prefix string, since uint64) *eventStream {
	ctx, cancel := context.WithCancel(ctx)
	return &eventStream{ctx: ctx, cancel: cancel, from: from, prefix: prefix, sent: since}
}

func (s *eventStream) Read(p []byte) (int, error) {
	for s.unread.Len() == 0 {
		if s.ended {
			return 0, io.EOF
		}
		if err := s.from.lockConnected(s.ctx); err != nil {
			return 0, err
		}
		news := s.fetch()
		s.from.node.unlock()
		if s.unread.Len() == 0 {
			select {
			case <-news:
			case <-time.After(time.Until(s.nextBeat)):
			case <-s.ctx.Done():
			}
		}
	}
	return s.unread.Read(p)
}

func (s *eventStream) Close() error {
	s.cancel()
	return nil
}

// fetch encodes the frames that are due. It returns a channel that is closed at the next event. The
// caller must hold the node's mutex.
func (s *eventStream) fetch() <-chan struct{} {
	n := s.from.node
	if s.nextBeat.IsZero() {
		s.heartbeat() // a stream starts with a heartbeat, which tells the client its position
	}
	if p := n.events.checkKept(s.sent); p != nil {
		s.frame("compacted", p.Problem)
		s.ended = true
		return nil
	}
	for _, entry := range n.events.after(s.sent) {
		var matching []wire.Event
		for _, ev := range entry {
			if ev.Kind == lease.KindLeader || strings.HasPrefix(ev.Name, s.prefix) {
				matching = append(matching, render.Event(ev, refusals[ev.Cause].code))
			}
		}
		for i, ev := range matching {
			ev.More = i < len(matching)-1
			fmt.Fprintf(&s.unread, "id: %d\n", ev.Index)
			s.frame(ev.Kind, ev)
		}
	}
	s.sent = max(s.sent, n.index())
	if !s.nextBeat.After(time.Now()) {
		s.heartbeat()
	}
	return n.events.news
}

func (s *eventStream) heartbeat() {
	s.frame("heartbeat", wire.Heartbeat{
		Index: s.from.node.index(), Since: s.sent, Term: term, Leader: &self, Node: self.ID, ClusterID: clusterID,
	})
	s.nextBeat = time.Now().Add(heartbeatPeriod)
}

func (s *eventStream) frame(kind string, data any) {
	text, _ := json.Marshal(data) // cannot fail for the types of package wire
	fmt.Fprintf(&s.unread, "event: %s\ndata: %s\n\n", kind, text)
}
