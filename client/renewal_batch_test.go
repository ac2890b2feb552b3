package client

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

var wholeLayout = []string{entry, "a:1", "b:1", "c:1"}

func TestRenewal_ResponsesSlowerThanTheTimeouts_KeepTheLease(t *testing.T) {
	for ttl, delay := range map[time.Duration]time.Duration{
		30 * time.Second: DefaultTryTimeout + 200*time.Millisecond,
		2 * time.Minute:  DefaultTimeout + 5*time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLayout()
			held := mustAcquire(t, l.client(t, Config{Key: "secret"}), "x", AcquireOptions{TTL: ttl})
			l.put(slowBy(delay, l.node), wholeLayout...)
			for end := time.Now().Add(3 * ttl); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
				if held.State() != Held {
					t.Fatalf("with responses of %v, a lease of %v is %v: %v", delay, ttl, held.State(), held.RenewalErr())
				}
			}
		})
	}
}

func TestRenewal_LateConfirmation_CountsFromItsSendingAndEndsTheRepetitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl, delay = 10 * time.Minute, time.Minute
		l := newLayout()
		held := mustAcquire(t, l.client(t, Config{Key: "secret"}), "x", AcquireOptions{TTL: ttl})
		var sent atomic.Pointer[time.Time]
		l.put(func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/renew" && sent.CompareAndSwap(nil, new(time.Now())) {
				return slowBy(delay, l.node)(r)
			}
			return hang(r)
		}, wholeLayout...)
		time.Sleep(ttl/3 + time.Second)
		time.Sleep(time.Until(sent.Load().Add(delay + time.Second)))
		if got, want := held.Deadline(), deadline(*sent.Load(), ttl); !got.Equal(want) {
			t.Errorf("the deadline is %v, want %v", got, want)
		}
		before := l.count("/v1/renew")
		time.Sleep(30 * time.Second)
		if more := l.count("/v1/renew") - before; more > 0 {
			t.Errorf("%d renewals followed the confirmation before one was due, want none", more)
		}
	})
}

func TestRenewal_FrozenCluster_KeepsFewRequestsOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLayout()
		held := mustAcquire(t, l.client(t, Config{Key: "secret", Timeout: time.Hour}), "x", AcquireOptions{TTL: time.Hour})
		var open atomic.Int32
		l.put(func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/renew" {
				defer open.Add(-1)
				if n := open.Add(1); n > 10 {
					t.Errorf("%d renewals are open, want at most 10", n)
				}
			}
			return hang(r)
		}, wholeLayout...)
		time.Sleep(55 * time.Minute)
		l.put(nil, wholeLayout...) // the earlier requests stay without a response
		time.Sleep(20 * time.Second)
		if held.State() != Held || held.RenewalErr() != nil || open.Load() > 0 {
			t.Errorf("after the outage, the lease is %v (%v) with %d open renewals, want held with none", held.State(), held.RenewalErr(), open.Load())
		}
	})
}

func TestRenewal_FrozenServer_IsNamedBeforeExecStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLayout()
		var reports atomic.Int32
		c := l.client(t, Config{Key: "secret", OnError: func(error) { reports.Add(1) }})
		held := mustAcquire(t, c, "x", AcquireOptions{})
		l.put(hang, wholeLayout...)
		time.Sleep(time.Until(held.Deadline()) - DefaultTTL/4)
		if got := fmt.Sprint(held.RenewalErr()); !strings.Contains(got, entry) || reports.Load() == 0 {
			t.Errorf("RenewalErr = %s after %d calls of OnError, want a report that names %s", got, reports.Load(), entry)
		}
	})
}

func TestRenewal_SilentSpare_LosesTheKeyAtTheTimeout(t *testing.T) {
	const ttl = 13 * time.Second // the timeout, and not the TTL, causes the repetition
	synctest.Test(t, func(t *testing.T) {
		l := newLayout()
		mustAcquire(t, l.client(t, Config{Key: "secret"}), "x", AcquireOptions{TTL: ttl})
		l.put(refuse, entry, "a:1", "c:1")
		time.Sleep(ttl)
		var first atomic.Pointer[time.Time]
		l.put(func(r *http.Request) (*http.Response, error) {
			if r.URL.Path != "/livez" {
				first.CompareAndSwap(nil, new(time.Now()))
				if silence := time.Since(*first.Load()); silence >= DefaultTryTimeout {
					t.Errorf("a spare received %s with the key after a silence of %v", r.URL.Path, silence)
				}
			}
			return hang(r)
		}, "b:1")
		time.Sleep(ttl)
		if first.Load() == nil {
			t.Error("the spare was not in use")
		}
	})
}

