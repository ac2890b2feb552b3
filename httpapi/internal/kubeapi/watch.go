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

// watchLeases sends each change of a Lease. Any node does it, for what was applied was agreed on. What
// there was before is read from the leader, as in a list, unless the program takes any state ("0").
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

// watcher is one reader of changes.
type watcher struct {
	backend    Backend
	server     Server
	ctx        context.Context // the context of the request
	selection  selector
	table      bool
	initial    *pager // the Leases to send first; may be nil
	initialEnd bool
	timeout    time.Duration // 0: until the reader leaves
	sent       uint64        // every change up to this index has been sent
}

// sendInitial sends the Leases that exist when the watch begins.
func (w *watcher) sendInitial(out Stream) error {
	pages := w.initial
	w.initial = nil // the watch may last long
	var b bytes.Buffer
	return pages.each(func(items []kube.Lease) error {
		b.Reset()
		for _, l := range items {
			if version, _ := strconv.ParseUint(l.Metadata.ResourceVersion, 10, 64); version > w.sent { // the list took a while
				l.Metadata.ResourceVersion = strconv.FormatUint(w.sent, 10)
			}
			w.write(&b, "ADDED", l)
		}
		return out.SendUpTo(w.sent, b.Bytes())
	})
}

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
			news = closedChan // there is more already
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

// The kinds of events that change a Lease.
var (
	activeKinds = []lease.Kind{lease.KindGranted, lease.KindRenewed}
	endingKinds = []lease.Kind{lease.KindReleased, lease.KindExpired, lease.KindReclaimed, lease.KindRevoked}
)

// writeEntry writes what an entry has done to Leases. A program that is cut off resumes from the
// resourceVersion that it got last. So that is of the entry, though the Lease may have been renewed
// since, and of the entry before while there is more of this one.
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

// changeOf returns what an event has made of a Lease, no kind if it is none of this watch.
func (w *watcher) changeOf(e lease.Event) (kind string, l kube.Lease) {
	switch {
	case e.Register || !w.selection.selects(e.Name):
	case slices.Contains(endingKinds, e.Kind):
		return "DELETED", kube.Ended(e)
	case slices.Contains(activeKinds, e.Kind):
		view, _, err := w.backend.Lease(w.ctx, e.Name, cluster.Stale)
		if err != nil || view.Lease.State() != lease.Held || view.Lease.Grant.Token != e.Token {
			break // a later event tells what has become of it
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
