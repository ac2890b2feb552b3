package cluster

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"leasehold/lease"
)

// The limits on leases, waiters, registers and bytes are flags of one node, so the state machine
// cannot enforce them: replicas with different flags would diverge. The leader enforces them when it
// passes a batch to Raft, and a command that it refuses never enters the log.
//
// Concurrent requests cannot exceed a limit together, for the reasons given in reclaim.go: all
// entries come from proposer.run, and the previous batch has been applied. Within a batch, a
// [lease.Forecast] accounts for the earlier commands.
//
// A limit refuses only a command that adds to what it limits. Everything else works even if the
// state is above the limit, as it can be after a flag was lowered.
//
// A deposed leader judges by an outdated state. It would refuse the retry of an acquire that its
// successor has granted, for example. So a client gets a *LimitError only if the leadership is
// confirmed after the decision. The request waits for that, and proposer.run does not.

func isOverLimit(err error) bool {
	_, ok := errors.AsType[*LimitError](err)
	return ok
}

// checkLimits withholds p if it would exceed a limit, and otherwise adds it to the forecast.
func (pr *proposer) checkLimits(forecast *lease.Forecast, p *proposal) {
	if pr.checkTerm(p.term) != nil {
		return // it makes no entry
	}
	p.overLimit = pr.node.cfg.checkGrowth(forecast, p.command)
	if p.withheld = p.overLimit != nil; !p.withheld {
		forecast.Add(p.command)
	}
}

// hasRoomForAny reports whether the batch fits even in the worst case, which saves the forecast.
func (c *Config) hasRoomForAny(used lease.Usage, batch []*proposal) bool {
	count := len(batch)
	return used.Leases+count <= c.MaxLeases && used.Waiters+count <= c.MaxWaiters &&
		(used.Registers+count <= c.MaxRegisters || !slices.ContainsFunc(batch, writesRegister)) &&
		c.fitsQuota(used.Bytes+int64(count)*lease.MaxGrowth)
}

func writesRegister(p *proposal) bool {
	_, ok := p.command.(lease.Write)
	return ok
}

func (c *Config) fitsQuota(bytes int64) bool { return c.MaxStateBytes == 0 || bytes <= c.MaxStateBytes }

// checkGrowth returns a *LimitError if the command, as the next one of the forecast, would add to
// something for which there is no room.
func (c *Config) checkGrowth(forecast *lease.Forecast, command lease.Command) error {
	used, more := forecast.Usage(), forecast.Growth(command)
	acquire, _ := command.(lease.Acquire)
	switch {
	case more.Leases > 0 && used.Leases >= c.MaxLeases:
		return &LimitError{"too_many_leases", fmt.Sprintf("%d leases are in use and this server allows no more", used.Leases)}
	case more.Waiters > 0 && forecast.Waiters(acquire.Name) >= c.MaxWaiters:
		return &LimitError{"too_many_waiters", fmt.Sprintf("%d requests wait for %s and this server allows no more", forecast.Waiters(acquire.Name), acquire.Name)}
	case more.Registers > 0 && used.Registers >= c.MaxRegisters:
		return &LimitError{TooManyRegisters, fmt.Sprintf("there are %d registers and this server allows no more (--max-registers); registers are never removed", used.Registers)}
	case more.Bytes > 0 && !c.fitsQuota(used.Bytes+more.Bytes):
		return &LimitError{"quota_exceeded", fmt.Sprintf("the state uses %d bytes of a quota of %d (--max-state-bytes), and this request needs %d more", used.Bytes, c.MaxStateBytes, more.Bytes)}
	}
	return nil
}

func (c *Config) checkTTL(ttl time.Duration) error {
	if ttl < c.MinTTL || ttl > c.MaxTTL {
		return &lease.FieldError{Field: "ttl_ms", Detail: fmt.Sprintf("is %d, it must be an integer from %d to %d",
			ttl.Milliseconds(), c.MinTTL.Milliseconds(), c.MaxTTL.Milliseconds())}
	}
	return nil
}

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
