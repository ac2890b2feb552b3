package plantedbug

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"leasehold/grading/exercise"
	"leasehold/lease"
)

// torture/check allows an expiry to be seconds late, because it also checks real clusters under any
// fault. That would let a fix pass that doubles every TTL. In virtual time and without slow or
// distorted nodes, the timestamps in the log are exact, and a busy machine does not change them.
const (
	earlyMargin = 2 * time.Millisecond   // timestamps are rounded to milliseconds
	lateMargin  = 200 * time.Millisecond // a timer starts only when its entry has been committed
)

// timer is a TTL or lock delay that the leader must be counting.
type timer struct {
	name   string
	what   string // "TTL" or "lock delay"
	token  uint64
	length time.Duration
	start  *step // the grant, the last renewal, or the entry that began the lock delay
	lead   *step // the Lead entry that has restarted the timer since then, or nil
	// serving is the time of the entry after lead. A leader starts its timers when lead has been
	// committed, which may take long, but happens before it appends another entry.
	serving time.Duration
	// disturbed is set if a later entry concerns the lease without restarting the timer. Such an
	// entry can make a leader start a timer that it had missed.
	disturbed bool
}

// from returns the time from which the timer counts.
func (t timer) from() time.Duration { return cmp.Or(t.lead, t.start).time }

func (t timer) overdueAt(s *step) bool {
	return s.time-max(t.from(), t.serving)-lateMargin > t.length
}

// timerOf returns the timer of a lease, and the index of the entry that started it.
func timerOf(l *lease.Lease) (t timer, start uint64) {
	if g := l.Grant; g != nil {
		return timer{name: l.Name, what: "TTL", token: g.Token, length: g.TTL}, g.Renewal
	}
	return timer{name: l.Name, what: "lock delay", token: l.Cooldown.Token, length: l.Cooldown.Delay}, l.Cooldown.Since
}

// checkTimers finds the first timer that ended early or late. After a late timer it keeps looking
// for proof that timers are too long, because the first may have been released in the meantime.
func (r *run) checkTimers() (late *finding) {
	timers := make(map[string]timer)
	for i := range r.steps {
		s := &r.steps[i]
		for name, t := range timers {
			if _, lead := s.Command.(lease.Lead); lead {
				t.lead, t.serving, t.disturbed = s, r.steps[min(i+1, len(r.steps)-1)].time, false
				timers[name] = t
			} else if late == nil && t.overdueAt(s) {
				late = &finding{s.Index, r.explainLate(t, i)}
			}
		}
		switch t := timers[s.result.Name]; {
		case !s.endsTimer():
		case late == nil && s.time-t.from()+earlyMargin < t.length:
			return &finding{s.Index, r.explainEarly(t, s)}
		case late != nil && t.overdueAt(s) && !t.disturbed:
			return &finding{late.index, r.explainTooLong(t, s)}
		}
		for _, result := range append([]lease.Result{s.result}, s.result.Each...) {
			if result.Lease == nil {
				delete(timers, result.Name)
				continue
			}
			t, start := timerOf(result.Lease)
			if t.start = s; start != s.Index {
				t = timers[t.name]
				t.disturbed = true
			}
			timers[t.name] = t
		}
	}
	return late
}

// endsTimer reports whether the entry is a valid command that a leader proposes at a deadline of a
// lease.
func (s step) endsTimer() bool {
	switch s.Command.(type) {
	case lease.Expire, lease.Reopen:
		return s.result.Err == nil
	}
	return false
}

// timerStory returns the events that determine the deadline of a timer.
func (r *run) timerStory(t timer) []event {
	events := r.background(t.name, t.start.Index+1, t.token, t.start.Index)
	if t.lead == nil {
		return events
	}
	// Find the crash of the previous leader.
	var crash []event
	for _, s := range r.steps {
		if c, ok := s.Command.(lease.Lead); ok && s.Index < t.lead.Index {
			crash = nil
			for _, f := range r.History.Faults {
				if slices.Contains(f.Nodes, c.Node) && f.Kind == "kill" && s.time < f.From && f.From <= t.lead.time {
					crash = []event{{max(f.From, t.start.time), "the leader " + c.Node + " crashes"}}
				}
			}
		}
	}
	return slices.Concat(events, crash, []event{t.lead.event(t.name)})
}

