package history

import (
	"context"
	"fmt"
	"time"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// Page is a part of a node's log. Only the entries up to Applied are reliable, because a log also
// holds uncommitted entries, which may still be replaced.
type Page struct {
	First   uint64 // the oldest index that the node still has, or 0 if its log is empty
	Applied uint64 // the node's applied index, read before the entries
	Entries []Entry
}

// Fetch reads up to limit entries, starting at index from. It must read Applied before it reads the
// entries. Otherwise it could read an uncommitted entry, which is then replaced by a different
// committed entry, and Applied would make the replaced entry look committed.
type Fetch func(ctx context.Context, from uint64, limit int) (Page, error)

// Collector follows the log of one node and records each committed entry once. Call
// [Collector.Collect] often, because compaction removes the oldest entries of a log. One node may
// still have entries that another node has removed, so use one collector per node; [History.Merge]
// combines their entries.
type Collector struct {
	Node  string
	Fetch Fetch
	To    *Recorder
	// Lost counts the entries that compaction removed before they could be read.
	Lost uint64

	next uint64
}

// pageSize is the highest limit that GET /v1/log allows.
const pageSize = 1000

// Collect records the entries that have been committed since the last call. After an error, the
// next call continues where this call stopped.
func (c *Collector) Collect(ctx context.Context) error {
	c.next = max(c.next, 1)
	for {
		page, err := c.Fetch(ctx, c.next, pageSize)
		if err != nil {
			return err
		}
		if page.First > c.next && page.Applied >= c.next {
			lost := min(page.First, page.Applied+1)
			c.Lost += lost - c.next
			c.next = lost
		}
		progress := false
		for _, e := range page.Entries {
			if e.Index != c.next || e.Index > page.Applied {
				continue
			}
			e.Node = c.Node
			c.To.Add(e)
			c.next++
			progress = true
		}
		if !progress || c.next > page.Applied {
			return nil
		}
	}
}

// FromWire converts an entry in the response of GET /v1/log back into a log entry.
func FromWire(w wire.LogEntry) (Entry, error) {
	e := Entry{Index: w.Index, Term: w.Term, Kind: w.Kind}
	if w.At != "" {
		at, err := time.Parse(time.RFC3339, w.At)
		if err != nil {
			return e, fmt.Errorf("entry %d: %w", w.Index, err)
		}
		e.At = at.UnixMilli()
	}
	value := ""
	if w.Value != nil {
		value = *w.Value
	}
	switch w.Kind {
	case "lead":
		lead := lease.Lead{ClusterID: w.ClusterID}
		if w.Node != nil {
			lead.Node, lead.Address = w.Node.ID, w.Node.Address
		}
		e.Command = lead
	case "acquire":
		e.Command = lease.Acquire{
			Name: w.Name, Holder: w.Holder, RequestID: w.RequestID, Value: value, Reclaim: w.Reclaim,
			TTL: millis(w.TTLMillis), Wait: millis(w.WaitMillis), LockDelay: millis(w.LockDelayMillis),
			Slots: w.Slots, ReclaimToken: w.ReclaimToken,
		}
	case "admit":
		e.Command = lease.Admit{Name: w.Name}
	case "renew":
		e.Command = lease.Renew{Name: w.Name, Holder: w.Holder, Token: w.Token, TTL: millis(w.TTLMillis), Value: w.Value}
	case "renew-many":
		many := lease.RenewMany{Holder: w.Holder}
		for _, one := range w.Renewals {
			many.Renewals = append(many.Renewals, lease.Renewal{Name: one.Name, Token: one.Token})
		}
		e.Command = many
	case "release":
		e.Command = lease.Release{Name: w.Name, Holder: w.Holder, Token: w.Token}
	case "expire":
		e.Command = lease.Expire{Name: w.Name, Token: w.Token, Renewal: w.Renewal, Term: w.OfTerm}
	case "reopen":
		e.Command = lease.Reopen{Name: w.Name, Token: w.Token}
	case "abandon":
		e.Command = lease.Abandon{Name: w.Name, Holder: w.Holder, RequestID: w.RequestID, Place: w.Place, Reason: lease.Reason(w.Reason)}
	case "revoke":
		e.Command = lease.Revoke{Name: w.Name, Token: w.Token, Reason: w.Reason, By: w.By}
	case "write":
		e.Command = lease.Write{Register: w.Register, Value: value, Token: w.Token, Lease: w.Lease}
	case "unknown":
		return e, fmt.Errorf("entry %d contains a command that the node does not recognize", w.Index)
	}
	return e, nil
}

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }
