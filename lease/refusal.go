package lease

// refusal describes why the table refuses a command. Its fields become a KindRefused event.
type refusal struct {
	err       error  // one of the errors in errors.go
	requester string // the holder that the command names, if any
	token     uint64 // the token that the command refers to, if any
	// explainedBy is the index of an earlier entry that explains the refusal, or 0 if there is none. A
	// token is also an index, so this field can be the token of the live grant.
	explainedBy uint64
}

// refuse returns r with the error and the event of a refusal. A refusal does not change the table.
func (r Result) refuse(e Entry, why refusal) Result {
	ev := newEvent(e, KindRefused, r.Name)
	ev.Cause = why.err
	ev.Holder = why.requester
	ev.Token = why.token
	ev.Other = why.explainedBy
	r.Err = why.err
	r.Events = append(r.Events, ev)
	return r
}

// refuseEnded refuses the retry of an acquire whose grant has ended.
func (r Result) refuseEnded(e Entry, ended *Ended) Result {
	r.Ended = ended
	return r.refuse(e, refusal{err: ErrRequestEnded, requester: ended.Holder, token: ended.Token, explainedBy: ended.Index})
}

// checkToken returns a refusal unless token is the live token of the lease and belongs to holder.
func (l *Lease) checkToken(holder string, token uint64) error {
	switch {
	case l.Live(token) == nil:
		return ErrLost
	case l.Grant.Holder != holder:
		return ErrNotHolder
	}
	return nil
}

// refuseToken refuses a command because of its token. If the table remembers how the token's grant
// ended, the result includes that record.
func (t *Table) refuseToken(e Entry, r Result, why refusal) Result {
	if ended := t.ended.byToken(why.token); ended != nil && ended.Name == r.Name {
		r.Ended = ended
		why.explainedBy = ended.Index
		return r.refuse(e, why)
	}
	r = r.refuse(e, why)
	if why.err == ErrLost {
		return r.explain(t.whyWrongName(r.Name, why.token))
	}
	return r
}
