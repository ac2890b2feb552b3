package cli

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"leasehold/httpapi/wire"
)

// The output of a stale read shows how far the node may be behind.
func TestRun_Get_Stale_SaysHowOld(t *testing.T) {
	t.Parallel()
	server := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/leases/a" && r.URL.RawQuery != "consistency=stale" {
			t.Errorf("the query is %q, want consistency=stale", r.URL.RawQuery)
		}
		respond(w, 200, wire.Lease{Name: "a", State: "free", StaleRead: &wire.StaleRead{
			Stale: true, AppliedIndex: 40, Leader: &wire.Node{ID: "n2"}, LastContactMillis: new(int64(65_000)),
		}})
	})
	run(t, server, "get", "a", "--stale").expect(t, exitDone, "applied up to index 40; the node believes that n2 leads, but has not checked that; last contact 1m5s ago", "")
	run(t, server, "get", "a", "--stale", "--json").expect(t, exitDone, `"stale":true`, "")
}

// A lease is "cooling" during its lock delay. Both get and list show when it can be acquired again,
// how many clients wait for it, and how its last grant ended.
func TestRun_CoolingLease(t *testing.T) {
	t.Parallel()
	at := func(ago time.Duration) string { return time.Now().Add(-ago).Format(time.RFC3339Nano) }
	cooling := wire.Lease{
		Name: "jobs/a", State: "cooling", LockDelayMillis: 5000, CoolingSince: 18, RemainingMillis: new(int64(1900)), Waiters: 2,
		Last: &wire.Last{Token: 12, Holder: "h", How: "revoked", Reason: "stuck", Index: 18, At: at(150 * time.Minute), Why: "an operator revoked it at index 18: stuck"},
	}
	held := wire.Lease{
		Name: "jobs/b", State: "held", Holder: "g", Token: 30, TTLMillis: 10_000, LockDelayMillis: 5000, RemainingMillis: new(int64(7000)), Waiters: 1,
		GrantedAt: at(150 * time.Minute), Last: &wire.Last{Token: 20, Holder: "f", How: "expired", Index: 25, At: at(25*time.Hour + time.Minute)},
	}
	server := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/leases":
			respond(w, 200, wire.Leases{Leases: []wire.Lease{cooling, held}, Index: 40})
		case "/v1/leases/jobs/a":
			respond(w, 200, cooling)
		default:
			respond(w, 200, held)
		}
	})
	run(t, server, "get", "jobs/a").expect(t, exitDone,
		"state    cooling\nreopens  in 1.9s: a lock delay of 5s started at index 18\nwaiters  2\n"+
			"last     token 12 of h, revoked 2h30m ago at index 18\n         an operator revoked it at index 18: stuck\n", "")
	run(t, server, "get", "jobs/b").expect(t, exitDone, "ttl         10s\nlock_delay  5s\nremaining   7s\n", "")
	r := run(t, server, "list")
	lines := strings.Split(r.stdout, "\n")
	for i, want := range []string{
		"NAME    STATE    HOLDER  TOKEN  TTL  REMAINING  WAITERS  GRANTED    RENEWED  LAST GRANT            VALUE",
		"jobs/a  cooling  -       -      -    1.9s       2        -          -        12 revoked 2h30m ago  -",
		"jobs/b  held     g       30     10s  7s         1        2h30m ago  never    20 expired 1d1h ago   -",
	} {
		if i >= len(lines) || strings.TrimSpace(lines[i]) != want {
			t.Errorf("line %d is\n%s, want\n%s", i, lines[i], want)
		}
	}
	// A follower does not report the remaining time, and the cluster may no longer remember how the
	// last grant ended.
	cooling.RemainingMillis = nil
	cooling.Last = &wire.Last{Token: 12, Index: 18, At: at(150 * time.Minute)}
	run(t, server, "get", "jobs/a").expect(t, exitDone, "reopens  in ?: a", "")
	run(t, server, "get", "jobs/a").expect(t, exitDone, "last     token 12 ended 2h30m ago at index 18\n", "")
}

func TestStaleness_PresentsTheLeaderAsABelief(t *testing.T) {
	for want, s := range map[string]wire.StaleRead{
		"the node knows no leader; no contact with a leader yet":    {},
		"the node knows no leader; last contact 2s ago":             {LastContactMillis: new(int64(2000))},
		"the node believes that n1 leads, but has not checked that": {Leader: &wire.Node{ID: "n1"}, LastContactMillis: new(int64(0))},
	} {
		if got := staleness(s); got != "applied up to index 0; "+want {
			t.Errorf("got %q, want it to end with %q", got, want)
		}
	}
}
