package cli

import (
	"fmt"

	urfave "github.com/urfave/cli/v2"

	"leasehold/keys"
)

func (p *program) keyCommand() *urfave.Command {
	var file string
	return &urfave.Command{
		Name:      "key",
		Usage:     "make a key for a client, and add it to the file of keys",
		UsageText: "leasehold key --keys FILE NAME read | write [PREFIX] | admin",
		Description: "Prints the new key once; the file stores only its hash. A client sends the key with --key-file or LEASEHOLD_KEY.\n" +
			"Put the same file on every node (serve --keys); a node reloads it within a second. To withdraw a key, delete its line.\n" +
			"Keep the file private, because it also lets a node join the cluster.\n" +
			"  read           everything but a snapshot\n" +
			"  write PREFIX   read, and leases and registers whose names begin with PREFIX; without one, all\n" +
			"  admin          everything",
		Flags: []urfave.Flag{
			&urfave.PathFlag{Name: "keys", Destination: &file, Usage: "the `FILE` of keys; it is made if it is missing"},
		},
		Action: func(c *urfave.Context) error { return p.key(c, file) },
	}
}

func (p *program) key(c *urfave.Context, file string) error {
	if err := required(c, "keys"); err != nil {
		return err
	}
	if c.NArg() < 2 {
		return usagef(c, "the NAME of the key and what it may do are expected")
	}
	words := c.Args().Slice()
	_, secret, err := keys.Add(file, words[0], words[1:]...)
	if err != nil {
		return acceptable(c, err)
	}
	_, err = fmt.Fprintln(p.stdout, secret)
	return err
}
