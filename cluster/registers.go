package cluster

import (
	"context"
	"fmt"

	"leasehold/cluster/internal/membership"
	"leasehold/lease"
)

// Write writes to a register, a small stored value that is protected by fencing tokens. Unlike the
// other writes, Write is not idempotent: a retry overwrites what other clients have written since.
// If c omits its token and the register has accepted a token, the error wraps
// [lease.ErrTokenRequired]; the proposer checks that (conditions.go).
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
	if err := n.checkLife(c); err != nil {
		return Outcome{}, err
	}
	if err := l.checkFirstWrite(ctx, c); err != nil {
		return Outcome{}, err
	}
	return l.write(ctx, &proposal{command: c})
}

// checkLife refuses a token from before a restore. The restore has raised the marks of the fenced registers,
// but any other register may have accepted its first token after the backup. If the write names a lease,
// the state machine refuses the token, because the restore has ended its grant.
func (n *Node) checkLife(c lease.Write) (err error) {
	if c.Token == 0 || c.Lease != "" {
		return nil
	}
	founders := n.replica.Identity().Founders
	n.machine.View(func(t *lease.Table) {
		restoredAt := membership.RestoredAt(membership.LifeID(founders, t.ClusterID()))
		reg := t.Register(c.Register)
		hasRaisedMark := reg != nil && reg.HighestToken > restoredAt
		if c.Token <= restoredAt && !hasRaisedMark {
			err = fmt.Errorf("%w: token %d is from before the cluster was restored", ErrEarlierLife, c.Token)
		}
	})
	return err
}

// checkFirstWrite refuses a write to a register that does not exist yet, if the write names a lease
// that the writer does not hold. It appends no log entry, because applying even a refused write
// would create the register. The refusal is based on a linearizable read, because a deposed leader
// may not know the writer's grant.
//
// If the grant ends between this check and the entry, the register is created anyway. That is
// acceptable, because the writer held the lease and could have created the register a moment
// earlier.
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

// checkToken refuses a token that is higher than the last log index, and so cannot belong to any
// grant. A client may send a timestamp by mistake. If the register accepted that number, it would
// refuse every real token from then on. If the write names a lease, the state machine checks the
// token instead.
func (l *leadership) checkToken(ctx context.Context, c lease.Write) error {
	if c.Lease != "" || c.Token <= l.node.Applied().Index {
		return nil
	}
	// A newer leader may have granted the token, or this node may not have applied the grant yet.
	if err := l.confirm(ctx); err != nil {
		return err
	}
	if c.Token <= l.node.Applied().Index { // The grant was committed, and has now been applied here.
		return nil
	}
	return &lease.FieldError{Field: "token", Detail: fmt.Sprintf("is %d, but no grant has such a token: a token is a log index, and the log ends at index %d",
		c.Token, l.node.Applied().Index)}
}

// Register reads a register. It returns nil if the register was never written. After a linearizable
// read, every earlier write whose outcome was unknown has either taken effect or never will.
func (n *Node) Register(ctx context.Context, name string, c Consistency) (*lease.Register, Read, error) {
	var reg *lease.Register
	read, err := n.readWith(ctx, c, (*leadership).confirmAll, func(t *lease.Table, _ *leadership) { reg = t.Register(name) })
	return reg, read, err
}
