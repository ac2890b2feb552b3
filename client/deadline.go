package client

import (
	"time"
)

// The times in the life of a lease, counted from before the latest confirmed
// request for it was sent. The server counts the whole TTL from when it applied
// that request, which was later.
//
//	0        TTL/3      TTL/2              TTL - margin   TTL
//	├──────────┼──────────┼───────────────────────┼────────┤
//	 confirmed  renewal    uncertain               lost     the server may
//	            due                                         grant it again

// margin is by how much a client gives up before the TTL. Two things must fit
// into it. The clocks of client and leader may run at different rates: a kernel
// that is disciplined by NTP stays within 0.05 % of true time, two of them within
// 0.1 %, and crystals without discipline are about as good. And between the deadline
// and what is done about it a timer has to fire and goroutines have to run, which
// takes longer than one thinks where every core is busy, or where a container has
// used up its share of them.
func margin(ttl time.Duration) time.Duration { return ttl/20 + 10*time.Millisecond }

// deadline is when a lease is lost that was confirmed by a request sent at sent.
func deadline(sent time.Time, ttl time.Duration) time.Time { return sent.Add(ttl - margin(ttl)) }

// overdue is when a renewal is overdue: the one of TTL/3 has had time to fail, or
// is still without an answer.
func overdue(sent time.Time, ttl time.Duration) time.Time { return sent.Add(ttl / 2) }

// renewalTimeout is how long to wait for a renewal before the next is sent. It is below
// TTL/3, so that there is time for a second one and a part of a third.
func renewalTimeout(ttl time.Duration) time.Duration { return ttl / 4 }

// validity is how long the server keeps a grant at least, as far as this process knows.
type validity struct {
	confirmed time.Time     // when the latest request that was confirmed was sent
	ttl       time.Duration // of the grant, as the server named it last
	index     uint64        // of the entry in which it did
	pending   ttlChange     // of the TTL, with an outcome that is not known
}

// ttlChange is a TTL that was asked for at a time; there is none if ttl is 0.
type ttlChange struct {
	at  time.Time
	ttl time.Duration
}

// confirm records the answer to a request that was sent at sent. One answer may overtake
// another, and the TTL may have been changed in between: that of the latest entry counts.
// A ttl of 0 is one that was not named.
func (v *validity) confirm(sent time.Time, ttl time.Duration, index uint64) {
	v.confirmed = later(v.confirmed, sent)
	if ttl > 0 && index >= v.index {
		v.ttl, v.index = ttl, index
	}
}

// ask records that another TTL is asked for: the server may count by it from now on.
func (v *validity) requestTTL(ttl time.Duration, now time.Time) {
	if open := v.pending; open.ttl > 0 { // one more, and the earlier one may end first
		end := deadline(later(v.confirmed, open.at), open.ttl)
		ttl = min(ttl, open.ttl)
		now = earlier(now, end.Add(margin(ttl)-ttl))
	}
	v.pending = ttlChange{now, ttl}
}

// basis returns the time from which the lease counts, and for how long.
func (v *validity) basis() (from time.Time, ttl time.Duration) {
	if v.pending.ttl > 0 {
		from = later(v.confirmed, v.pending.at)
		if deadline(from, v.pending.ttl).Before(deadline(v.confirmed, v.ttl)) {
			return from, v.pending.ttl
		}
	}
	return v.confirmed, v.ttl
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// A lease survives a silence only if a renewal is sent between the end of the silence and the
// deadline. Backoff, timeouts and the search for a leader could each use up that time. So the
// renewer makes last calls: renewals at fixed times that are ever closer to the deadline, whatever
// else is in flight. It makes them before two points, because package supervise stops its command a
// quarter of the TTL before the deadline:
//
//	TTL/2              deadline - TTL/4                  deadline
//	──┼──────•──────────•──•┼─────────────•──────────•──•┼──
//	         10 %      2 %  0.4 %         10 %      2 %  0.4 % of the TTL before the point
//
// The closest call suits a cluster that responds quickly, and the earlier calls suit slower ones.
// There are at most six, so that they add little load to a cluster that is merely slow. From the
// first of them on, every renewal goes to all servers concurrently.
//
// The table of survived silences in docs/CLIENT.md follows from these numbers.

// lastCalls returns the times of the last calls of a lease, in ascending order.
func finalRenewals(from time.Time, ttl time.Duration) [6]time.Time {
	end := deadline(from, ttl)
	stop := end.Add(-ttl / 4)
	return [...]time.Time{
		stop.Add(-ttl / 10), stop.Add(-ttl / 50), stop.Add(-ttl / 250),
		end.Add(-ttl / 10), end.Add(-ttl / 50), end.Add(-ttl / 250),
	}
}

// lastCallWindow is how much earlier a last call may be made in order to share a request.
func finalRenewalWindow(ttl time.Duration) time.Duration { return ttl / 1000 }

// nextLastCall returns the time of the first last call after t, or else the deadline.
func nextFinalRenewal(t, from time.Time, ttl time.Duration) time.Time {
	for _, at := range finalRenewals(from, ttl) {
		if at.After(t) {
			return at
		}
	}
	return deadline(from, ttl)
}

// isUrgent reports whether the last calls of a lease have begun.
func isUrgent(now, from time.Time, ttl time.Duration) bool {
	return !now.Add(finalRenewalWindow(ttl)).Before(finalRenewals(from, ttl)[0])
}
