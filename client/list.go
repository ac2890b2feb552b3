package client

import (
	"context"
	"fmt"
	"iter"
	"net/url"
	"strconv"

	"leasehold/httpapi/wire"
)

// LeasesQuery selects the leases of a list.
type LeasesQuery struct {
	Prefix      string // of the names
	After       string // only names greater than this: the Next of the page before
	Limit       int    // leases in a page, 1 to 1000; 0 leaves it to the server
	Consistency Consistency
}

// Leases reads one page of the leases that are held, in the order of their names.
func (api *API) Leases(ctx context.Context, q LeasesQuery) (wire.Leases, error) {
	query := url.Values{}
	set := func(key, value string) {
		if value != "" {
			query.Set(key, value)
		}
	}
	set("prefix", q.Prefix)
	set("after", q.After)
	set("consistency", string(q.Consistency))
	if q.Limit != 0 {
		query.Set("limit", strconv.Itoa(q.Limit))
	}
	r := get("/v1/leases", query)
	r.leaderOnly = q.Consistency.leaderOnly()
	r.fits = fits(func(l wire.Leases) bool { return l.Leases != nil })
	cluster := api.home.clusterID()
	page, err := call[wire.Leases](ctx, api, r)
	for _, l := range page.Leases {
		api.sawGrant(l.Name, cluster, l.Token, "")
	}
	return page, err
}

// LeasePages reads all pages of a query, from After on. Each page shows one moment, and they
// follow each other. An error is the last pair.
func (api *API) LeasePages(ctx context.Context, q LeasesQuery) iter.Seq2[wire.Leases, error] {
	return func(yield func(wire.Leases, error) bool) {
		for {
			page, err := api.Leases(ctx, q)
			if err == nil && page.Next != "" && page.Next <= q.After {
				err = fmt.Errorf("the page after %q is said to begin after %q, which does not lead on", q.After, page.Next)
			}
			if err != nil {
				yield(wire.Leases{}, err)
				return
			}
			if !yield(page, nil) || page.Next == "" {
				return
			}
			q.After = page.Next
		}
	}
}

// List returns the leases whose names start with prefix and that are held or
// cooling, in the order of their names. It reads pages; each shows one moment,
// and they follow each other. An error is the last pair.
func (c *Client) List(ctx context.Context, prefix string) iter.Seq2[wire.Lease, error] {
	return func(yield func(wire.Lease, error) bool) {
		ctx, cancel := c.untilClosed(ctx)
		defer cancel()
		for page, err := range c.api.LeasePages(ctx, LeasesQuery{Prefix: prefix, Limit: 1000}) {
			if err != nil {
				yield(wire.Lease{}, err)
				return
			}
			for _, l := range page.Leases {
				if !yield(l, nil) {
					return
				}
			}
		}
	}
}
