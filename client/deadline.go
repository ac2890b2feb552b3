package client

import (
	"time"
)

// This file computes when a lease is renewed, becomes uncertain and is lost. All times are counted
// from just before the client sent the latest request that was confirmed. The server counts the
// whole TTL from the moment it applied that request, which was later.
//
//	0        TTL/3      TTL/2              TTL - margin   TTL
//	├──────────┼──────────┼───────────────────────┼────────┤
//	 confirmed  renewal    uncertain               lost     the server may
//	            due                                         grant it again

// margin returns how long before the end of the TTL a client gives up its lease. The margin must
// cover two things.
//
// First, the clocks of the client and the leader may run at different rates. A clock that is
// synchronized by NTP stays within 0.05 % of true time, so two such clocks differ by at most 0.1 %.
// A quartz clock without NTP is about as accurate.
//
// Second, the program reacts to the deadline only after a timer has fired and goroutines have run.
// That can take surprisingly long when all cores are busy, or when a container has used up its CPU
// quota.
func margin(ttl time.Duration) time.Duration { return ttl/20 + 10*time.Millisecond }

// lifetime returns how long a lease lasts after its latest confirmed request was sent.
func lifetime(ttl time.Duration) time.Duration { return ttl - margin(ttl) }

// deadline returns when a lease is lost if its latest confirmed request was sent at sent.
func deadline(sent time.Time, ttl time.Duration) time.Time { return sent.Add(lifetime(ttl)) }

// renewalTimeout returns how long to wait for a renewal before sending the next. It is less than
// TTL/3, which leaves time for a second renewal and part of a third.
func renewalTimeout(ttl time.Duration) time.Duration { return ttl / 4 }

// validity records how long the server is certain to keep a grant, as far as this process knows.
type validity struct {
	confirmed instant       // when the latest confirmed request was sent
	ttl       time.Duration // the TTL that the server reported last
	index     uint64        // index of the log entry for which the server reported ttl
	pending   ttlChange     // a change of the TTL whose outcome is unknown
}

// ttlChange is a new TTL and the time at which it was requested. A ttl of 0 means no change.
type ttlChange struct {
	at  instant
	ttl time.Duration
}

// confirm records the response to a request that was sent at sent. Responses may arrive out of
// order, and the TTL may have changed between them, so confirm keeps the TTL of the latest log
// entry. A ttl of 0 means that the response contained no TTL.
func (v *validity) confirm(sent instant, ttl time.Duration, index uint64) {
	v.confirmed = laterInstant(v.confirmed, sent)
	if ttl > 0 && index >= v.index {
		v.ttl, v.index = ttl, index
	}
}

// requestTTL records that a new TTL is being requested. The server may use that TTL from now on.
func (v *validity) requestTTL(ttl time.Duration, now instant) {
	if open := v.pending; open.ttl > 0 {
		if ttl >= open.ttl {
			return // the pending change already gives the earlier deadline
		}
		// An earlier change is still pending, and the server may use either TTL. Merge the two
		// changes: take the shorter TTL, and a start time that does not make the deadline later.
		left := lifetime(open.ttl) - now.since(laterInstant(v.confirmed, open.at))
		now.at += min(left-lifetime(ttl), 0)
	}
	v.pending = ttlChange{now, ttl}
}

// basis returns the start time and the TTL from which the deadline is computed. A pending change
// counts only if it makes the deadline earlier.
func (v *validity) basis() (from instant, ttl time.Duration) {
	if v.pending.ttl > 0 {
		from = laterInstant(v.confirmed, v.pending.at)
		if from.since(v.confirmed) < lifetime(v.ttl)-lifetime(v.pending.ttl) {
			return from, v.pending.ttl
		}
	}
	return v.confirmed, v.ttl
}

// untilDeadline returns the time until the lease is lost.
func (v *validity) untilDeadline(now instant) time.Duration {
	from, ttl := v.basis()
	return lifetime(ttl) - now.since(from)
}

// untilOverdue returns the time until the lease becomes uncertain. By then, the renewal that was due at
// TTL/3 has failed or is still without a response.
func (v *validity) untilOverdue(now instant) time.Duration {
	from, ttl := v.basis()
	return ttl/2 - now.since(from) - v.gain(now)
}

