package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// defaultTTL is the default of --ttl.
const defaultTTL = millis(10_000)

// withdrawTimeout is how long an interrupted acquire tries to release a grant that it may have
// received.
const withdrawTimeout = 2 * time.Second

type acquireFlags struct {
	*access
	holder, value, requestID string
	ttl, wait, lockDelay     millis
	reclaim                  bool
	slots                    slotFlags
}

func (p *program) acquireCommand() *urfave.Command {
	f := &acquireFlags{access: newAccess(), ttl: defaultTTL}
	wait := waitFlag(&f.wait, noWait)
	wait.Usage += " (at most 10m)"
	return &urfave.Command{
		Name:      "acquire",
		Usage:     "acquire a lease",
		UsageText: "leasehold acquire [--holder HOLDER] [--ttl DURATION] [--wait DURATION] [--value TEXT] [--request-id ID] [--lock-delay DURATION] [--reclaim] [--slots N | --shared] NAME",
		Description: `Prints the grant and its fencing token. The lease stays held after the command exits, so
renew it before its TTL expires. With --wait, the request joins the lease's first-come,
first-served queue, and keeps its position across a leader change.

With --slots or --shared, the grant has the name of a slot, such as NAME~2. Use that name to
renew and release the grant.

` + slotCountHelp + `

A signal can interrupt this command just as the lease is granted, so the command then tries
for up to 2s to release such a grant. With --request-id it does not, because a retry with the
same ID may be using the grant.

Exits with 75 if the lease is not available, or does not become available within --wait.`,
		Flags: slices.Concat([]urfave.Flag{
			holderFlag(&f.holder),
			ttlFlag(&f.ttl),
			wait,
			valueFlag(&f.value),
			&urfave.StringFlag{Name: "request-id", Destination: &f.requestID, DefaultText: "random", Usage: "use `ID` as the request ID; if the outcome is unknown, run the command again with the same ID"},
			lockDelayFlag(&f.lockDelay),
			&urfave.BoolFlag{Name: "reclaim", Destination: &f.reclaim, Usage: "if this holder already holds the lease, replace that grant with a new one"},
		}, f.slots.flags(), f.flags()),
		Action: func(c *urfave.Context) error { return p.acquire(c, f) },
	}
}

func (p *program) acquire(c *urfave.Context, f *acquireFlags) error {
	name, err := oneName(c)
	if err != nil {
		return err
	}
	slots, err := f.slots.count(c, name)
	if err != nil {
		return err
	}
	if !c.IsSet("holder") {
		f.holder = client.NewHolder()
	}
	if c.IsSet("request-id") {
		err = asUsageError(c, lease.CheckRequestID(f.requestID))
	}
	err = cmp.Or(err, asUsageError(c, lease.CheckHolder(f.holder)), asUsageError(c, lease.CheckValue(f.value)))
	if err != nil {
		return err
	}
	cl, err := p.client(c, f.access)
	if err != nil {
		return err
	}
	defer cl.Close()
	if f.wait > 0 {
		p.exitOnClosedPipe()
	}
	request := wire.AcquireRequest{
		Name: name, Holder: f.holder, TTLMillis: int64(f.ttl),
		WaitMillis: int64(f.wait), LockDelayMillis: int64(f.lockDelay),
		Value: f.value, RequestID: f.requestID, Reclaim: f.reclaim, Slots: slots,
	}
	grant, err := cl.Acquire(c.Context, request)
	if failure, ok := errors.AsType[*client.Error](err); ok && c.Context.Err() != nil && !c.IsSet("request-id") {
		// The request ID was generated here, so no retry can ever use its grant.
		request.RequestID = failure.RequestID
		ctx, cancel := context.WithTimeout(context.Background(), withdrawTimeout)
		defer cancel()
		if cl.Withdraw(ctx, request) == nil {
			return fmt.Errorf("cancelled: %w", context.Cause(c.Context))
		}
	}
	if err != nil {
		return &repeatableError{err}
	}
	if err := p.printGrant(f.access, grant); err != nil {
		if !c.IsSet("request-id") {
			// The user has seen neither the token nor the request ID, and so cannot use the grant.
			ctx, cancel := context.WithTimeout(context.Background(), f.timeout.duration())
			defer cancel()
			_, _ = cl.Release(ctx, wire.ReleaseRequest{Name: grant.Name, Holder: grant.Holder, Token: grant.Token})
		}
		return err
	}
	return nil
}

// repeatableError marks an error after which the user can retry with the same request ID.
type repeatableError struct{ error }

func (e *repeatableError) Unwrap() error { return e.error }
