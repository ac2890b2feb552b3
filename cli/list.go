package cli

import (
	"cmp"
	"fmt"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// pageSize is the largest number of leases that a server returns in one response.
const pageSize = 1000

type listFlags struct {
	*access
	prefix string
	stale  bool
}

func (p *program) listCommand() *urfave.Command {
	f := &listFlags{access: newAccess()}
	return &urfave.Command{
		Name:      "list",
		Usage:     "list the leases that are held or in a lock delay",
		UsageText: "leasehold list [--prefix PREFIX] [--stale]",
		Description: `Lists leases by name. With --json, each line is one lease. The slots of a lease have one
queue, so each of them shows the same number of waiters.

A lock delay is a period after an expiry or a revoke in which nobody can acquire the lease
("leasehold acquire --lock-delay"). During a lock delay, the lease has the state "cooling".

The list is read in pages of ` + number(pageSize) + ` leases. Each page is consistent, but leases may change
between two pages.`,
		Flags: append([]urfave.Flag{
			&urfave.StringFlag{Name: "prefix", Destination: &f.prefix, Usage: "list only leases whose names start with `PREFIX`"},
			staleFlag(&f.stale),
		}, f.flags()...),
		Action: func(c *urfave.Context) error { return p.list(c, f) },
	}
}

func (p *program) list(c *urfave.Context, f *listFlags) error {
	if c.NArg() == 1 && !isOff(c.Args().First()) {
		return usagef(c, "unexpected argument %q; to list the leases whose names start with it, use --prefix %[1]q", c.Args().First())
	}
	if err := noArguments(c); err != nil {
		return err
	}
	cl, err := p.client(c, f.access)
	if err != nil {
		return err
	}
	defer cl.Close()
	query := client.LeasesQuery{Prefix: f.prefix, Limit: pageSize, Consistency: consistency(f.stale)}
	first := true
	for page, err := range cl.LeasePages(c.Context, query) {
		if err != nil {
			return err
		}
		if err := p.printPage(f, page, first); err != nil {
			return err
		}
		first = false
	}
	return nil
}

func (p *program) printPage(f *listFlags, page wire.Leases, first bool) error {
	if f.json {
		return printLines(p, page.Leases)
	}
	if first && len(page.Leases) == 0 {
		return p.printf("no leases are held\n")
	}
	t := newTable(p.stdout)
	if first {
		t.row("NAME", "STATE", "HOLDER", "TOKEN", "TTL", "REMAINING", "WAITERS", "GRANTED", "RENEWED", "LAST GRANT", "VALUE")
	}
	now := time.Now()
	for _, l := range page.Leases {
		t.row(leaseRow(l, now)...)
	}
	if page.StaleRead != nil && page.Next == "" {
		t.row("stale: " + staleness(*page.StaleRead))
	}
	return t.flush()
}

// leaseRow returns the table row of a lease. A dash marks a field that does not apply.
func leaseRow(l wire.Lease, now time.Time) []string {
	last := "-"
	if l.Last != nil {
		last = fmt.Sprintf("%d %s %s", l.Last.Token, cmp.Or(l.Last.How, "ended"), age(now, l.Last.At))
	}
	left, waiters := remaining(l.RemainingMillis), number(l.Waiters)
	if l.Token == 0 { // the lease is cooling, and left is the rest of its lock delay
		return []string{l.Name, l.State, "-", "-", "-", left, waiters, "-", "-", last, "-"}
	}
	renewed := "never"
	if l.Renewals > 0 {
		renewed = age(now, l.RenewedAt)
	}
	return []string{
		l.Name, l.State, l.Holder, number(l.Token), millis(l.TTLMillis).String(), left, waiters,
		age(now, l.GrantedAt), renewed, last, cmp.Or(l.Value, "-"),
	}
}
