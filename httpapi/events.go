package httpapi

import (
	"bytes"
	"errors"
	"fmt"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"time"

	"leasehold/fsm"
	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/decode"
	"leasehold/httpapi/wire/render"
	"leasehold/lease"
)

// heartbeatPeriod is how often an event stream sends a heartbeat.
const heartbeatPeriod = time.Second

// entriesPerWrite is the maximum number of log entries whose events are sent in one write. It is
// small, so that a blocked write indicates a slow reader.
const entriesPerWrite = 64

// These kinds of server-sent events do not come from the log.
const (
	heartbeatEvent = "heartbeat"
	compactedEvent = "compacted"
)

// compactedError reports that a client wants the events after index since, but the node keeps only
// the events after index floor.
type compactedError struct{ since, floor uint64 }

func (e *compactedError) Error() string {
	return fmt.Sprintf("this node keeps only the events after index %d, but the request needs the events after index %d", e.floor, e.since)
}

// subscription is the state of one client of GET /v1/events.
type subscription struct {
	server *Server
	prefix string
	sent   uint64 // every matching event up to this index has been sent
}

// events streams the events of the entries that this node has applied. Any node can serve the
// stream, because applied entries are committed and therefore identical on all nodes.
func (s *Server) events(c *call) (response, error) {
	prefix, err := decode.Prefix("prefix", c.query["prefix"])
	if err != nil {
		return response{}, err
	}
	since, given, err := c.since()
	if err != nil {
		return response{}, err
	}
	page := s.backend.Events(since, 1)
	if !given {
		since = page.Applied.Index
	}
	if since < page.Floor {
		return response{}, &compactedError{since, page.Floor}
	}
	c.cancelOnKeyRemoval()
	sub := &subscription{server: s, prefix: prefix, sent: since}
	return response{stream: sub.run, at: positionOf(page.Applied)}, nil
}

// lastEventID is the header that a browser adds when it reconnects. The browser reuses the original
// URL, so the header overrides the since parameter.
const lastEventID = "Last-Event-Id"

// since returns the index after which the client wants events, and whether the request specifies
// that index.
func (c *call) since() (index uint64, given bool, err error) {
	index, err = c.integer("since", decode.AnyIndex, 0)
	if err != nil {
		return 0, false, err
	}
	_, given = c.query["since"]
	header := c.r.Header[lastEventID]
	switch len(header) {
	case 0:
		return index, given, nil
	case 1:
		index, err = decode.Integer("Last-Event-ID", textproto.TrimString(header[0]), decode.AnyIndex)
		return index, err == nil, err
	}
	return 0, false, &lease.FieldError{Field: "Last-Event-ID", Detail: "is given twice"}
}

// run sends events as they happen, until the client disconnects or the server stops.
func (sub *subscription) run(out *stream) error {
	beat := time.NewTicker(heartbeatPeriod)
	defer beat.Stop()
	page := sub.server.backend.Events(sub.sent, 1)
	if err := out.send(sub.heartbeat(nil, page)); err != nil {
		return err
	}
	for heartbeatDue := false; ; {
		page = sub.server.backend.Events(sub.sent, entriesPerWrite)
		if sub.sent < page.Floor {
			return out.send(sub.compacted(page))
		}
		if err := sub.sendPage(out, page, heartbeatDue); err != nil {
			return err
		}
		news := page.News
		if page.UpTo < page.Applied.Index {
			news = closedChan // more entries have already been applied
		}
		select {
		case <-out.ctx.Done():
			return nil
		case <-beat.C:
			heartbeatDue = true
		case <-news:
			heartbeatDue = false
		}
	}
}

// closedChan is always ready to be received from.
var closedChan = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// sendPage sends the matching events of a page, followed by a heartbeat if heartbeatDue is set.
func (sub *subscription) sendPage(out *stream, page fsm.EventPage, heartbeatDue bool) error {
	sub.sent = max(sub.sent, page.UpTo)
	if len(page.Entries) == 1 && !heartbeatDue {
		return out.sendUpTo(sub.sent, sub.frames(page.Entries[0]))
	}
	b := buffers.Get().(*bytes.Buffer)
	defer buffers.Put(b)
	b.Reset()
	for _, e := range page.Entries {
		b.Write(sub.frames(e))
		if b.Len() >= writePiece { // one entry may have hundreds of events
			if err := out.sendUpTo(e.Index, b.Bytes()); err != nil {
				return err
			}
			b.Reset()
		}
	}
	if heartbeatDue {
		b.Write(sub.heartbeat(b.AvailableBuffer(), page))
	}
	return out.sendUpTo(sub.sent, b.Bytes())
}

