package lease_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"leasehold/lease"
)

// Why explains every kind of event and every cause of a refusal in one sentence.
func TestEvent_Why(t *testing.T) {
	refused := func(cause error, token, other uint64) lease.Event {
		return lease.Event{Index: 9, Term: 2, Kind: lease.KindRefused, Name: "a", Holder: "alice", Token: token, Cause: cause, Other: other}
	}
	event := func(kind lease.Kind, other uint64) lease.Event {
		return lease.Event{Index: 9, Term: 2, Kind: kind, Name: "a", Holder: "alice", Token: 3, Other: other}
	}
	with := func(e lease.Event, change func(*lease.Event)) lease.Event { change(&e); return e }
	placed := func(e lease.Event) lease.Event { return with(e, func(e *lease.Event) { e.Place = 6 }) }
	seen := map[lease.Kind]bool{}
	for _, tc := range []struct {
		event lease.Event
		want  string
	}{
		{lease.Event{Index: 9, Term: 2, Kind: lease.KindLeader, Name: "n2"}, "n2 won term 2; every lease has its full TTL again"},
		{event(lease.KindGranted, 0), "the lease was free at index 9"},
		{event(lease.KindGranted, 2), "the holder reclaimed the lease, which ended token 2 in this entry"},
		{placed(event(lease.KindGranted, 2)), "the request, queued at index 6, was first in the queue when token 2 ended in this entry"},
		{placed(event(lease.KindGranted, 0)), "the request, queued at index 6, was first in the queue when the lock delay ended in this entry"},
		{event(lease.KindRenewed, 0), "token 3 is live and alice holds it"},
		{event(lease.KindReleased, 0), "alice released token 3"},
		{event(lease.KindExpired, 7), "token 3 was not renewed for a full TTL after index 7"},
		{event(lease.KindReclaimed, 0), "alice reclaimed the lease, replacing its older token 3"},
		{with(event(lease.KindRevoked, 0), func(e *lease.Event) { e.Reason = "it hangs" }), "an operator revoked token 3 of alice: it hangs"},
		{placed(event(lease.KindQueued, 5)), "token 5 is live; the request waits in the queue"},
		{placed(event(lease.KindQueued, 0)), "the lease is cooling; the request waits in the queue"},
		{with(placed(event(lease.KindAbandoned, 0)), func(e *lease.Event) { e.Reason = string(lease.WaitOver) }), "alice left the queue that it joined at index 6: its wait ran out, or its client went away"},
		{with(placed(event(lease.KindAbandoned, 0)), func(e *lease.Event) { e.Reason = string(lease.ClientGone) }), "alice left the queue that it joined at index 6: its client closed the connection"},
		{with(placed(event(lease.KindAbandoned, 0)), func(e *lease.Event) { e.Reason = string(lease.NotBack) }), "alice left the queue that it joined at index 6: its client did not come back"},
		{with(event(lease.KindCooling, 0), func(e *lease.Event) { e.Delay = 1500 * time.Millisecond }), "token 3 has a lock delay, so the lease cannot be granted for 1.5s"},
		{event(lease.KindReopened, 8), "the lock delay that began at index 8 has ended"},
		{event(lease.KindWritten, 0), "token 3 is at least as high as every token accepted before"},
		{lease.Event{Kind: lease.KindWritten, Name: "r", Register: true}, "the write had no token, so nothing was checked"},

		{refused(lease.ErrHeld, 0, 5), "token 5 is live"},
		{refused(lease.ErrNotHolder, 5, 0), "token 5 is live but alice does not hold it"},
		{refused(lease.ErrLost, 3, 8), "the grant of token 3 ended at index 8"},
		{refused(lease.ErrLost, 3, 0), "this lease has no grant with token 3, either live or among the last 1024 that ended"},
		{refused(lease.ErrLost, 9, 0), "no grant can have token 9: the log has only reached index 9"},
		{refused(lease.ErrRequestEnded, 3, 8), "the grant that this request made ended at index 8"},
		{refused(lease.ErrRenewed, 3, 8), "token 3 was renewed at index 8"},
		{refused(lease.ErrOldTerm, 3, 8), "token 3 got its full TTL again when a new leader took over at index 8"},
		{refused(lease.ErrCooling, 0, 8), "the lock delay that began at index 8 has not ended yet"},
		{refused(lease.ErrNotCooling, 3, 0), "token 3 has no lock delay in progress"},
		{refused(lease.ErrNotQueued, 0, 8), "the request was granted at index 8"},
		{refused(lease.ErrNotQueued, 0, 0), "the request is not in the queue"},
		{refused(lease.ErrStaleToken, 3, 8), "token 3 came after token 8 had been seen"},
		{refused(lease.ErrNotLive, 3, 8), "the grant of token 3 ended at index 8"},
		{refused(lease.ErrNotLive, 3, 0), "the lease has no grant with token 3, either live or among the last 1024 that ended"},
	} {
		seen[tc.event.Kind] = true
		if got := tc.event.Why(); got != tc.want {
			t.Errorf("%s (%v):\n got %s\nwant %s", tc.event.Kind, tc.event.Cause, got, tc.want)
		}
	}
	if len(seen) != 13 {
		t.Errorf("the cases cover %d kinds of events, want all 13", len(seen))
	}
}

