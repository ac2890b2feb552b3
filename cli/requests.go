package cli

import (
	"cmp"

	urfave "github.com/urfave/cli/v2"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

func (p *program) requestsCommand() *urfave.Command {
	a := newAccess()
	return &urfave.Command{
		Name:      "requests",
		Usage:     "show the outcome of an acquire request",
		UsageText: "leasehold requests ID",
		Description: `Looks up a request ID among the current grants, the waiters, and the grants that ended most
recently. If the ID was used for several leases or by several holders, each use is shown
separately.`,
		Flags:  a.flags(),
		Action: func(c *urfave.Context) error { return p.requests(c, a) },
	}
}

func (p *program) requests(c *urfave.Context, a *access) error {
	if !c.Args().Present() {
		return usagef(c, "the ID of a request is missing")
	}
	if c.NArg() != 1 {
		return usagef(c, "expected one request ID, got %d", c.NArg())
	}
	id := c.Args().First()
	if err := asUsageError(c, lease.CheckRequestID(id)); err != nil {
		return err
	}
	cl, err := p.client(c, a)
	if err != nil {
		return err
	}
	defer cl.Close()
	known, err := cl.Requests(c.Context, id, "")
	if err != nil {
		return err
	}
	if a.json {
		return printLines(p, known)
	}
	return p.printRequests(known)
}

func (p *program) printRequests(known []wire.Request) error {
	if len(known) == 0 {
		return p.printf("unknown request: it holds no lease, is in no queue, and created none of the last %d grants that ended\n", lease.EndedKept)
	}
	t := newTable(p.stdout)
	t.row("NAME", "HOLDER", "STATE", "TOKEN", "INDEX", "REASON")
	for _, r := range known {
		state, token := r.State, "-"
		if r.How != "" {
			state = r.How // a value such as "expired" implies that the grant has ended
		}
		if r.Token != 0 {
			token = number(r.Token)
		}
		t.row(r.Name, r.Holder, state, token, number(r.Index), cmp.Or(r.Reason, "-"))
	}
	return t.flush()
}
