package client

import (
	"context"
	"errors"
	"net/http"

	"leasehold/httpapi/wire"
)

// PutRegister writes to a register. Errors besides the common ones:
// [lease.ErrStaleToken], with the HighestToken and the reason in the [Error], if
// the register has seen a higher token, or the token is not the live one of the
// lease that the write names.
//
// A write is never sent again after a try whose outcome is unknown: the error is
// then [ErrUnknown] at once. Not even the same value with the same token would be
// safe. Another write of the same holder, or one without a token, may have come in
// between, and the second try would undo it; and a second try that is refused
// does not tell what came of the first. Read the register to learn it, or write
// again if no one else can have written. Tries that had no effect are repeated.
func (api *API) PutRegister(ctx context.Context, name string, write wire.WriteRequest) (wire.Write, error) {
	return api.putRegister(ctx, "", name, write)
}

// putRegister is [API.PutRegister] with a token of the given cluster, or of any if that is empty.
func (api *API) putRegister(ctx context.Context, cluster, name string, write wire.WriteRequest) (wire.Write, error) {
	r, err := post(namePath("/v1/registers/", name), write, write.Value, write.Lease)
	if err != nil {
		return wire.Write{}, err
	}
	r.method, r.notIdempotent, r.cluster = http.MethodPut, true, cluster
	r.fits = fits(func(w wire.Write) bool { return w.Name == name && w.Index != 0 })
	written, err := call[wire.Write](ctx, api, r)
	if refused, ok := errors.AsType[*Error](err); ok && errors.Is(err, ErrStaleToken) && refused.How != "" { // by the guard
		if l := api.ownLease(write.Lease, write.Token); l != nil {
			l.end(lostByServer(l.name, l.token, refused))
		}
	}
	return written, err
}

// Register reads a register. One that was never written to is no error.
func (api *API) Register(ctx context.Context, name string, consistency Consistency) (wire.Register, error) {
	r := get(namePath("/v1/registers/", name), consistency.query())
	r.leaderOnly = consistency.leaderOnly()
	r.fits = fits(func(g wire.Register) bool { return g.Name == name })
	return call[wire.Register](ctx, api, r)
}
