package cli

import (
	"fmt"
	"strings"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/certs"
)

func (p *program) certCommand() *urfave.Command {
	var dir string
	return &urfave.Command{
		Name:      "cert",
		Usage:     "make the certificate of a node",
		UsageText: "leasehold cert --out FOLDER HOST…",
		Description: "The first HOST is that of the node's --address, others are further names or IP addresses of it. A certificate lasts a\n" +
			"year; the same command makes the next, which the node takes within a second. ca.pem, which signs them, and its key are\n" +
			"made with the first one. Whoever has ca-key.pem can make nodes: keep it off the nodes.",
		Flags: []urfave.Flag{
			&urfave.PathFlag{Name: "out", Value: ".", Destination: &dir, Usage: "the `FOLDER` of the certificates"},
		},
		Action: func(c *urfave.Context) error { return p.cert(c, dir) },
	}
}

func (p *program) cert(c *urfave.Context, dir string) error {
	if c.NArg() == 0 {
		return usagef(c, "the HOST of the node is missing")
	}
	if err := certs.CheckHosts(c.Args().Slice()...); err != nil {
		return acceptable(c, err)
	}
	issued, err := certs.Issue(dir, c.Args().Slice()...)
	if err != nil {
		return err
	}
	if issued.Shortened {
		fmt.Fprintf(p.stderr, "leasehold: the certificate lasts less than a year, because its CA expires at %s. Replace the CA before then.\n",
			issued.NotAfter.Format(time.RFC3339))
	}
	_, err = fmt.Fprintf(p.stdout, "%s\n%s-key.pem\n", issued.File, strings.TrimSuffix(issued.File, ".pem"))
	return err
}
