package cli

import (
	urfave "github.com/urfave/cli/v2"

	"leasehold/httpapi/wire"
	"leasehold/internal/plain"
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
	cl, err := p.client(c, f.access)
	if err != nil {
		return err
	}
	defer cl.Close()
	released, err := cl.Release(c.Context, wire.ReleaseRequest{
		Name: name, Holder: f.grant.holder, Token: uint64(f.grant.token),
	})
	if err != nil {
		return err
	}
	if f.json {
		return p.printJSON(released)
	}
	when := ""
	if released.Already {
		when = "already "
	}
	_, err = plain.Fprintf(p.stdout, "%s: token %d %sreleased at index %d\n", released.Name, released.Token, when, released.Index)
	return err
}
