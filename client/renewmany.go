package client

import (
	"context"
	"slices"
	"time"

	"leasehold/httpapi/wire"
)

// RenewMany renews up to 512 grants of one holder, of leases with distinct names,
// by one entry of the log. There is a result for each of them, in their order: a
// renewal that is refused is no error of the call. Servers of a version before this
// call answer 404.
func (api *API) RenewMany(ctx context.Context, many wire.RenewManyRequest) (wire.RenewMany, error) {
	sent := time.Now()
	answer, err := api.renewMany(ctx, many, untilAnswered)
	for i, r := range answer.Results {
		if l := api.ownLease(r.Name, r.Token); l != nil && l.Holder() == many.Holder {
			l.renewed(resultOf(answer, i, sent))
			api.leases.renewEarlier(l)
		}
	}
	return answer, err
}

func (api *API) renewMany(ctx context.Context, many wire.RenewManyRequest, p persistence) (wire.RenewMany, error) {
	texts := []string{many.Holder}
	for _, one := range many.Renewals {
		texts = append(texts, one.Name)
	}
	r, err := post("/v1/renew-many", many, texts...)
	if err != nil {
		return wire.RenewMany{}, err
	}
	r.isRenewal, r.persistence = true, p
	r.fits = fits(func(answer wire.RenewMany) bool {
		return slices.EqualFunc(answer.Results, many.Renewals, func(r wire.RenewResult, asked wire.Renewal) bool {
			return r.Name == asked.Name && r.Token == asked.Token
		})
	})
	return call[wire.RenewMany](ctx, api, r)
}
