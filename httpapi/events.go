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
	"leasehold/lease"
)

// heartbeatPeriod is how often a stream of events sends a heartbeat.
const heartbeatPeriod = time.Second

// eventsPerWrite is the most log entries that are sent in one write. It is small, so
// that a write that blocks means a slow reader.
const eventsPerWrite = 64

// The kinds of server-sent events besides those of the log.
const (
	heartbeatEvent = "heartbeat"
	compactedEvent = "compacted"
)

// compactedError: events that were asked for are no longer kept.
type compactedError struct{ since, floor uint64 }

func (e *compactedError) Error() string {
	return fmt.Sprintf("this node keeps only the events after index %d, but the request needs the events after index %d", e.floor, e.since)
}

// subscription is one reader of events.
type subscription struct {
	server *Server
	prefix string
	sent   uint64 // every event up to this index has been sent, or was not asked for
}

// events answers from the log of this node, whoever leads: what was applied was
// agreed on, and is the same everywhere.
func (s *Server) events(c *call) (response, error) {
	prefix, err := c.namePrefix("prefix")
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

// lastEventID is the header that a browser adds when it reconnects. The URL is still the
// first one, so the header overrides its since.
const lastEventID = "Last-Event-Id"

// since returns the index after which events are asked for, if the request names one.
func (c *call) since() (index uint64, given bool, err error) {
	index, err = c.integer("since", anyIndex, 0)
	if err != nil {
		return 0, false, err
	}
	_, given = c.query["since"]
	header := c.r.Header[lastEventID]
	switch len(header) {
	case 0:
		return index, given, nil
	case 1:
		index, err = parseInteger("Last-Event-ID", textproto.TrimString(header[0]), anyIndex)
		return index, err == nil, err
	}
	return 0, false, &lease.FieldError{Field: "Last-Event-ID", Detail: "is given twice"}
}

// run sends events as they happen, until the reader leaves or the server stops.
func (sub *subscription) run(out *stream) error {
	beat := time.NewTicker(heartbeatPeriod)
	defer beat.Stop()
	page := sub.server.backend.Events(sub.sent, 1)
	if err := out.send(sub.heartbeat(nil, page)); err != nil {
		return err
	}
	for heartbeatDue := false; ; {
		page = sub.server.backend.Events(sub.sent, eventsPerWrite)
		if sub.sent < page.Floor {
			return out.send(sub.compacted(page))
		}
		if err := sub.sendPage(out, page, heartbeatDue); err != nil {
			return err
		}
		news := page.News
		if page.UpTo < page.Applied.Index {
			news = closedChan // there is more already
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

// closedChan is always readable.
var closedChan = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// sendPage sends the events of a page that match, and after them a heartbeat if one is due.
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

// frames returns the events of an entry that are asked for. A new leader concerns every lease:
// each has its full TTL again. Readers who get the whole entry share its bytes, and only an entry
// that renews many leases is of more than one name.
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

// heartbeat appends a heartbeat. Its id is the index to resume from: a browser that
// reconnects knows nothing else, and may have seen no event of the log for long.
//
// Some clients take whatever has an id for an event of the log, so the id follows a colon
// and a carriage return. A browser ends a line there, as the HTML standard says, and reads
// a comment and then an id; a client that ends lines at line feeds alone reads a comment.
func (sub *subscription) heartbeat(to []byte, page fsm.EventPage) []byte {
	leader, term := sub.server.backend.Leader()
	beat := wire.Heartbeat{
		Index: page.Applied.Index, Since: sub.sent, Term: term, Leader: nodeOf(leader), Node: sub.server.nodeID,
	}
	if ids := sub.server.clusterIDs(); ids != nil {
		beat.ClusterID = ids.cluster[0]
	}
	to = append(strconv.AppendUint(append(to, ":\rid: "...), sub.sent, 10), '\n')
	return appendFrame(to, "", heartbeatEvent, beat)
}

func (sub *subscription) compacted(page fsm.EventPage) []byte {
	p, _ := problem(&compactedError{sub.sent, page.Floor})
	return appendFrame(nil, "", compactedEvent, p)
}

// eventFrames writes the events of one entry, each as
//
//	id: INDEX
//	event: KIND
//	data: {…}
//
// and an empty line. All of them have the index of the entry as their id.
func eventFrames(events []lease.Event) []byte {
	var b []byte
	for i, ev := range events {
		data := eventOf(ev)
		data.More = i < len(events)-1
		b = appendFrame(b, strconv.FormatUint(ev.Index, 10), data.Kind, data)
	}
	return slices.Clip(b)
}

// appendFrame appends one server-sent event. JSON has no line breaks of its own.
func appendFrame(b []byte, id, kind string, data any) []byte {
	if id != "" {
		b = append(append(append(b, "id: "...), id...), '\n')
	}
	b = append(append(append(b, "event: "...), kind...), "\ndata: "...)
	w := bytes.NewBuffer(b)
	encodeJSON(w, data)
	w.WriteByte('\n')
	return w.Bytes()
}

func eventOf(ev lease.Event) wire.Event {
	w := wire.Event{
		Index: ev.Index, Term: ev.Term, At: wallTime(ev.At), Kind: string(ev.Kind),
		Holder: ev.Holder, RequestID: ev.RequestID, Token: ev.Token, Place: ev.Place,
		LockDelayMillis: ev.Delay.Milliseconds(), Why: ev.Why(),
	}
	w.Reason, w.By = lease.ReadReason(ev.Reason)
	switch {
	case ev.Kind == lease.KindLeader:
		w.Node = ev.Name
	case ev.Register:
		w.Register = ev.Name
	default:
		w.Name = ev.Name
	}
	if ev.Cause != nil {
		w.Cause = causeOf(ev.Cause)
	}
	return w
}

// causeOf returns the code of a refusal: the one that the client got, or that of
// leaderCauses if the leader proposed the entry by itself.
func causeOf(err error) string {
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
}
