package plantedbug

import (
	"fmt"
	"slices"
	"strings"

	"leasehold/lease"
)

// effect is the part of a [lease.Event] that says what happened. TestRecord in torture/sim saves
// the same fields.
type effect struct {
	Kind         lease.Kind
	Name, Holder string
	Token, Place uint64
	Refusal      string
}

func effectsOf(r lease.Result) (all []effect) {
	for _, ev := range r.Events {
		one := effect{Kind: ev.Kind, Name: ev.Name, Holder: ev.Holder, Token: ev.Token, Place: ev.Place}
		if ev.Cause != nil {
			one.Refusal = ev.Cause.Error()
		}
		all = append(all, one)
	}
	return all
}

// only returns the effects on one lease or register.
func only(name string, all []effect) []effect {
	return slices.DeleteFunc(slices.Clone(all), func(e effect) bool { return e.Name != name })
}

// grantIn returns the effect that makes a grant, or the zero effect.
func grantIn(all []effect) effect {
	if i := slices.IndexFunc(all, func(e effect) bool { return e.Kind == lease.KindGranted }); i >= 0 {
		return all[i]
	}
	return effect{}
}

func refuses(all []effect) bool {
	return slices.ContainsFunc(all, func(e effect) bool { return e.Kind == lease.KindRefused })
}

func describeEffects(all []effect) string {
	if len(all) == 0 {
		return "a retry, nothing changes"
	}
	var parts []string
	for _, e := range all {
		text := string(e.Kind)
		switch e.Kind {
		case lease.KindGranted:
			text = fmt.Sprintf("granted to %s with token %d", e.Holder, e.Token)
		case lease.KindRefused:
			text = fmt.Sprintf("refused (%s)", e.Refusal)
		case lease.KindWritten:
			text = "accepted"
		case lease.KindCooling:
			text = "lock delay begins"
		}
		if e.Name != all[0].Name || e.Name != all[len(all)-1].Name { // the entry concerns several leases
			text = e.Name + " " + text
		}
		parts = append(parts, text)
	}
	return strings.Join(parts, ", ")
}

// describeCommand names a command by its Go type, so that the student can search for it.
func describeCommand(command lease.Command) string {
	switch c := command.(type) {
	case lease.Lead:
		return fmt.Sprintf("Lead: %s is the new leader", c.Node)
	case lease.Acquire:
		text := fmt.Sprintf("Acquire %s by %s, request %s, TTL %v", c.Name, c.Holder, c.RequestID, c.TTL)
		if c.Reclaim {
			text += ", reclaim"
		}
		return text
	case lease.Renew:
		text := fmt.Sprintf("Renew %s by %s, token %d", c.Name, c.Holder, c.Token)
		if c.TTL != 0 {
			text += fmt.Sprintf(", new TTL %v", c.TTL)
		}
		return text
	case lease.RenewMany:
		return fmt.Sprintf("RenewMany of %d leases by %s", len(c.Renewals), c.Holder)
	case lease.Release:
		return fmt.Sprintf("Release %s by %s, token %d", c.Name, c.Holder, c.Token)
	case lease.Expire:
		return fmt.Sprintf("Expire %s, token %d, timer of entry %d", c.Name, c.Token, c.Renewal)
	case lease.Reopen:
		return fmt.Sprintf("Reopen %s after the lock delay of token %d", c.Name, c.Token)
	case lease.Abandon:
		return fmt.Sprintf("Abandon the wait of %s for %s, request %s", c.Holder, c.Name, c.RequestID)
	case lease.Revoke:
		return fmt.Sprintf("Revoke %s, token %d", c.Name, c.Token)
	case lease.Write:
		if c.Lease == "" {
			return fmt.Sprintf("Write to register %s, token %d, no lease named", c.Register, c.Token)
		}
		return fmt.Sprintf("Write to register %s, token %d of lease %s", c.Register, c.Token, c.Lease)
	}
	return "an internal entry of Raft"
}
