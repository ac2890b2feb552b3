package kubeapi

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"time"

	"leasehold/cluster"
	"leasehold/fsm"
	"leasehold/httpapi/kube"
	"leasehold/lease"
)

// entriesPerWrite is the maximum number of log entries whose changes are sent in one write.
const entriesPerWrite = 64

// closedChan is always ready to be received from.
var closedChan = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// watchLeases streams the changes of the selected Leases. Any node can send the changes, because
// applied entries are committed. If the watch begins with the existing Leases, they are read
// linearizably from the leader, as for a list. With resourceVersion=0 the client accepts stale
// data, so they are read locally.
func watchLeases(r *Request, selection selector) (Response, error) {
	w := &watcher{backend: r.Backend, server: r.Server, selection: selection, table: wantsTable(r.HTTP), initialEnd: r.boolParam("sendInitialEvents")}
	w.timeout = time.Duration(r.integerParam("timeoutSeconds")) * time.Second
	from := r.integerParam("resourceVersion")
	if from == 0 || w.initialEnd {
		consistency := cluster.Linearizable
		if r.Query["resourceVersion"] == "0" {
			consistency = cluster.Stale
		}
		pages, err := firstPage(r, selection, consistency)
		if err != nil {
			return Response{}, err
		}
		from = pages.first.Index
		if w.initialEnd || r.Query["sendInitialEvents"] == "" {
			w.initial = pages
		}
	}
	page := r.Backend.Events(from, 1)
	if from < page.Floor {
		return Response{}, r.Server.Compacted(from, page.Floor)
	}
	w.ctx = r.Server.CancelOnKeyRemoval()
	w.sent = from
	return Response{Stream: w.run, At: page.Applied}, nil
}

// watcher is the state of one watch.
type watcher struct {
	backend   Backend
	server    Server
	ctx       context.Context // the context of the request
	selection selector
	// table is set if the client wants each Lease as a kube.Table.
	table   bool
	initial *pager // the Leases to send first; may be nil
	// initialEnd is set if the client wants a bookmark after the initial Leases.
	initialEnd bool
	timeout    time.Duration // 0 means that the watch lasts until the client disconnects
	sent       uint64        // every change up to this index has been sent
}

// sendInitial sends the Leases that exist when the watch begins.
func (w *watcher) sendInitial(out Stream) error {
	pages := w.initial
	w.initial = nil // free the memory, because the watch may last a long time
	var b bytes.Buffer
	return pages.each(func(items []kube.Lease) error {
		b.Reset()
		endTurn := w.server.TakeTurn()
		for _, l := range items {
			// A later page may be newer than the start of the watch. Report the version at the
			// start, so that a client that resumes from it misses no change.
			if version, _ := strconv.ParseUint(l.Metadata.ResourceVersion, 10, 64); version > w.sent {
				l.Metadata.ResourceVersion = strconv.FormatUint(w.sent, 10)
			}
			w.write(&b, "ADDED", l)
		}
		endTurn()
		return out.SendUpTo(w.sent, b.Bytes())
	})
}

// run sends changes until the client disconnects, the timeout passes or the server stops.
func (w *watcher) run(out Stream) error {
	if w.initial != nil {
		if err := w.sendInitial(out); err != nil {
			return err
		}
	}
	var b bytes.Buffer
	if w.initialEnd {
		appendJSON(&b, kube.InitialEnd(w.sent))
	}
	// Even without data this flushes the headers, for which the Watch call of client-go waits.
	if err := out.Send(b.Bytes()); err != nil {
		return err
	}
	var timedOut <-chan time.Time
	if w.timeout > 0 {
		timer := time.NewTimer(w.timeout)
		defer timer.Stop()
		timedOut = timer.C
	}
	for {
		page := w.backend.Events(w.sent, entriesPerWrite)
		b.Reset()
		if w.sent < page.Floor {
			p := w.server.Problem(w.server.Compacted(w.sent, page.Floor))
			appendJSON(&b, kube.Change{Type: "ERROR", Object: kube.NewStatus(p.Status, false, p.Detail)})
			return out.Send(b.Bytes())
		}
		for _, e := range page.Entries {
			w.writeEntry(&b, e)
		}
		w.sent = max(w.sent, page.UpTo)
		if err := out.SendUpTo(w.sent, b.Bytes()); err != nil {
			return err
		}
		news := page.News
		if page.UpTo < page.Applied.Index {
			news = closedChan // more entries have already been applied
		}
		select {
		case <-out.Done():
			return nil
		case <-timedOut:
			return nil
		case <-news:
		}
	}
}

// These kinds of events create or modify a Lease (activeKinds), or delete it (endingKinds).
var (
	activeKinds = []lease.Kind{lease.KindGranted, lease.KindRenewed}
	endingKinds = []lease.Kind{lease.KindReleased, lease.KindExpired, lease.KindReclaimed, lease.KindRevoked}
)

// writeEntry writes the changes that one log entry has made to Leases.
//
// A client that loses its connection resumes from the last resourceVersion that it received. So the
// version of a change is the index of its entry, even if the Lease has been renewed since. If an
// entry has several changes, all except the last get the preceding index, so that a client that has
// received only some of them receives the entry again.
func (w *watcher) writeEntry(b *bytes.Buffer, entry *fsm.EventEntry) {
	var leases []kube.Lease
	var kinds []string
	for _, e := range entry.Events {
		if kind, l := w.changeOf(e); kind != "" {
			leases, kinds = append(leases, l), append(kinds, kind)
		}
	}
	for i, l := range leases {
		version := entry.Index
		if i < len(leases)-1 {
			version--
		}
		l.Metadata.ResourceVersion = strconv.FormatUint(version, 10)
		w.write(b, kinds[i], l)
	}
}

// changeOf returns the change that an event has made to a Lease. kind is empty if the watch does
// not report the event.
func (w *watcher) changeOf(e lease.Event) (kind string, l kube.Lease) {
	switch {
	case e.Register || !w.selection.selects(e.Name):
	case slices.Contains(endingKinds, e.Kind):
		return "DELETED", kube.Ended(e)
	case slices.Contains(activeKinds, e.Kind):
		view, _, err := w.backend.Lease(w.ctx, e.Name, cluster.Stale)
		if err != nil || view.Lease.State() != lease.Held || view.Lease.Grant.Token != e.Token {
			break // the grant has ended since, and a later event reports that
		}
		if kind = "MODIFIED"; e.Kind == lease.KindGranted {
			kind = "ADDED"
		}
		return kind, kube.Of(e.Name, view.Lease.Grant)
	}
	return "", l
}

func (w *watcher) write(b *bytes.Buffer, changeType string, l kube.Lease) {
	change := kube.Change{Type: changeType, Object: l}
	if w.table {
		change.Object = kube.TableOf(kube.List{Items: []kube.Lease{l}})
	}
	appendJSON(b, change)
}
