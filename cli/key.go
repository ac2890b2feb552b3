package cli

import (
	urfave "github.com/urfave/cli/v2"

	"leasehold/cluster/keys"
)

func (p *program) keyCommand() *urfave.Command {
	var file string
	return &urfave.Command{
		Name:      "key",
		Usage:     "create an API key and add it to the keys file",
		UsageText: "leasehold key --keys FILE NAME read | write [PREFIX] | admin",
		Description: `Prints the new key once; the file stores only its hash. A client sends the key with
--key-file or LEASEHOLD_KEY. The permissions are:
  read          read everything except snapshots
  write PREFIX  read, and change the leases and registers whose names begin with PREFIX
                (all names if PREFIX is omitted)
  admin         do everything

Put the same file on every node ("leasehold serve --keys"). A node reloads it within a
second. To withdraw a key, delete its line. Only its owner can read a new file, because the
file also lets a node join the cluster.`,
		Flags: []urfave.Flag{
			&urfave.PathFlag{Name: "keys", Destination: &file, Usage: "add the key to `FILE`, which is created if necessary"},
		},
		Action: func(c *urfave.Context) error { return p.key(c, file) },
	}
}

func (p *program) key(c *urfave.Context, file string) error {
	if err := required(c, "keys"); err != nil {
		return err
	}
	if c.NArg() < 2 {
		return usagef(c, "expected the NAME of the key and its permission: read, write [PREFIX] or admin")
	}
	words := c.Args().Slice()
	_, secret, err := keys.Add(file, words[0], words[1:]...)
	if err != nil {
		return asUsageError(c, err)
	}
	return p.printf("%s\n", secret)
}
