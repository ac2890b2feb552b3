package cli

import (
	urfave "github.com/urfave/cli/v2"

	"leasehold/internal/plain"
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
	cl, err := p.client(c, a)
	if err != nil {
		return err
	}
	defer cl.Close()
	done, err := cl.Transfer(c.Context, c.Args().First())
	if err != nil {
		return err
	}
	if a.json {
		return p.printJSON(done)
	}
	_, err = plain.Fprintf(p.stdout, "%s at %s leads\n", done.Leader.ID, done.Leader.Address)
	return err
}