// gain returns what the wall clock has gained since the latest confirmed request; see suspend.go.
func (v *validity) gain(now instant) time.Duration { return now.gained - v.confirmed.gained }

// decisiveJump returns the presumed suspensions that count toward the deadline, or 0 if the deadline has
// passed even without them.
func (v *validity) decisiveJump(now instant) time.Duration {
	from, _ := v.basis()
	if jump := now.presumed - from.presumed; v.untilDeadline(now)+jump > 0 {
		return jump
	}
	return 0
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

// A lease survives an outage only if a renewal is sent between the end of the outage and the
// deadline. Backoff, timeouts and the search for a leader could each use up that time. The renewer
// therefore sends "final renewals" at fixed times ever closer to the deadline, regardless of what
// else is in flight.
//
// The final renewals come before two points in time. One point is the deadline. The other is a
// quarter of the TTL earlier, because "leasehold exec" stops its command then (package supervise):
//
//	TTL/2              deadline - TTL/4                  deadline
//	──┼──────•──────────•──•┼─────────────•──────────•──•┼──
//	         10 %      2 %  0.4 %         10 %      2 %  0.4 % of the TTL before the point
//
// The renewal closest to a point suits a cluster that responds quickly, and the earlier renewals
// suit slower clusters. There are at most six, so they add little load to a cluster that is merely
// slow. From the first final renewal on, every renewal goes to all servers concurrently.
//
// The table of TTLs in docs/use/go-client.md follows from these numbers:
//
//   - A holder renews after at most a third of the TTL, so between two thirds of the TTL and the
//     whole TTL is left when it crashes. The expiry itself, a lock delay or a failover adds to that
//     takeover time.
//   - In the worst case, an outage begins just before a renewal. With a TTL of 10 s, that renewal is
//     due at 3.33 s, the deadline is at 9.49 s, and the last final renewal is sent at 9.45 s. The
//     lease therefore survives an outage of 6.1 s, or in general 0.61 × TTL - 10 ms. A longer outage
//     may or may not cost the lease, depending on when it begins.
//   - With exec, the outage must be a quarter of the TTL shorter: 0.36 × TTL - 10 ms.
//   - The response must arrive in time too. These limits hold if the cluster responds within
//     TTL/400. If it responds within TTL/60, subtract 2 % of the TTL. If it responds within TTL/12
//     and at most 2 s, subtract 10 % of the TTL.

// finalRenewals returns the times of the final renewals of a lease, in ascending order.
func finalRenewals(from time.Time, ttl time.Duration) [6]time.Time {
	end := deadline(from, ttl)
	stop := end.Add(-ttl / 4)
	return [...]time.Time{
		stop.Add(-ttl / 10), stop.Add(-ttl / 50), stop.Add(-ttl / 250),
		end.Add(-ttl / 10), end.Add(-ttl / 50), end.Add(-ttl / 250),
	}
}

// finalRenewalWindow returns how much earlier a final renewal may be sent to share a request.
func finalRenewalWindow(ttl time.Duration) time.Duration { return ttl / 1000 }

// nextFinalRenewal returns the time of the first final renewal after t, or else the deadline.
func nextFinalRenewal(t, from time.Time, ttl time.Duration) time.Time {
	for _, at := range finalRenewals(from, ttl) {
		if at.After(t) {
			return at
		}
	}
	return deadline(from, ttl)
}

// isLastChance reports whether the last three final renewals have begun.
func isLastChance(now, from time.Time, ttl time.Duration) bool {
	return !now.Add(finalRenewalWindow(ttl)).Before(finalRenewals(from, ttl)[3])
}

// lateAfter returns after how long a renewal that is sent now is late. A final renewal is late immediately.
func lateAfter(now, from time.Time, ttl time.Duration) time.Duration {
	if now.Add(finalRenewalWindow(ttl)).Before(finalRenewals(from, ttl)[0]) {
		return deadline(from, ttl).Sub(now) / 4
	}
	return 0
}
