package cli

import (
	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

func (p *program) transferCommand() *urfave.Command {
	a := newAccess()
	return &urfave.Command{
		Name:      "transfer",
		Usage:     "transfer leadership to another node",
		UsageText: "leasehold transfer [ID]",
		Description: `Without an ID, the new leader is the first voter that acknowledges the latest log entries.
Holders keep their leases.`,
		Flags:  a.flags(),
		Action: func(c *urfave.Context) error { return p.transfer(c, a) },
	}
}

func (p *program) transfer(c *urfave.Context, a *access) error {
	if c.NArg() > 1 || c.NArg() == 1 && c.Args().First() == "" { // probably an unset variable in a script
		return usagef(c, "expected one node ID, or no argument")
	}
	send := func(cl *client.API) (wire.Transfer, error) { return cl.Transfer(c.Context, c.Args().First()) }
	return call(p, c, a, send, func(t wire.Transfer) error { return p.printf("%s at %s leads\n", t.Leader.ID, t.Leader.Address) })
}
