package client

import (
	"context"
	"fmt"
	"time"

	"leasehold/httpapi/wire"
)

// leaseTracker applies the results of API calls to the leases of a Client. Renewals are not the
// only source of news about a lease: the program may renew, release or revoke it through
// [Client.API], or acquire it again. A Lease must not report that it is held once this process
// knows that the grant has ended. [grantTracker] documents the methods.
type leaseTracker struct{ client *Client }

func (t leaseTracker) beforeAcquire(a wire.AcquireRequest) {
	if l := t.client.ownLease(a.Name, a.ReclaimToken); l != nil && a.TTLMillis > 0 {
		// A reclaim may replace the grant of l with a new grant that expires sooner.
		l.requestTTL(time.Duration(min(a.TTLMillis, maxMillis)) * time.Millisecond)
	}
}

func (t leaseTracker) beforeReclaim(requestID string) { t.client.pending.Delete(requestID) }

func (t leaseTracker) beforeRelease(cluster string, release wire.ReleaseRequest) {
	if l := t.client.ownLease(release.Name, release.Token); l != nil && l.Holder() == release.Holder && (cluster == "" || cluster == l.clusterID) {
		l.end(ErrReleased)
	}
}

func (t leaseTracker) renewIfTracked(ctx context.Context, renew wire.RenewRequest) (g wire.Grant, tracked bool, err error) {
	if l := t.client.ownLease(renew.Name, renew.Token); l != nil && l.Holder() == renew.Holder {
		g, err = l.renew(ctx, renew)
		return g, true, err
	}
	return wire.Grant{}, false, nil
}

func (t leaseTracker) sawGrant(name, cluster string, token uint64, how string) {
	if l := t.client.renewer.find(name); l != nil && l.token < token && l.clusterID == cluster {
		l.end(lostToNewer(l, token, how))
	}
}

func (t leaseTracker) sawRenewals(holder string, resp wire.RenewMany, sent time.Time) {
	for i, r := range resp.Results {
		if l := t.client.ownLease(r.Name, r.Token); l != nil && l.Holder() == holder {
			l.renewed(resultOf(resp, i, sent))
			t.client.renewer.renewEarlier(l)
		}
	}
}

func (t leaseTracker) sawRevoke(revoked wire.Revoke, reason string) {
	if l := t.client.ownLease(revoked.Name, revoked.Token); l != nil {
		l.end(&LostError{Name: l.name, Token: l.token, How: "revoked", Index: revoked.Index, Detail: "this client revoked the grant: " + reason})
	}
}

func (t leaseTracker) sawEndedGrant(name string, token uint64, refusal *Error) {
	if l := t.client.ownLease(name, token); l != nil {
		l.end(lostByServer(l.name, l.token, refusal))
	}
}

// ownLease returns the lease that the client holds under that token in its current cluster, or nil.
func (c *Client) ownLease(name string, token uint64) *Lease {
	if l := c.renewer.find(name); l != nil && l.token == token && c.api.pin.checkNotLeft(l.clusterID) == nil {
		return l
	}
	return nil
}

// lostToNewer returns the error for a lease that was granted again with another token.
func lostToNewer(l *Lease, token uint64, how string) *LostError {
	e := &LostError{Name: l.name, Token: l.token, How: how, Detail: fmt.Sprintf("the lease was granted again, with token %d", token)}
	if how != "" {
		e.Index = token // the same log entry ended the old grant and made the new grant
	}
	return e
}
