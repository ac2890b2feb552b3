package cli

import (
	"cmp"

	urfave "github.com/urfave/cli/v2"

	"leasehold/cluster"
	"leasehold/internal/plain"
)

func (p *program) clearConflictCommand() *urfave.Command {
	return &urfave.Command{
		Name:      "clear-conflict",
		Usage:     "let a node start again after it has found a conflicting cluster",
		UsageText: "leasehold clear-conflict --data DIR",
		Description: `A node that finds another cluster that could grant the same leases saves that conflict, and
refuses to start until this command clears it. First stop the nodes of the other cluster
permanently. If they are only unreachable, both clusters can grant the same lease.`,
		Flags:  []urfave.Flag{&urfave.StringFlag{Name: "data", Usage: "clear the conflict in the data directory `DIR`"}},
		Action: p.clearConflict,
	}
}

func (p *program) clearConflict(c *urfave.Context) error {
	if err := cmp.Or(noArguments(c), required(c, "data")); err != nil {
		return err
	}
	id, err := (&cluster.Folder{Path: c.String("data")}).ClearConflict()
	switch {
	case err != nil:
	case id.Conflict == "":
		_, err = plain.Fprintf(p.stdout, "%s has no saved conflict; nothing was changed\n", id.ID)
	default:
		_, err = plain.Fprintf(p.stdout, "cleared the conflict of %s; the node checks again when it starts\n", id.ID)
	}
	return err
}
