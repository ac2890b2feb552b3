package client

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"leasehold/httpapi/wire"
)

// Leases that are needed together, as those of [Client.AcquireAll]. Any others can be put
// into one, too.
type Leases []*Lease

// AcquireAll gets a lease for each of the names, in their order, or none. The options are
// those of each, and a Wait is for all of them together.
//
// They are acquired in the alphabetical order of their names, so that callers which need
// some of the same cannot wait for each other for ever. Errors are those of
// [Client.Acquire], also if one is lost while others are waited for.
func (c *Client) AcquireAll(ctx context.Context, names []string, o AcquireOptions) (Leases, error) {
	if err := o.validate(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	until := time.Now().Add(o.Wait)
	var got Leases
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if o.Wait > 0 {
			o.Wait = max(time.Until(until), 0)
		}
		l, err := c.Acquire(ctx, name, o)
		if err == nil {
			got = append(got, l)
			defer context.AfterFunc(l.Context(), func() { cancel(l.Err()) })()
			err = got.err()
		}
		if err != nil {
			_ = got.Release()
			return nil, err
		}
	}
	all := make(Leases, len(names))
	for i, name := range names {
		all[i] = got[slices.IndexFunc(got, func(l *Lease) bool { return l.name == name })]
	}
	return all, nil
}

// Context ends as soon as one of the leases is lost or released, with what its Err then
// says as the cause. It has the values of the first one's. Get it once for all the work: each
// takes up memory until the leases are over.
func (all Leases) Context() context.Context {
	if len(all) == 0 {
		return context.Background()
	}
	ctx, cancel := context.WithCancelCause(all[0].Context())
	for _, l := range all {
		context.AfterFunc(l.Context(), func() { cancel(l.Err()) })
	}
	return leasesContext{ctx, all, cancel}
}

// leasesContext looks at the clock when it is asked, as [leaseContext] does.
type leasesContext struct {
	context.Context
	leases Leases
	cancel context.CancelCauseFunc
}

func (c leasesContext) Err() error {
	if err := c.leases.err(); err != nil {
		c.cancel(err)
	}
	return c.Context.Err()
}

// err is that of the first lease that is over, nil if none is.
func (all Leases) err() (err error) {
	for _, l := range all {
		err = cmp.Or(err, l.Err())
	}
	return err
}

// Release releases all leases as [Lease.Release] does. It first ends all their contexts, and takes
// at most 5 s however many leases there are.
func (all Leases) Release() error {
	all = slices.DeleteFunc(slices.Clone(all), func(l *Lease) bool { return l == nil })
	var begun []func(context.Context)
	for _, l := range all {
		if finish := l.beginRelease(); finish != nil {
			begun = append(begun, finish)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), releaseTimeout)
	defer cancel()
	inParallel(maxConcurrentReleases, begun, func(finish func(context.Context)) { finish(ctx) })
	var errs []error
	for _, l := range all {
		errs = append(errs, l.awaitRelease())
	}
	return errors.Join(errs...)
}

// releasers is how many releases are in flight at a time: enough to fill two shared requests.
const maxConcurrentReleases = 2 * wire.MaxCalls
