package client

import (
	"errors"
	"fmt"

	"leasehold/httpapi/wire"
)

// A refused renewal is not the only sign that a grant has ended. This file finds the other signs in
// responses and events, and passes them to the [grantTracker] before the program sees the response.
//
// A name has at most one live grant, and a token is the log index of its grant. Every sign therefore
// has the same form: all grants of a name up to some token have ended. A sign from a stale read or an
// old event is still true. It has no effect on a later grant, whose token is higher.
//
// A lease and its slots exclude each other, so a grant of one kind also shows that the older grants of
// the other kind have ended.

// ending says that the grants of a name in one cluster have ended, up to and including a token.
type ending struct {
	name, cluster string
	token         uint64
	slots         bool // the ending concerns all slots of the name, and not the name itself

	// The remaining fields become those of the [LostError]. how and index describe only the grant with
	// exactly that token.
	how    string
	index  uint64
	detail string
	cause  error
}

// sawGrant reports that a grant was made, so every older grant of the lease has ended.
func (api *API) sawGrant(name, cluster string, token uint64) {
	if token > 0 {
		base := baseName(name)
		api.tracker.sawEnding(ending{name: name, cluster: cluster, token: token - 1})
		api.tracker.sawEnding(ending{name: base, cluster: cluster, token: token - 1, slots: base == name})
	}
}

// sawEnded reports how one grant has ended.
func (api *API) sawEnded(name, cluster string, last wire.Last) {
	api.tracker.sawEnding(ending{name: name, cluster: cluster, token: last.Token, how: last.How, index: last.Index, detail: last.Why})
}

// sawState reports the state that a lease had at l.Index.
func (api *API) sawState(l wire.Lease) {
	if l.Last != nil {
		api.sawEnded(l.Name, l.ClusterID, *l.Last)
	}
	switch l.State {
	case wire.StateFree, wire.StateCooling:
		e := vacancy(l.Name, l.ClusterID, l.Index)
		api.tracker.sawEnding(e)
		e.slots = true
		api.tracker.sawEnding(e)
	case wire.StateShared:
		api.tracker.sawEnding(vacancy(l.Name, l.ClusterID, l.Index))
	default:
		api.sawGrant(l.Name, l.ClusterID, l.Token)
	}
}

// vacancy returns the ending for a name that had no grant of its own at an index.
func vacancy(name, cluster string, index uint64) ending {
	return ending{name: name, cluster: cluster, token: index, detail: fmt.Sprintf("nobody held the lease at index %d", index)}
}

// sawRefusal reports what the error of a call reveals about the lease of that call.
func (api *API) sawRefusal(name string, err error) {
	refusal, ok := errors.AsType[*Error](err)
	if !ok {
		return
	}
	cluster := api.pin.clusterID()
	if refusal.Lease != nil && refusal.Lease.ClusterID != "" {
		cluster = refusal.Lease.ClusterID
	}
	if refusal.How != "" {
		cause := *refusal // the call may still change its error
		api.tracker.sawEnding(ending{name: name, cluster: cluster, token: refusal.Token, how: refusal.How, index: refusal.Index, detail: refusal.Detail, cause: &cause})
	}
	if refusal.Lease != nil {
		api.sawState(*refusal.Lease)
	}
}

// sawPage reports a page of a list. A name that the page covers but omits is free or shared.
func (api *API) sawPage(cluster string, q LeasesQuery, page wire.Leases) {
	listed := make(map[string]bool, len(page.Leases))
	for _, l := range page.Leases {
		listed[l.Name] = true
		l.ClusterID, l.Index = cluster, page.Index
		api.sawState(l)
	}
	for _, name := range api.tracker.names(q.Prefix) {
		if !listed[name] && name > q.After && (page.Next == "" || name <= page.Next) {
			api.tracker.sawEnding(vacancy(name, cluster, page.Index))
		}
	}
}

// sawRequest reports the result of a lookup by request ID.
func (api *API) sawRequest(cluster string, r wire.Request) {
	if r.State != "ended" {
		api.sawGrant(r.Name, cluster, r.Token)
		return
	}
	why := fmt.Sprintf("the grant with token %d was %s at index %d", r.Token, r.How, r.Index)
	api.sawEnded(r.Name, cluster, wire.Last{Token: r.Token, How: r.How, Index: r.Index, Why: why})
}

func (api *API) sawEvent(cluster string, ev wire.Event) {
	switch ev.Kind {
	case wire.KindGranted, wire.KindRenewed:
		api.sawGrant(ev.Name, cluster, ev.Token)
	case wire.KindReleased, wire.KindExpired, wire.KindRevoked, wire.KindReclaimed:
		api.sawEnded(ev.Name, cluster, wire.Last{Token: ev.Token, How: ev.Kind, Index: ev.Index, Why: ev.Why})
	}
}
