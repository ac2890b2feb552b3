package cli

import (
	"fmt"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

type getFlags struct {
	*access
	stale bool
}

func (p *program) getCommand() *urfave.Command {
	f := &getFlags{access: newAccess()}
	return &urfave.Command{
		Name:      "get",
		Usage:     "show a lease",
		UsageText: "leasehold get [--stale] NAME",
		Description: `NAME is a lease, or one of its slots, such as db~2. The output also shows how the last grant
with this name ended, if the cluster still remembers it. The grant of a slot has the name of
that slot, so a lease that was used only through slots has no last grant.

The state "free" of a slot means only that nobody holds this slot. The slot cannot be granted
while a writer holds the whole lease, so check the lease itself too.`,
		Flags:  append([]urfave.Flag{staleFlag(&f.stale)}, f.flags()...),
		Action: func(c *urfave.Context) error { return p.get(c, f) },
	}
}

func (p *program) get(c *urfave.Context, f *getFlags) error {
	name, err := oneNameOrSlot(c)
	if err != nil {
		return err
	}
	send := func(cl *client.API) (wire.Lease, error) { return cl.Lease(c.Context, name, consistency(f.stale)) }
	return call(p, c, f.access, send, p.printLease)
}

func (p *program) printLease(l wire.Lease) error {
	t, now := newTable(p.stdout), time.Now()
	t.row("name", l.Name)
	t.row("state", l.State)
	if l.CoolingSince != 0 {
		t.row("reopens", fmt.Sprintf("%s: a lock delay of %v started at index %d", reopens(l), millis(l.LockDelayMillis), l.CoolingSince))
	}
	if l.State == wire.StateShared {
		t.row("slots", fmt.Sprintf("%d held; to see them, run: %s", l.SlotsHeld, p.listSlotsCommand(l.Name)))
	}
	if l.Generation != 0 {
		t.row("generation", number(l.Generation))
	}
	if l.Token != 0 {
		t.row("holder", l.Holder)
		t.row("token", number(l.Token))
		t.row("ttl", millis(l.TTLMillis).String())
		t.field("lock_delay", millis(l.LockDelayMillis).String())
		if l.RemainingMillis != nil {
			t.row("remaining", remaining(l.RemainingMillis))
		}
		t.field("value", l.Value)
		t.field("request_id", l.RequestID)
		t.row("granted", fmt.Sprintf("%s, at %s", age(now, l.GrantedAt), l.GrantedAt))
		if l.Renewals > 0 {
			t.row("renewed", fmt.Sprintf("%s, %d times so far", age(now, l.RenewedAt), l.Renewals))
		}
	}
	if l.Waiters > 0 {
		t.row("waiters", number(l.Waiters))
	}
	if last := l.Last; last != nil {
		t.row("last", lastGrant(*last, now))
		if last.How != string(lease.Released) || last.Reason != "" { // an ordinary release needs no explanation
			t.field("", last.Why)
		}
	}
	if l.Index != 0 {
		t.row("index", number(l.Index))
	}
	if l.StaleRead != nil {
		t.row("stale", staleness(*l.StaleRead))
	}
	return t.flush()
}

// reopens describes when the lock delay of a cooling lease ends.
func reopens(l wire.Lease) string {
	if l.RemainingMillis == nil {
		return "in ?" // only the leader knows
	}
	return "in " + remaining(l.RemainingMillis)
}

// lastGrant describes how the last grant of a lease ended.
func lastGrant(l wire.Last, now time.Time) string {
	text := fmt.Sprintf("token %d", l.Token)
	if l.Holder != "" { // empty if the cluster no longer remembers the holder
		text += fmt.Sprintf(" of %s, %s", l.Holder, l.How)
	} else {
		text += " ended"
	}
	if l.At != "" {
		text += " " + age(now, l.At)
	}
	return text + fmt.Sprintf(" at index %d", l.Index)
}

// staleness describes how far out of date a stale read may be.
func staleness(s wire.StaleRead) string {
	belief := "the node knows no leader"
	if s.Leader != nil {
		belief = fmt.Sprintf("the node believes that %s leads, but has not checked that", s.Leader.ID)
	}
	text := fmt.Sprintf("applied up to index %d; %s", s.AppliedIndex, belief)
	switch ms := s.LastContactMillis; {
	case ms == nil:
		text += "; no contact with a leader yet"
	case *ms > 0: // A leader reports 0 even if it has been replaced.
		text += "; last contact " + span(time.Duration(*ms)*time.Millisecond) + " ago"
	}
	return text
}
