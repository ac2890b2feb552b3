package cli

import (
	"context"

	urfave "github.com/urfave/cli/v2"

	"leasehold/httpapi/wire"
	"leasehold/lease"
)

type renewFlags struct {
	*access
	grant grantFlags
	ttl   millis
	value string
	keep  bool
}

func (p *program) renewCommand() *urfave.Command {
	f := &renewFlags{access: newAccess()}
	more := []urfave.Flag{
		&urfave.GenericFlag{Name: "ttl", Value: &f.ttl, DefaultText: "unchanged", Usage: "change the TTL of the grant to `DURATION`"},
		&urfave.StringFlag{Name: "value", Destination: &f.value, DefaultText: "unchanged", Usage: "change the published value to `TEXT`"},
		&urfave.BoolFlag{Name: "keep", Destination: &f.keep, Usage: "keep renewing until this command is stopped; stopping it does not release the lease"},
	}
	return &urfave.Command{
		Name:        "renew",
		Usage:       "renew a lease, which restarts its TTL",
		UsageText:   grantUsage("renew", "[--ttl DURATION] [--value TEXT] [--keep] "),
		Description: `Exits with 123 if the grant with this token has ended.`,
		Flags:       append(append(f.grant.flags(), more...), f.flags()...),
		Action:      func(c *urfave.Context) error { return p.renew(c, f) },
	}
}

func (p *program) renew(c *urfave.Context, f *renewFlags) error {
	name, err := f.grant.check(c)
	if err != nil {
		return err
	}
	request := wire.RenewRequest{
		Name: name, Holder: f.grant.holder, Token: uint64(f.grant.token), TTLMillis: int64(f.ttl),
	}
	if c.IsSet("value") { // an empty value also replaces the old value
		if err := asUsageError(c, lease.CheckValue(f.value)); err != nil {
			return err
		}
		request.Value = &f.value
	}
	cl, err := p.holderClient(c, f.access, f.grant.holder)
	if err != nil {
		return err
	}
	defer cl.Close()
	grant, err := cl.API().Renew(c.Context, request)
	if err != nil {
		return err
	}
	if err := p.printGrant(f.access, grant); err != nil || !f.keep {
		return err
	}
	l, err := cl.Keep(c.Context, name, grant.Token)
	if err != nil {
		return err
	}
	defer l.Drop() // releasing the lease is left to whoever acquired it
	select {
	case <-l.Done():
		return l.Err()
	case <-c.Context.Done():
		return &stoppedError{context.Cause(c.Context)}
	}
}