func TestRenewal_OnlyServerFreezes_MovesToASparePromptly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLayout()
		held := mustAcquire(t, l.client(t, Config{Key: "secret"}), "x", AcquireOptions{})
		var sent atomic.Pointer[time.Time]
		l.put(slowBy(5*time.Millisecond, l.node), "b:1", "c:1")
		l.put(func(r *http.Request) (*http.Response, error) {
			sent.CompareAndSwap(nil, new(time.Now()))
			return hang(r)
		}, entry, "a:1")
		awaitConfirmation(held)
		if took, limit := time.Since(*sent.Load()), hedgeAfter+2*minQueryPause; took > limit {
			t.Errorf("the renewal took %v, want at most %v", took, limit)
		}
	})
}

func TestRenewal_LateConfirmation_KeepsItsLeasesInOneBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl, leases = 30 * time.Second, 100
		l := newLayout()
		c := l.client(t, Config{Key: "secret"})
		for i := range leases {
			mustAcquire(t, c, fmt.Sprint("x", i), AcquireOptions{TTL: ttl})
		}
		l.put(slowBy(6*time.Second, l.node), wholeLayout...)
		time.Sleep(2 * ttl)
		if sent, held := l.count("/v1/renew")+l.count("/v1/renew-many"), len(c.renewer.all()); sent >= leases || held != leases {
			t.Errorf("%d requests have kept %d leases, want fewer than %d requests for all leases", sent, held, leases)
		}
	})
}

// The second server stands for a proxy that does not say who leads.
func TestRenewal_Repetition_BeginsAtAnotherServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLayout()
		c := l.client(t, Config{Key: "secret", Servers: []string{"http://b:1"}, DisableDiscovery: true})
		held := mustAcquire(t, c, "x", AcquireOptions{TTL: time.Minute})
		silent := strings.TrimPrefix(c.API().Leader(), "http://")
		var sent atomic.Pointer[time.Time]
		l.put(func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/status" {
				return stranger(r)
			}
			if r.URL.Path == "/v1/renew" && r.URL.Host == silent {
				sent.CompareAndSwap(nil, new(time.Now()))
				return hang(r)
			}
			return l.node(r)
		}, wholeLayout...)
		awaitConfirmation(held)
		if took, limit := time.Since(*sent.Load()), DefaultTryTimeout+hedgeAfter; took > limit {
			t.Errorf("the renewal took %v, want at most %v", took, limit)
		}
	})
}

func TestRenewal_ShortTimeout_IsRepeatedSoonAndThenLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLayout()
		l.hidesMembers = true
		c := l.client(t, Config{Key: "secret", TryTimeout: 50 * time.Millisecond, DisableDiscovery: true})
		mustAcquire(t, c, "x", AcquireOptions{TTL: time.Hour})
		var sent atomic.Int32
		first := make(chan struct{})
		l.put(func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/renew" && sent.Add(1) == 1 {
				close(first)
			}
			return hang(r)
		}, wholeLayout...)
		select {
		case <-first:
		case <-time.After(time.Hour):
		}
		time.Sleep(100 * time.Millisecond)
		if n := sent.Load(); n != 2 {
			t.Errorf("%d renewals were sent in 100 ms, want 2", n)
		}
		time.Sleep(10 * time.Second)
		if n := sent.Load(); n > 40 {
			t.Errorf("%d renewals were sent in 10 s, want at most 40", n)
		}
	})
}

// awaitConfirmation returns when the next renewal is confirmed, or the lease has ended.
func awaitConfirmation(l *Lease) {
	for before := l.Deadline(); l.Deadline().Equal(before) && l.Err() == nil; {
		time.Sleep(10 * time.Millisecond)
	}
}
