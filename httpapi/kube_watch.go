package httpapi

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"leasehold/cluster"
	"leasehold/fsm"
	"leasehold/httpapi/kube"
	"leasehold/lease"
)

// kubeWatch sends each change of a Lease. Any node does it, for what was applied was agreed on. What
// there was before is read from the leader, as in a list, unless the program takes any state ("0").
func (s *Server) kubeWatch(c *call, selection kubeSelection) (response, error) {
	w := &kubeWatcher{server: s, call: c, selection: selection, table: wantsTable(c.r), initialEnd: c.kubeBool("sendInitialEvents")}
	from, err := c.integer("resourceVersion", anyIndex, 0)
	if err != nil {
		return response{}, err
	}
	seconds, err := c.integer("timeoutSeconds", kubeCount, 0)
	if err != nil {
		return response{}, err
	}
	w.lasts = time.Duration(seconds) * time.Second
	if from == 0 || w.initialEnd {
		consistency := cluster.Linearizable
		if c.query["resourceVersion"] == "0" {
			consistency = cluster.Stale
		}
		pages, err := s.kubePages(c, selection, consistency)
		if err != nil {
			return response{}, err
		}
		from = pages.first.Index
		if w.initialEnd || c.query["sendInitialEvents"] == "" {
			w.initial = pages
		}
	}
	page := s.backend.Events(from, 1)
	if from < page.Floor {
		return response{}, &compactedError{from, page.Floor}
	}
	c.cancelOnKeyRemoval()
	w.sent = from
	return response{stream: w.run, at: positionOf(page.Applied), contentType: "application/json"}, nil
}

// kubeWatcher is one reader of changes.
type kubeWatcher struct {
	server     *Server
	call       *call
	selection  kubeSelection
	table      bool
	initial    *kubePages // the Leases to send first; may be nil
	initialEnd bool
	lasts      time.Duration // 0: until the reader leaves
	sent       uint64        // every change up to this index has been sent
}

// sendInitial sends the Leases that exist when the watch begins.
func (w *kubeWatcher) sendInitial(out *stream) error {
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
		return out.sendUpTo(w.sent, b.Bytes())
	})
}

func (w *kubeWatcher) run(out *stream) error {
	if w.initial != nil {
		if err := w.sendInitial(out); err != nil {
			return err
		}
	}
	var b bytes.Buffer
	if w.initialEnd {
		encodeJSON(&b, kube.InitialEnd(w.sent))
	}
	// Even without data this flushes the headers, for which the Watch call of client-go waits.
	if err := out.send(b.Bytes()); err != nil {
		return err
	}
	var over <-chan time.Time
	if w.lasts > 0 {
		timer := time.NewTimer(w.lasts)
		defer timer.Stop()
		over = timer.C
	}
	for {
		page := w.server.backend.Events(w.sent, eventsPerWrite)
		b.Reset()
		if w.sent < page.Floor {
			p, _ := problem(&compactedError{w.sent, page.Floor})
			encodeJSON(&b, kube.Change{Type: "ERROR", Object: kube.NewStatus(p.Status, false, p.Detail)})
			return out.send(b.Bytes())
		}
		for _, e := range page.Entries {
			w.writeEntry(&b, e)
		}
		w.sent = max(w.sent, page.UpTo)
		if err := out.sendUpTo(w.sent, b.Bytes()); err != nil {
			return err
		}
		news := page.News
		if page.UpTo < page.Applied.Index {
			news = closedChan // there is more already
		}
		select {
		case <-out.ctx.Done():
			return nil
		case <-over:
			return nil
		case <-news:
		}
	}
}

// The kinds of events that change a Lease.
var (
	kubeMakes = []lease.Kind{lease.KindGranted, lease.KindRenewed}
	kubeEnds  = []lease.Kind{lease.KindReleased, lease.KindExpired, lease.KindReclaimed, lease.KindRevoked}
)

// writeEntry writes what an entry has done to Leases. A program that is cut off resumes from the
// resourceVersion that it got last. So that is of the entry, though the Lease may have been renewed
// since, and of the entry before while there is more of this one.
func (w *kubeWatcher) writeEntry(b *bytes.Buffer, entry *fsm.EventEntry) {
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
func (w *kubeWatcher) changeOf(e lease.Event) (kind string, l kube.Lease) {
	switch {
	case e.Register || !w.selection.selects(e.Name):
	case slices.Contains(kubeEnds, e.Kind):
		return "DELETED", kube.Ended(e)
	case slices.Contains(kubeMakes, e.Kind):
		view, _, err := w.server.backend.Lease(w.call.r.Context(), e.Name, cluster.Stale)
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

func (w *kubeWatcher) write(b *bytes.Buffer, what string, l kube.Lease) {
	change := kube.Change{Type: what, Object: l}
	if w.table {
		change.Object = kube.TableOf(kube.List{Items: []kube.Lease{l}})
	}
	encodeJSON(b, change)
}
