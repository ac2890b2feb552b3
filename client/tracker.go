package client

import (
	"fmt"
)

// A client learns of its leases not by their renewals alone. It may renew, release or
// revoke one by the API below it, or acquire the same lease again. So the calls of an API
// that belongs to a client tell its leases what they have learned, and none of them says
// that it is held when this process knows better.

// ownLease returns the lease that the client holds under that token in its current cluster, or nil.
func (api *API) ownLease(name string, token uint64) *Lease {
	if l := api.leases.find(name); l != nil && l.token == token && api.home.checkNotLeft(l.clusterID) == nil {
		return l
	}
	return nil
}

// sawGrant records that there is a grant with that token: an older one of the same lease is
// over. how says how it ended, if that is known.
func (api *API) sawGrant(name, clusterID string, token uint64, how string) {
	if l := api.leases.find(name); l != nil && l.token < token && l.clusterID == clusterID {
		l.end(lostToNewer(l, token, how))
	}
}

// lostToNewer is the loss of a lease that was granted again, with another token.
func lostToNewer(l *Lease, token uint64, how string) *LostError {
	e := &LostError{Name: l.name, Token: l.token, How: how, Detail: fmt.Sprintf("the lease was granted anew, with token %d", token)}
	if how != "" {
		e.Index = token // one entry ended the one and made the other
	}
	return e
}
