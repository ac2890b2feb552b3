package client

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// silence is an outage that begins just before the first renewal arrives.
type silence struct {
	kind         string
	ttl, length  time.Duration
	responseTime time.Duration // how long a renewal takes after the silence
}

// leastLeft returns the least time that was left until the deadline of a lease during the silence.
func (s silence) leastLeft(t *testing.T) (least time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		var from atomic.Pointer[time.Time]
		var held atomic.Pointer[Lease]
		var left atomic.Pointer[time.Duration] // time until the deadline when the first renewal was confirmed
		node := func(oldLeader bool) endpoint {
			return func(r *http.Request) (*http.Response, error) {
				renews := r.URL.Path == "/v1/renew"
				if renews {
					from.CompareAndSwap(nil, new(time.Now()))
				}
				begun := from.Load()
				silent := begun != nil && time.Since(*begun) < s.length
				switch {
				case s.kind == "frozen leader" && oldLeader && begun != nil, s.kind == "dropped" && silent:
					return hang(r)
				case silent && r.URL.Path == "/v1/status":
					return reply(wire.Status{Role: "candidate"})
				case silent:
					return reply(wire.Problem{Status: 503, Code: "no_leader"})
				case renews:
					if !sleep(r.Context(), s.responseTime) {
						return hang(r)
					}
					left.CompareAndSwap(nil, new(time.Until(held.Load().Deadline())))
				}
				return g.RoundTrip(r)
			}
		}
		c := clientOf(t, map[string]endpoint{"a:1": node(true), "b:2": node(false), "c:3": node(false)}, "a:1", "b:2", "c:3")
		defer c.Close()
		l := mustAcquire(t, c, "x", AcquireOptions{TTL: s.ttl})
		held.Store(l)
		time.Sleep(s.ttl)
		if l.Err() == nil {
			least = *left.Load()
		}
	})
	return least
}

func mustAcquire(t *testing.T, c *Client, name string, o AcquireOptions) *Lease {
	t.Helper()
	l, err := c.Acquire(t.Context(), name, o)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// A lease survives the outages that the table "Choose a TTL" in the manual lists. If responses are
// slower, the test shortens each outage by a fraction of the TTL.
func TestClient_Renew_SurvivesTheDocumentedSilences(t *testing.T) {
	page, err := os.ReadFile("../docs/use/go-client.md")
	if err != nil {
		t.Fatal(err)
	}
	row := regexp.MustCompile(`(?m)^\| \**(\d+) s[^|]*\|[^|]*\| ([\d.]+) s \| ([\d.]+) s \|`)
	rows := row.FindAllStringSubmatch(string(page), -1)
	if len(rows) != 6 {
		t.Fatalf("found %d rows of the table, want 6", len(rows))
	}
	seconds := func(text string) time.Duration {
		d, _ := time.ParseDuration(text + "s") // the pattern has matched a number
		return d
	}
	runs := 10 // the time of the first renewal is random
	if testing.Short() {
		runs = 2
	}
	for _, row := range rows {
		ttl := seconds(row[1])
		for response, less := range map[time.Duration]time.Duration{ttl / 400: 0, ttl / 60: ttl / 50, min(ttl/12, 2*time.Second): ttl / 10} {
			for length, needed := range map[time.Duration]time.Duration{seconds(row[2]): 0, seconds(row[3]): ttl / 4} {
				for _, kind := range []string{"no leader", "frozen leader", "dropped"} {
					s := silence{kind, ttl, length - less, response}
					for range runs {
						if left := s.leastLeft(t); left <= needed {
							t.Errorf("TTL %v, %s for %v, responses in %v: the lease had %v left, want more than %v", ttl, kind, s.length, response, left, needed)
							break
						}
					}
				}
			}
		}
	}
}

// Shortly before its deadline, a lease makes "last calls": final attempts to renew. Leases with
// slightly different deadlines share these requests.
func TestClient_Renew_LastCallsShareRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		var requests atomic.Int64
		c := clientOf(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			if !strings.Contains(r.URL.Path, "renew") {
				return g.RoundTrip(r)
			}
			requests.Add(1)
			return hang(r)
		}}, "a:1")
		defer c.Close()
		const leases = 1000
		for i := range leases {
			mustAcquire(t, c, fmt.Sprint("x", i), AcquireOptions{})
			time.Sleep(100 * time.Microsecond)
		}
		time.Sleep(DefaultTTL)
		if n := requests.Load(); n > leases/5 {
			t.Errorf("the client sent %d renewal requests for %d leases, want at most %d", n, leases, leases/5)
		}
	})
}

// During the final attempts to renew, a follower refuses every request immediately, while the leader
// needs a moment to commit a renewal. The refusal must not cancel the attempt at the leader.
func TestClient_LastCalls_OutlastTheRefusalOfAFollower(t *testing.T) {
	for _, refusal := range []wire.Problem{{Status: 401, Code: "unauthenticated"}, {Status: 429, Code: "too_many_connections"}} {
		t.Run(refusal.Code, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var silent, refuses atomic.Bool
				leader := replaced(&silent, slowBy(5*time.Millisecond, leaderOf("c1", 1)), hang)
				follower := replaced(&refuses, followerOf("http://a:1"), func(*http.Request) (*http.Response, error) { return reply(refusal) })
				c := clientOf(t, map[string]endpoint{"a:1": leader, "b:2": follower, "other:9": refuse}, "a:1", "b:2")
				defer c.Close()
				l := mustAcquire(t, c, "x", AcquireOptions{})
				silent.Store(true)
				time.Sleep(DefaultTTL * 55 / 100)
				refuses.Store(true)
				time.Sleep(DefaultTTL * 15 / 100)
				silent.Store(false)
				time.Sleep(DefaultTTL * 3 / 10)
				if err := l.Err(); err != nil {
					t.Errorf("the lease ended with %v, want it to be held", err)
				}
			})
		})
	}
}

// The old leader hangs. The new leader refuses a batch because the key no longer covers one of its
// leases. The client must still renew the other lease before its deadline.
func TestClient_LastCalls_SplitARefusedBatchDespiteASilentServer(t *testing.T) {
	for _, ttl := range []time.Duration{2 * time.Second, 5 * time.Second, 10 * time.Second} {
		t.Run(ttl.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var silent, elected atomic.Bool
				leader := leaderOf("c1", 1)
				successor := func(r *http.Request) (*http.Response, error) {
					if r.Body != nil {
						body, _ := io.ReadAll(r.Body)
						if bytes.Contains(body, []byte(`"forbidden"`)) {
							return reply(wire.Problem{Status: 403, Code: "forbidden"})
						}
						r.Body = io.NopCloser(bytes.NewReader(body))
					}
					return leader(r)
				}
				c := clientOf(t, map[string]endpoint{
					"a:1":     replaced(&silent, leader, hang),
					"other:9": refuse,
					"b:2":     replaced(&elected, followerOf("http://a:1"), successor),
				}, "a:1", "b:2")
				defer c.Close()
				l := mustAcquire(t, c, "x", AcquireOptions{TTL: ttl})
				mustAcquire(t, c, "forbidden", AcquireOptions{TTL: ttl})
				silent.Store(true)
				time.Sleep(ttl * 80 / 100)
				elected.Store(true)
				time.Sleep(ttl * 25 / 100)
				if err := l.Err(); err != nil {
					t.Errorf("the permitted lease ended with %v, want it to be held", err)
				}
			})
		})
	}
}