// frames returns the encoded events of an entry that match the subscription's prefix. A leader
// change always matches, because it restarts the TTL of every lease.
//
// Subscribers that receive all events of an entry share one encoding. That is the usual case,
// because only an entry that renews many leases or involves slots has events for more than one name.
func (sub *subscription) frames(e *fsm.EventEntry) []byte {
	if sub.prefix == "" {
		return e.Encoded(eventFrames)
	}
	var matching []lease.Event
	for _, ev := range e.Events {
		if ev.Kind == lease.KindLeader || strings.HasPrefix(ev.Name, sub.prefix) {
			matching = append(matching, ev)
		}
	}
	if len(matching) == len(e.Events) {
		return e.Encoded(eventFrames)
	}
	return eventFrames(matching)
}

// heartbeat appends a heartbeat event. Its ID is the index to resume from. A browser that
// reconnects sends only the last ID that it has seen, and it may not have received a log event for
// a long time. The ID is hidden, because some clients treat every event that has an ID as a log event.
func (sub *subscription) heartbeat(to []byte, page fsm.EventPage) []byte {
	leader, term := sub.server.backend.Leader()
	beat := wire.Heartbeat{
		Index: page.Applied.Index, Since: sub.sent, Term: term, Leader: nodeOf(leader), Node: sub.server.nodeID,
	}
	if ids := sub.server.clusterIDs(); ids != nil {
		beat.ClusterID = ids.cluster[0]
	}
	return appendFrame(appendHiddenID(to, sub.sent), heartbeatEvent, beat)
}

// compacted returns the last event of a stream whose next events are no longer kept.
func (sub *subscription) compacted(page fsm.EventPage) []byte {
	p, _ := problem(&compactedError{sub.sent, page.Floor})
	return appendFrame(nil, compactedEvent, p)
}

// eventFrames encodes the events of one log entry. Each event has the form
//
//	id: INDEX
//	event: KIND
//	data: {…}
//
// and ends with an empty line. The ID of every event is the index of the entry. A browser resumes
// after the last ID that it has seen, so it would miss the rest of an entry if the connection broke.
// Each event but the last therefore also has a hidden ID, which is the previous index.
func eventFrames(events []lease.Event) []byte {
	var b []byte
	for i, ev := range events {
		data := render.Event(ev, causeOf(ev.Cause))
		data.More = i < len(events)-1
		b = appendID(b, ev.Index)
		if data.More {
			b = appendHiddenID(b, ev.Index-1)
		}
		b = appendFrame(b, data.Kind, data)
	}
	return slices.Clip(b)
}

func appendID(b []byte, index uint64) []byte {
	return append(strconv.AppendUint(append(b, "id: "...), index, 10), '\n')
}

// appendHiddenID appends an ID line that starts with a colon and a carriage return. A browser ends a
// line at the carriage return, as the HTML standard requires. So it reads a comment and then an ID,
// which replaces any earlier ID. A client that ends lines only at line feeds reads just a comment.
func appendHiddenID(b []byte, index uint64) []byte { return appendID(append(b, ":\r"...), index) }

// appendFrame appends the lines of a server-sent event that follow its ID. The encoded JSON contains
// no line breaks, so it fits in a single data line.
func appendFrame(b []byte, kind string, data any) []byte {
	b = append(append(append(b, "event: "...), kind...), "\ndata: "...)
	w := bytes.NewBuffer(b)
	encodeJSON(w, data)
	w.WriteByte('\n')
	return w.Bytes()
}

// causeOf returns the code of a refusal, or "" for nil. For a client's command, this is the code that
// the client received. For a command that the leader proposed on its own, the code comes from
// leaderCauses.
func causeOf(err error) string {
	if err == nil {
		return ""
	}
	for _, c := range leaderCauses {
		if errors.Is(err, c.err) {
			return c.code
		}
	}
	p, _ := problem(err)
	return p.Code
}

var leaderCauses = []struct {
	err  error
	code string
}{
	{lease.ErrRenewed, "renewed"},
	{lease.ErrOldTerm, "old_term"},
	{lease.ErrNotCooling, "not_cooling"},
	{lease.ErrNotQueued, "not_queued"},
	{lease.ErrNotReady, "no_free_slot"},
}