func (r *run) explainEarly(t timer, end *step) exercise.Failure {
	f := exercise.Failure{Story: tell(append(r.timerStory(t), end.event(t.name)))}
	lasted := end.time - t.from()
	if t.lead != nil {
		f.Rule = ruleTakeover
		f.Explanation = fmt.Sprintf("The %s of %s is %v, but the new leader ended it %v after it took over.", t.what, t.name, t.length, lasted)
		f.Hint = "A new leader cannot know how much time has passed, because the clocks of two nodes cannot be compared, and the holder could not renew " +
			"while there was no leader. Read what package cluster/expiry does at the start of a leadership."
		return f
	}
	f.Rule = ruleNeverEarly
	f.Explanation = fmt.Sprintf("The %s of %s is %v, but the leader ended it only %v after entry %d. The holder may still be working while another "+
		"client receives the lease.", t.what, t.name, t.length, lasted, t.start.Index)
	f.Hint = "The table has no clock, so read how package cluster/expiry sets a deadline and decides that it is due."
	return f
}

func (r *run) explainTooLong(t timer, end *step) exercise.Failure {
	return exercise.Failure{
		Rule: ruleNeverLate, Story: tell(append(r.timerStory(t), end.event(t.name))),
		Explanation: fmt.Sprintf("The %s of %s is %v, but the leader waited %v.", t.what, t.name, t.length, end.time-t.from()),
		Hint: fmt.Sprintf("Either the deadline left the heap without a proposal, and the "+
			"leader noticed it only when a request for the lease arrived, or the timer is too long. A longer timer only hides an early expiry, "+
			"and keeps other clients waiting. Package cluster/expiry must keep each deadline in the heap until exactly the %s has passed.", t.what),
	}
}

// explainLate explains a timer that is overdue at r.steps[i].
func (r *run) explainLate(t timer, i int) exercise.Failure {
	events := append(r.timerStory(t), event{t.from() + t.length, fmt.Sprintf("the %s of %v has passed, but %s does not change", t.what, t.length, t.name)})
	refused := false
	for _, s := range r.steps[:i] {
		if c, ok := s.Command.(lease.Expire); ok && c.Token == t.token && s.Index > t.start.Index && !refused {
			events, refused = append(events, s.event(t.name)), true
		}
	}
	if end := r.endOf(t, i); end == nil {
		events = append(events, event{r.steps[len(r.steps)-1].time, "the run ends, and " + t.name + " has still not changed"})
	} else {
		events = append(events, end.event(t.name))
	}

	f := exercise.Failure{Rule: ruleNeverLate, Story: tell(events)}
	switch {
	case refused:
		f.Explanation = "The leader proposed an expiry with an outdated timer, which the table rightly refused, and it proposed no other in time."
		f.Hint = "The leader has missed the last renewal. Read how package cluster/expiry learns of applied entries."
	case !slices.ContainsFunc(r.steps, step.endsTimer):
		f.Explanation = "No lease expired in the whole run."
		f.Hint = "A leader that never expires a grant hides every early expiry, " +
			"but a holder that crashes then blocks its lease forever. Package cluster/expiry must still propose each expiry."
	case t.lead != nil:
		f.Explanation = fmt.Sprintf("The %s began under an earlier leader, and the new leader did not end it in time. If the holder has crashed, "+
			"the lease stays blocked.", t.what)
		f.Hint = "A longer timer only hides an early expiry. Read what package cluster/expiry does at the start of a leadership."
	default:
		f.Explanation = fmt.Sprintf("The leader did not end the %s that entry %d started. If the holder has crashed, the lease stays blocked.", t.what, t.start.Index)
		f.Hint = "Follow the result of that entry through package cluster/expiry."
	}
	return f
}

// endOf returns the first step from r.steps[i] on that ends or restarts a timer, or nil.
func (r *run) endOf(t timer, i int) *step {
	for j := i; j < len(r.steps); j++ {
		for _, e := range only(t.name, effectsOf(r.steps[j].result)) {
			if e.Token == t.token && e.Kind != lease.KindRefused {
				return &r.steps[j]
			}
		}
	}
	return nil
}
