package cli

import (
	"cmp"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

type revokeFlags struct {
	*access
	token  token
	reason string
}

func (p *program) revokeCommand() *urfave.Command {
	f := &revokeFlags{access: newAccess()}
	return &urfave.Command{
		Name:      "revoke",
		Usage:     "take a lease away from its holder",
		UsageText: "leasehold revoke --token TOKEN --reason TEXT NAME",
		Description: `This command is for operators. The holder finds out, and sees the reason, when it next
renews or releases the lease. Until then it believes that it holds the lease, so its writes
must be protected by the fencing token.

Revoking the same grant again succeeds. Exits with 123 if the grant with this token ended in
another way, for example by expiry, or is unknown.`,
		Flags: append([]urfave.Flag{
			&urfave.GenericFlag{Name: "token", Value: &f.token, Usage: "the fencing `TOKEN` of the grant, as shown by \"leasehold get\""},
			&urfave.StringFlag{Name: "reason", Destination: &f.reason, Usage: "the reason, as `TEXT` that is shown to the holder and stored in the log"},
		}, f.flags()...),
		Action: func(c *urfave.Context) error { return p.revoke(c, f) },
	}
}

func (p *program) revoke(c *urfave.Context, f *revokeFlags) error {
	name, err := oneNameOrSlot(c)
	err = cmp.Or(requiredToken(c), required(c, "reason"), err, asUsageError(c, lease.CheckReason(f.reason)))
	if err != nil {
		return err
	}
	send := func(cl *client.API) (wire.Revoke, error) {
		return cl.Revoke(c.Context, wire.RevokeRequest{Name: name, Token: uint64(f.token), Reason: f.reason})
	}
	return call(p, c, f.access, send, func(r wire.Revoke) error {
		return p.printEnded(r.Name, r.Token, "revoked", r.Index, r.Already)
	})
}
