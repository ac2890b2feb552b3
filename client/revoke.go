package client

import (
	"context"

	"leasehold/httpapi/wire"
)

// Revoke breaks the grant of a token, whoever holds it. To revoke again what was
// revoked is a success, with Already set. Errors besides the common ones:
// [lease.ErrLost] if the grant is not live and was not revoked.
func (api *API) Revoke(ctx context.Context, revoke wire.RevokeRequest) (wire.Revoke, error) {
	r, err := post("/v1/revoke", revoke, revoke.Name, revoke.Reason)
	if err != nil {
		return wire.Revoke{}, err
	}
	r.endsGrant = true
	r.fits = fits(func(e wire.Revoke) bool { return e.Name == revoke.Name && e.Token == revoke.Token })
	revoked, err := call[wire.Revoke](ctx, api, r)
	if l := api.ownLease(revoked.Name, revoked.Token); l != nil {
		l.end(&LostError{Name: l.name, Token: l.token, How: "revoked", Index: revoked.Index, Detail: "this client has revoked it: " + revoke.Reason})
	}
	return revoked, err
}
