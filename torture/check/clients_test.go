package check_test

import (
	"strconv"
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
)

// simClient is a simulated client that performs random operations, one at a time.
type simClient struct {
	w      *simulation
	name   string
	tokens map[string]uint64 // tokens of the leases that the client believes it holds
	ttls   map[string]time.Duration
	count  int
}

// again schedules the client's next operation, unless the run has ended.
func (c *simClient) again(history.Operation) {
	if !c.w.over() {
		c.w.after(c.w.between(5, c.w.pace), c.act)
	}
}

func (c *simClient) act() {
	name := simNames[c.w.rng.IntN(len(simNames))]
	if c.w.slots {
		name = []string{"a", "a", "a~1", "a~2", "a~3"}[c.w.rng.IntN(5)]
	}
	op := history.Operation{Client: c.name, Name: name, Holder: c.name}
	token, holds := c.tokens[name]
	if !holds {
		switch {
		case c.w.chance(15):
			op.Kind = history.Get
			c.w.call(op, false, c.again)
		case c.w.chance(15):
			op.Kind, op.Session = history.StaleGet, c.name
			c.w.call(op, false, c.again)
		default:
			c.acquire(op)
		}
		return
	}
	op.Token = token
	switch pick := c.w.rng.IntN(100); {
	case pick < 35:
		op.Kind = history.Renew
		if c.w.chance(10) {
			op.TTL = c.w.between(200, 400).Truncate(time.Millisecond)
		}
		c.w.call(op, false, c.renewed)
	case pick < 45:
		op.Kind, op.Batch = history.RenewMany, "b"
		c.w.call(op, false, c.renewed)
	case pick < 60:
		op.Kind = history.Release
		delete(c.tokens, name)
		c.w.call(op, false, c.released)
	case pick < 80:
		c.write(op)
	case pick < 83:
		op.Kind, op.Reason = history.Revoke, "test"
		c.w.call(op, false, c.again)
	case c.w.busy && c.w.chance(80):
		c.again(op)
	default: // pause for so long that the lease may expire
		c.w.after(c.w.between(300, 1200), c.act)
	}
}

func (c *simClient) acquire(op history.Operation) {
	c.count++
	op.Kind, op.RequestID = history.Acquire, strconv.Itoa(c.count)
	op.TTL = c.w.between(200, 900).Truncate(time.Millisecond)
	if !c.w.busy && c.w.chance(50) || c.w.chance(3) {
		op.Wait = c.w.between(100, 1500).Truncate(time.Millisecond)
	}
	if c.w.chance(10) {
		op.LockDelay = c.w.between(50, 300).Truncate(time.Millisecond)
	}
	op.Reclaim = c.w.chance(10)
	if c.w.slots {
		op.Name, op.Slots = "a", c.w.rng.IntN(4)
		if op.Reclaim { // A reclaim whose response is lost must not appear to end a grant early.
			op.TTL, op.LockDelay = 900*time.Millisecond, 300*time.Millisecond
		}
	}
	c.w.call(op, false, c.acquired)
}

func (c *simClient) acquired(o history.Operation) {
	switch {
	case o.Outcome == history.OK:
		name := o.Name
		if o.Answer.Slot != 0 {
			name = lease.SlotName(name, o.Answer.Slot)
		}
		c.tokens[name], c.ttls[name] = o.Answer.Token, o.TTL
		c.w.rec.Add(history.Belief{Client: c.name, Name: name, Token: o.Answer.Token, From: o.Return, To: o.Return + o.TTL})
		if !o.Answer.Replayed && o.Wait == 0 { // no TTL is below 200 ms
			c.w.rec.Add(history.Belief{Client: c.name, Name: name, Token: o.Answer.Token, From: o.Call, To: o.Call + 180*time.Millisecond, Said: true})
		}
		if c.w.chance(90) {
			break
		}
		fallthrough
	case o.Outcome == history.Unknown: // repeat the same request
		o.Answer, o.Outcome, o.Code = history.Answer{}, "", ""
		c.w.call(o, c.w.over(), c.acquired)
		return
	}
	c.again(o)
}

// released retries a release whose outcome is unknown.
func (c *simClient) released(o history.Operation) {
	if o.Outcome != history.Unknown {
		c.again(o)
		return
	}
	o.Answer, o.Outcome, o.Code = history.Answer{}, "", ""
	c.w.call(o, true, c.again)
}

func (c *simClient) renewed(o history.Operation) {
	if o.Outcome == history.Refused && c.w.chance(70) { // otherwise the client keeps using the stale token
		delete(c.tokens, o.Name)
	}
	c.again(o)
}

// write increments a counter in a register. The write carries the client's token, and sometimes also
// the name of the lease as a guard.
func (c *simClient) write(op history.Operation) {
	name, _ := lease.SplitSlot(op.Name)
	read := history.Operation{Client: c.name, Kind: history.ReadValue, Register: "r/" + name}
	c.w.call(read, false, func(o history.Operation) {
		if o.Outcome != history.OK {
			c.again(o)
			return
		}
		n, _ := strconv.Atoi(*o.Answer.Value)
		op.Kind, op.Register, op.Value, op.Counter = history.Write, read.Register, new(strconv.Itoa(n+1)), false
		if c.w.chance(40) {
			op.Guard = op.Name
		}
		op.Name, op.Holder = "", ""
		c.w.call(op, false, c.again)
	})
}
