package kubeapi

import (
	"bytes"
	"context"
	"math"
	"strings"

	"leasehold/cluster"
	"leasehold/httpapi/kube"
	"leasehold/lease"
)

// listLeases lists the selected Leases, or starts a watch if the watch parameter is set.
func listLeases(r *Request) (Response, error) {
	selection, err := r.parseSelection()
	if err != nil {
		return Response{}, err
	}
	if r.boolParam("watch") {
		return watchLeases(r, selection)
	}
	limit := r.integerParam("limit")
	pages, err := firstPage(r, selection, cluster.Linearizable)
	if err != nil {
		return Response{}, err
	}
	at, table := lease.Entry{Term: pages.first.Term, Index: pages.first.Index}, wantsTable(r.HTTP)
	if limit == 0 && pages.more {
		r.Server.CancelOnKeyRemoval()
		send := func(out Stream) error { return sendList(out, pages, table) }
		return Response{Stream: send, At: at}, nil
	}
	items, next := pages.items, ""
	if limit > 0 { // Kubernetes allows a page to be shorter than its limit
		if items, next, err = pages.take(int(min(limit, cluster.MaxPage))); err != nil {
			return Response{}, err
		}
	}
	return Response{Body: listBody(kube.NewList(items, at.Index, next), table), At: at}, nil
}

func listBody(list kube.List, table bool) any {
	if table {
		return kube.TableOf(list)
	}
	return list
}

// sendList sends one list or table with the Leases of all pages, holding one page in memory at
// a time. After an error the JSON is incomplete, so a client cannot mistake it for the whole list.
func sendList(out Stream, pages *pager, table bool) error {
	// A list does not follow the log, so its client must never count as falling behind.
	if err := out.SendUpTo(math.MaxUint64, nil); err != nil {
		return err
	}
	// The array of items or rows is the last field, so the elements go before this ending.
	const ending = "]}\n"
	var b bytes.Buffer
	appendJSON(&b, listBody(kube.NewList([]kube.Lease{}, pages.first.Index, ""), table))
	b.Truncate(b.Len() - len(ending))
	separator := ""
	err := pages.each(func(items []kube.Lease) error {
		endTurn := pages.server.TakeTurn()
		for _, l := range items {
			b.WriteString(separator)
			separator = ","
			if table {
				appendJSON(&b, kube.TableOf(kube.List{Items: []kube.Lease{l}}).Rows[0])
			} else {
				appendJSON(&b, l)
			}
		}
		endTurn()
		defer b.Reset()
		return out.Send(b.Bytes())
	})
	if err != nil {
		return err
	}
	return out.Send([]byte(ending))
}

// pager reads the selected Leases, one page of the lease table at a time.
//
// The first page has the consistency that the client requested. Later pages come from this node's
// state, which is at least as new, so a watch that starts at the index of the first page misses
// nothing.
type pager struct {
	backend   Backend
	server    Server
	ctx       context.Context
	selection selector
	query     cluster.LeaseQuery // the query for the next page

	first cluster.Read // the state that the first page came from
	items []kube.Lease // the Leases of the current page; may be empty
	more  bool         // whether another page follows
}

// firstPage returns a pager that has read the first page.
func firstPage(r *Request, selection selector, consistency cluster.Consistency) (p *pager, err error) {
	p = &pager{
		backend: r.Backend, server: r.Server, ctx: r.HTTP.Context(), selection: selection,
		query: cluster.LeaseQuery{After: r.Query["continue"], Limit: cluster.MaxPage},
	}
	namespace, name := selection.namespace.only(), selection.name.only()
	if namespace != "" {
		p.query.Prefix = namespace + "/" + name
	}
	single := namespace != "" && name != ""
	if single {
		p.query.Limit = 1 // a name sorts before all other names that it is a prefix of
	}
	p.first, err = p.read(consistency)
	p.more = p.more && !single
	return p, err
}

// read replaces the current page with the next one.
func (p *pager) read(consistency cluster.Consistency) (cluster.Read, error) {
	page, read, err := p.backend.Leases(p.ctx, p.query, consistency)
	if err != nil {
		return read, err
	}
	endTurn := p.server.TakeTurn()
	defer endTurn()
	p.items = []kube.Lease{}
	for _, view := range page.Leases {
		if view.Lease.State() == lease.Held && p.selection.selects(view.Name) {
			p.items = append(p.items, kube.Of(view.Name, view.Lease.Grant))
		}
	}
	p.more, p.query.After = page.Next != "", skipToName(page.Next, p.selection.name.only())
	return read, nil
}

// skipToName speeds up a search for one name in all namespaces. Given the last key that the search
// has seen, it returns the key after which the search continues. That key skips the leases with
// other names in the namespace of last.
func skipToName(last, name string) string {
	const afterAll = "\xff" // sorts after every character of a name
	namespace, rest, ok := strings.Cut(last, "/")
	switch {
	case !ok || name == "":
		return last
	case rest >= name:
		return namespace + "/" + afterAll
	}
	before := []byte(namespace + "/" + name)
	before[len(before)-1]--
	return max(last, string(before)+afterAll)
}

// each calls f with the current page and with every later page.
func (p *pager) each(f func([]kube.Lease) error) error {
	for {
		if err := f(p.items); err != nil || !p.more {
			return err
		}
		if _, err := p.read(cluster.Stale); err != nil {
			return err
		}
	}
}

// take returns up to limit Leases, and the name after which the list continues. That name is empty
// at the end of the list.
func (p *pager) take(limit int) (items []kube.Lease, next string, err error) {
	items = p.items
	for len(items) < limit && p.more {
		if _, err := p.read(cluster.Stale); err != nil {
			return nil, "", err
		}
		items = append(items, p.items...)
	}
	if len(items) <= limit && !p.more {
		return items, "", nil
	}
	last := items[limit-1].Metadata
	return items[:limit], last.Namespace + "/" + last.Name, nil
}
