package cli

import (
	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

type releaseFlags struct {
	*access
	grant grantFlags
}

func (p *program) releaseCommand() *urfave.Command {
	f := &releaseFlags{access: newAccess()}
	return &urfave.Command{
		Name:      "release",
		Usage:     "release a lease",
		UsageText: grantUsage("release", ""),
		Description: `Releasing the same grant again succeeds. Exits with 123 if the grant with this token ended
in another way, for example by expiry.`,
		Flags:  append(f.grant.flags(), f.flags()...),
		Action: func(c *urfave.Context) error { return p.release(c, f) },
	}
}

func (p *program) release(c *urfave.Context, f *releaseFlags) error {
	name, err := f.grant.check(c)
	if err != nil {
		return err
	}
	send := func(cl *client.API) (wire.Release, error) {
		return cl.Release(c.Context, wire.ReleaseRequest{Name: name, Holder: f.grant.holder, Token: uint64(f.grant.token)})
	}
	return call(p, c, f.access, send, func(r wire.Release) error {
		return p.printEnded(r.Name, r.Token, "released", r.Index, r.Already)
	})
}
