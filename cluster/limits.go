package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"leasehold/lease"
)

// Command-line flags set the limits on leases, waiters, registers and bytes. The state machine
// cannot enforce these limits, because replicas with different flags would diverge. Instead the
// leader checks the limits just before it passes a batch to Raft. A command that the leader refuses
// never enters the log.
//
// Concurrent requests cannot exceed a limit together, because all entries come from the proposer,
// and the previous batch has been applied (conditions.go explains this in detail). Within a batch,
// a [lease.Forecast] accounts for the earlier commands.
//
// A limit refuses only commands that would increase the limited quantity. All other commands work
// even if the state is above the limit, which happens when an operator lowers a flag.
//
// A deposed leader checks the limits against an outdated state. For example, it could refuse the
// retry of an acquire that its successor has granted. So a client gets a *LimitError only if, after
// the check, a majority confirms that this node is still the leader. The request's goroutine waits
// for that confirmation; the proposer does not.

func isOverLimit(err error) bool {
	_, ok := errors.AsType[*LimitError](err)
	return ok
}

// confirmLeaderIfOverLimit returns err, unless err is a *LimitError and no majority confirms that
// this node is still the leader. In that case it returns the error of the confirmation.
func (l *leadership) confirmLeaderIfOverLimit(ctx context.Context, err error) error {
	if !isOverLimit(err) {
		return err
	}
	return cmp.Or(l.confirm(ctx), err)
}

// fitsInWorstCase reports whether the batch fits within the limits even if every command adds as
// much as a command can. Then no forecast is needed.
func (c *Config) fitsInWorstCase(used lease.Usage, batch []*proposal) bool {
	count := len(batch)
	// The first slot of a lease adds two records.
	return used.Leases+2*count <= c.MaxLeases && used.Waiters+count <= c.MaxWaiters &&
		(used.Registers+count <= c.MaxRegisters || !slices.ContainsFunc(batch, writesRegister)) &&
		c.fitsQuota(used.Bytes+int64(count)*lease.MaxGrowth)
}

func writesRegister(p *proposal) bool {
	_, ok := p.command.(lease.Write)
	return ok
}

func (c *Config) fitsQuota(bytes int64) bool { return c.MaxStateBytes == 0 || bytes <= c.MaxStateBytes }

// checkGrowth returns a *LimitError if the command would exceed a limit when it is applied after
// the commands in the forecast.
func (c *Config) checkGrowth(forecast *lease.Forecast, command lease.Command) error {
	used, more := forecast.Usage(), forecast.Growth(command)
	acquire, _ := command.(lease.Acquire)
	switch {
	case more.Leases > 0 && used.Leases+more.Leases > c.MaxLeases:
		return &LimitError{"too_many_leases", fmt.Sprintf("%d leases are in use or reserved for waiters, and this server allows no more (--max-leases)", used.Leases)}
	case more.Waiters > 0 && forecast.Waiters(acquire.Name) >= c.MaxWaiters:
		return &LimitError{"too_many_waiters", fmt.Sprintf("%d requests are waiting for %s, and this server allows no more (--max-waiters)", forecast.Waiters(acquire.Name), acquire.Name)}
	case more.Registers > 0 && used.Registers >= c.MaxRegisters:
		return &LimitError{TooManyRegisters, fmt.Sprintf("there are %d registers, and this server allows no more (--max-registers); registers are never removed", used.Registers)}
	case more.Bytes > 0 && !c.fitsQuota(used.Bytes+more.Bytes):
		return &LimitError{"quota_exceeded", fmt.Sprintf("the state uses %d bytes of a quota of %d (--max-state-bytes), and this request needs %d more", used.Bytes, c.MaxStateBytes, more.Bytes)}
	}
	return nil
}

func (c *Config) checkTTL(ttl time.Duration) error {
	if ttl < c.MinTTL || ttl > c.MaxTTL {
		return &lease.FieldError{Field: "ttl_ms", Detail: fmt.Sprintf("is %d, but must be an integer from %d to %d",
			ttl.Milliseconds(), c.MinTTL.Milliseconds(), c.MaxTTL.Milliseconds())}
	}
	return nil
}

// checkAcquire returns a *lease.FieldError if a field is invalid or the TTL is outside this node's limits.
func (c *Config) checkAcquire(a lease.Acquire) error { return cmp.Or(a.Check(), c.checkTTL(a.TTL)) }

func (c *Config) checkRenew(r lease.Renew) error {
	if r.TTL != 0 {
		if err := c.checkTTL(r.TTL); err != nil {
			return err
		}
	}
	if r.Value != nil {
		return lease.CheckValue(*r.Value)
	}
	return nil
}
