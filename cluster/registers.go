package cluster

import (
	"context"
	"fmt"

	"leasehold/lease"
)

// Write writes to a register on behalf of a client. Unlike the other writes it is not
// idempotent: a repetition overwrites what others have written since.
func (n *Node) Write(ctx context.Context, c lease.Write) (Outcome, error) {
	if err := c.Check(); err != nil {
		return Outcome{}, err
	}
	ctx, cancel := withResponseTimeout(ctx)
	defer cancel()
	l, err := n.requireLeader(ctx)
	if err != nil {
		return Outcome{}, err
	}
	if err := l.checkToken(ctx, c); err != nil {
		return Outcome{}, err
	}
	if err := l.checkFirstWrite(ctx, c); err != nil {
		return Outcome{}, err
	}
	return l.write(ctx, c, nil)
}

// checkFirstWrite returns a *Refusal, without a log entry, for a write that would be refused and
// would create its register. The refusal rests on a linearizable read, because a deposed leader may
// not know the grant. If the grant ends between this check and the entry, the register is created;
// that writer held the lease and could have created it a moment earlier.
func (l *leadership) checkFirstWrite(ctx context.Context, c lease.Write) error {
	var r lease.Result
	refused := false
	check := func(t *lease.Table) { r, refused = t.RefuseFirstWrite(c) }
	if l.node.machine.View(check); !refused {
		return nil
	}
	if err := l.confirm(ctx); err != nil {
		return err
	}
	if l.node.machine.View(check); !refused {
		return nil
	}
	return l.refusal(l.outcome(r))
}

// checkToken refuses a token that no grant can have yet, because the log has not reached
// that index. A client may have sent a timestamp by mistake; if that were accepted, the
// register would refuse every real token from then on. For a write that names a lease the
// table checks the token.
func (l *leadership) checkToken(ctx context.Context, c lease.Write) error {
	if c.Lease != "" || c.Token <= l.node.Applied().Index {
		return nil
	}
	// A newer leader may have granted it, or this node may not have applied the grant yet.
	if err := l.confirm(ctx); err != nil {
		return err
	}
	if c.Token <= l.node.Applied().Index { // it was committed, but not yet applied here
		return nil
	}
	return &lease.FieldError{Field: "token", Detail: fmt.Sprintf("is %d, and no grant has such a token: a token is an index of the log, which has only come to %d",
		c.Token, l.node.Applied().Index)}
}

// Register reads a register. It is nil if it was never written to. A linearizable read
// also settles writes whose outcome was unknown: they have taken effect by now, or never will.
func (n *Node) Register(ctx context.Context, name string, c Consistency) (*lease.Register, Read, error) {
	var reg *lease.Register
	read, err := n.readWith(ctx, c, (*leadership).confirmAll, func(t *lease.Table, _ *leadership) { reg = t.Register(name) })
	return reg, read, err
}