func TestEnded_Why_SaysWhoReleased(t *testing.T) {
	for reason, want := range map[lease.Reason]string{
		"":               "alice released it at index 9",
		lease.ClientGone: "it was released at index 9 because its waiter had left: its client closed the connection",
	} {
		ended := lease.Ended{Holder: "alice", How: lease.Released, Reason: string(reason), Index: 9}
		if got := ended.Why(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// For an unknown kind or cause, Why returns no explanation rather than a wrong one.
func TestEvent_Why_IsEmptyForUnknownKindOrCause(t *testing.T) {
	for _, e := range []lease.Event{{Kind: "unheard of"}, {Kind: lease.KindRefused, Cause: errors.New("other")}} {
		if got := e.Why(); got != "" {
			t.Errorf("Why of %+v: got %q, want an empty string", e, got)
		}
	}
}

// The events of a handover, a lock delay and a queue contain what a reader needs to follow one
// client: the holder, the request ID, the token and the queue position.
func TestTable_Events_IdentifyHolderRequestAndToken(t *testing.T) {
	l := newLog(t)
	alice := l.apply(lease.Acquire{Name: "a", Holder: "alice", RequestID: "a1", TTL: time.Second, LockDelay: 3 * time.Second}).Entry.Index
	queued := l.apply(lease.Acquire{Name: "a", Holder: "bob", RequestID: "b1", TTL: time.Second, Wait: time.Second})
	place := queued.Entry.Index
	expired := l.apply(lease.Expire{Name: "a", Token: alice, Renewal: alice, Term: 1})
	reopened := l.apply(lease.Reopen{Name: "a", Token: alice})
	carol := l.apply(lease.Acquire{Name: "a", Holder: "carol", RequestID: "c1", TTL: time.Second, Wait: time.Second}).Entry.Index
	abandoned := l.apply(lease.Abandon{Name: "a", Holder: "carol", RequestID: "c1", Place: carol, Reason: lease.ClientGone})
	revoked := l.apply(lease.Revoke{Name: "a", Token: reopened.Entry.Index, Reason: "moved"})
	written := l.apply(lease.Write{Register: "r", Value: "v", Token: 7, Lease: ""})
	stale := l.apply(lease.Write{Register: "r", Value: "w", Token: 6})

	at := func(r lease.Result, e lease.Event) lease.Event {
		e.Index, e.Term, e.At = r.Entry.Index, r.Entry.Term, r.Entry.At
		return e
	}
	end := expired.Entry.Index
	for _, tc := range []struct {
		result lease.Result
		want   []lease.Event
	}{
		{queued, []lease.Event{{Kind: lease.KindQueued, Name: "a", Holder: "bob", RequestID: "b1", Place: place, Other: alice}}},
		{expired, []lease.Event{
			{Kind: lease.KindExpired, Name: "a", Holder: "alice", RequestID: "a1", Token: alice, Other: alice},
			{Kind: lease.KindCooling, Name: "a", Token: alice, Delay: 3 * time.Second},
		}},
		{reopened, []lease.Event{
			{Kind: lease.KindReopened, Name: "a", Token: alice, Other: end},
			{Kind: lease.KindGranted, Name: "a", Holder: "bob", RequestID: "b1", Token: reopened.Entry.Index, Place: place},
		}},
		{abandoned, []lease.Event{{Kind: lease.KindAbandoned, Name: "a", Holder: "carol", RequestID: "c1", Place: carol, Reason: string(lease.ClientGone)}}},
		{revoked, []lease.Event{{Kind: lease.KindRevoked, Name: "a", Holder: "bob", RequestID: "b1", Token: reopened.Entry.Index, Reason: "moved"}}},
		{written, []lease.Event{{Kind: lease.KindWritten, Name: "r", Register: true, Token: 7}}},
		{stale, []lease.Event{{Kind: lease.KindRefused, Name: "r", Register: true, Token: 6, Cause: lease.ErrStaleToken, Other: 7}}},
	} {
		for i := range tc.want {
			tc.want[i] = at(tc.result, tc.want[i])
		}
		if !slices.Equal(tc.result.Events, tc.want) {
			t.Errorf("index %d:\n got %+v\nwant %+v", tc.result.Entry.Index, tc.result.Events, tc.want)
		}
	}
}
