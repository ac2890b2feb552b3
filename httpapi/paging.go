package httpapi

import (
	"bytes"

	"leasehold/cluster"
	"leasehold/httpapi/wire"
)

// maxPageBytes bounds the JSON of the items in one page of a list. A count alone is a poor bound,
// because one item may take 100 bytes or 100 kB.
const maxPageBytes = 1 << 20

// pageBudget measures the items of one page.
type pageBudget struct {
	used    int
	scratch bytes.Buffer
}

// fits adds an item and reports whether it still belongs in the page. The first item always does,
// so that a reader makes progress.
func (b *pageBudget) fits(item any) bool {
	first := b.used == 0
	b.scratch.Reset()
	encodeJSON(&b.scratch, item)
	b.used += b.scratch.Len()
	return first || b.used <= maxPageBytes
}

// leasesWithinBudget renders as many leases of a page as fit, and returns the "after" parameter of
// the next page.
func leasesWithinBudget(page cluster.LeasePage) (leases []wire.Lease, next string) {
	leases = make([]wire.Lease, 0, len(page.Leases))
	var budget pageBudget
	for _, view := range page.Leases {
		l := LeaseOf(view)
		if !budget.fits(&l) {
			return leases, leases[len(leases)-1].Name
		}
		leases = append(leases, l)
	}
	return leases, page.Next
}

// logStep is how many log entries are decoded at a time, and so how many may be decoded in vain.
const logStep = 100

// logWithinBudget reads at most limit entries of the log, and fewer if no more fit in a page.
func (s *Server) logWithinBudget(from uint64, limit int) (wire.Log, error) {
	body := wire.Log{Entries: []wire.LogEntry{}}
	var budget pageBudget
	for {
		step := min(logStep, limit-len(body.Entries))
		page, err := s.backend.Log(from, step)
		if err != nil {
			return wire.Log{}, err
		}
		if len(body.Entries) == 0 {
			body.First = page.First
		} else if len(page.Entries) == 0 || page.Entries[0].Index != from {
			return body, nil // the log has ended, or was compacted meanwhile
		}
		body.Last = page.Last
		for _, e := range page.Entries {
			entry := logEntryOf(e)
			if !budget.fits(&entry) {
				return body, nil
			}
			body.Entries, from = append(body.Entries, entry), e.Index+1
		}
		if len(page.Entries) < step || len(body.Entries) >= limit {
			return body, nil
		}
	}
}
