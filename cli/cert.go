package cli

import (
	"path/filepath"
	"strings"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/internal/plain"
	"leasehold/transport/certs"
)

func (p *program) certCommand() *urfave.Command {
	var dir string
	return &urfave.Command{
		Name:      "cert",
		Usage:     "create a TLS certificate for a node",
		UsageText: "leasehold cert [--out DIR] HOST…",
		Description: `The first HOST must be the host in the node's --address. Further HOSTs are other names or IP
addresses of the node. The certificate is valid for one year. Run the same command again to
renew it; the node loads the new certificate within a second. The files keep their permissions
and, if you may set them, their owner and group. A symbolic link to a key is replaced by a file
that only the owner of that key can read.

The first run also creates the certificate authority (CA) that signs the certificates:
ca.pem and ca-key.pem. Anyone who has ca-key.pem can act as a node, so do not copy it to the
nodes.`,
		Flags: []urfave.Flag{
			&urfave.PathFlag{Name: "out", Value: ".", Destination: &dir, Usage: "write the certificates to `DIR`"},
		},
		Action: func(c *urfave.Context) error { return p.cert(c, dir) },
	}
}

func (p *program) cert(c *urfave.Context, dir string) error {
	if c.NArg() == 0 {
		return usagef(c, "the HOST of the node is missing")
	}
	if err := certs.CheckHosts(c.Args().Slice()...); err != nil {
		return asUsageError(c, err)
	}
	issued, err := certs.Issue(dir, c.Args().Slice()...)
	if err != nil {
		return err
	}
	if issued.IsNewCA {
		plain.Fprintf(p.stderr, "leasehold: created a new CA, %s, which no running cluster trusts. To renew a certificate or add a node, use the directory of the cluster's CA with --out.\n",
			filepath.Join(dir, "ca.pem"))
	}
	if issued.Shortened {
		plain.Fprintf(p.stderr, "leasehold: the certificate is valid for less than a year, because its CA expires at %s. Replace the CA before then.\n",
			issued.NotAfter.Format(time.RFC3339))
	}
	return p.printf("%s\n%s-key.pem\n", issued.File, strings.TrimSuffix(issued.File, ".pem"))
}
