package integration

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/client/clienttest"
)

func problem(r *http.Request, status int, code string) (*http.Response, error) {
	return &http.Response{
		StatusCode: status, Request: r, Header: http.Header{"Content-Type": {"application/problem+json"}},
		Body: io.NopCloser(strings.NewReader(fmt.Sprintf(`{"status":%d,"code":%q,"detail":"test"}`, status, code))),
	}, nil
}

// outage makes the server refuse all requests with a status, from the first response to an acquire
// until down is cleared.
type outage struct {
	status      int
	code        string
	lose        bool // the response to that acquire is lost
	down, begun atomic.Bool
}

func (o *outage) intercept(r *http.Request, _ string, pass func() (*http.Response, error)) (*http.Response, error) {
	if o.down.Load() {
		return problem(r, o.status, o.code)
	}
	response, err := pass()
	if r.URL.Path == "/v1/acquire" && o.begun.CompareAndSwap(false, true) {
		if o.down.Store(true); o.lose {
			return nil, io.ErrUnexpectedEOF
		}
	}
	return response, err
}

func noLeader() *outage { return &outage{status: http.StatusServiceUnavailable, code: "no_leader"} }

func mustBeUnknown(t *testing.T, err error) {
	t.Helper()
	if e, _ := errors.AsType[*client.Error](err); !errors.Is(err, client.ErrUnknown) || errors.Is(err, client.ErrUnavailable) || e.RequestID == "" {
		t.Errorf("got %v, want only ErrUnknown, with a request ID", err)
	}
}

func TestAcquire_ReportsAnUnconfirmedGrantAsUnknown(t *testing.T) {
	for _, tt := range []struct {
		name   string
		outage *outage
		wait   time.Duration // the grant is made after 10 minutes
	}{
		{"no leader", noLeader(), 10*time.Minute + time.Second},
		{"no leader for several rounds", noLeader(), 12 * time.Minute},
		{"the key is refused", &outage{status: http.StatusUnauthorized, code: "unauthorized"}, time.Hour},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := clienttest.NewServer(t)
				var reported atomic.Bool
				c := interceptedClient(t, s, func(err error) {
					reported.CompareAndSwap(false, strings.Contains(err.Error(), "the renewal that confirms the grant has failed"))
				}, tt.outage.intercept)
				rival := holdForAnHour(t, s.Client("b"), "x")
				time.AfterFunc(10*time.Minute-time.Second, func() { _ = rival.Release() })
				_, err := c.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Hour, Wait: tt.wait})
				mustBeUnknown(t, err)
				synctest.Wait()
				if tt.wait > 11*time.Minute && !reported.Load() {
					t.Error("the wait continued, and OnError did not learn of the failed renewal")
				}
				if l := readX(t, s); l.Holder != "a" {
					t.Fatalf("no grant was left behind: %+v", l)
				}
				tt.outage.down.Store(false)
				holdForAnHour(t, c, "x")
			})
		})
	}
}

func TestAcquire_ReportsAWaitThatAnOutageInterruptedAsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var queued atomic.Bool
		c := interceptedClient(t, clienttest.NewServer(t), nil, func(r *http.Request, _ string, pass func() (*http.Response, error)) (*http.Response, error) {
			if r.URL.Path != "/v1/acquire" {
				return pass()
			}
			if queued.CompareAndSwap(false, true) {
				time.Sleep(30 * time.Second) // the request waits until the leader loses its quorum
			}
			return problem(r, http.StatusServiceUnavailable, "no_leader")
		})
		_, err := c.Acquire(t.Context(), "x", client.AcquireOptions{Wait: time.Minute})
		mustBeUnknown(t, err)
	})
}

func TestAcquireAll_ReportsGrantsThatItCannotReleaseAsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := noLeader()
		c := interceptedClient(t, clienttest.NewServer(t), nil, o.intercept)
		_, err := c.AcquireAll(t.Context(), []string{"x", "y"}, client.AcquireOptions{TTL: time.Hour})
		mustBeUnknown(t, err)
		o.down.Store(false)
		holdForAnHour(t, c, "x")
	})
}

// An orphan is a grant that no Lease uses, such as a grant whose response was lost. The client releases
// its orphans in the background.
func TestOrphan_IsReleasedAfterALongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, o := clienttest.NewServer(t), noLeader()
		o.lose = true
		_, err := interceptedClient(t, s, nil, o.intercept).Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Hour})
		mustBeUnknown(t, err)
		if time.Sleep(10 * time.Minute); readX(t, s).Holder != "a" {
			t.Fatal("no grant was left behind")
		}
		o.down.Store(false)
		if time.Sleep(2 * time.Second); readX(t, s).Token != 0 {
			t.Error("the grant is still live")
		}
	})
}

func TestOrphan_OfAFailedReleaseDoesNotBlockItsClient(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			o := noLeader()
			c := interceptedClient(t, clienttest.NewServer(t), nil, o.intercept)
			if err := holdForAnHour(t, c, "x").Release(); !errors.Is(err, client.ErrUnavailable) {
				t.Fatalf("the release did not fail: %v", err)
			}
			o.down.Store(false)
			if _, err := c.Acquire(t.Context(), "x", client.AcquireOptions{Wait: wait}); err != nil {
				t.Errorf("the next Acquire, with a wait of %v, failed: %v", wait, err)
			}
		})
	}
}

func TestOrphan_DoesNotBlockItsClientIfTheSweeperIsFaster(t *testing.T) {
	for _, slots := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			o := noLeader()
			o.lose = true
			c := interceptedClient(t, clienttest.NewServer(t), nil, func(r *http.Request, body string, pass func() (*http.Response, error)) (*http.Response, error) {
				response, err := o.intercept(r, body, pass)
				if err == nil && response.StatusCode == http.StatusConflict {
					time.Sleep(1500 * time.Millisecond) // The sweeper releases the orphan meanwhile.
				}
				return response, err
			})
			options := client.AcquireOptions{TTL: time.Hour, Slots: slots}
			_, err := c.Acquire(t.Context(), "x", options)
			mustBeUnknown(t, err)
			time.Sleep(time.Minute) // The cleanup gives up.
			o.down.Store(false)
			if _, err := c.Acquire(t.Context(), "x", options); err != nil {
				t.Errorf("the next Acquire, with %d slots, failed: %v", slots, err)
			}
		})
	}
}

func TestOrphan_IsStillReleasedAfterKeepHasRefusedIt(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			o := &outage{status: http.StatusGatewayTimeout, code: "outcome_unknown"}
			c := interceptedClient(t, clienttest.NewServer(t), nil, o.intercept)
			first := holdForAnHour(t, c, "x")
			_ = first.Release()
			o.down.Store(false)
			if _, err := c.Keep(t.Context(), "x", first.Token()); !errors.Is(err, client.ErrLost) {
				t.Fatalf("Keep returned %v, want ErrLost", err)
			}
			if _, err := c.Acquire(t.Context(), "x", client.AcquireOptions{Wait: wait}); err != nil {
				t.Errorf("the next Acquire, with a wait of %v, failed: %v", wait, err)
			}
		})
	}
}

func TestOrphan_IsNotReleasedOnceItIsKeptAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := noLeader()
		c := interceptedClient(t, clienttest.NewServer(t), nil, o.intercept)
		first := holdForAnHour(t, c, "x")
		_ = first.Release()
		o.down.Store(false)
		kept, err := c.Keep(t.Context(), "x", first.Token())
		if err != nil {
			t.Fatal(err)
		}
		kept.Drop() // its work may still run
		for _, wait := range []time.Duration{0, time.Second} {
			if _, err := c.Acquire(t.Context(), "x", client.AcquireOptions{Wait: wait}); !errors.Is(err, client.ErrNotAcquired) {
				t.Errorf("with a wait of %v: got %v, want ErrNotAcquired", wait, err)
			}
		}
	})
}

// A grant whose revoke or reclaim has failed may still protect work. The client must not treat it as an
// orphan and release it, unless the program calls Release.
func TestOrphan_AFailedRevokeOrReclaimLeavesNoneBeforeRelease(t *testing.T) {
	for marker, end := range ownEndings {
		for name, tt := range map[string]struct {
			during, after func(*client.Lease)
			free          bool
		}{
			"nothing":                    {},
			"Drop":                       {after: (*client.Lease).Drop},
			"Drop during the request":    {during: (*client.Lease).Drop},
			"Release":                    {after: func(l *client.Lease) { _ = l.Release() }, free: true},
			"Release during the request": {during: func(l *client.Lease) { _ = l.Release() }, free: true},
		} {
			t.Run(marker+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var old *client.Lease
					c := interceptedClient(t, clienttest.NewServer(t), nil, func(r *http.Request, body string, pass func() (*http.Response, error)) (*http.Response, error) {
						if !strings.Contains(body, marker) {
							return pass()
						}
						if tt.during != nil {
							tt.during(old)
						}
						return problem(r, http.StatusForbidden, "forbidden")
					})
					old = holdForAnHour(t, c, "x")
					if end(t.Context(), c, old); tt.after != nil {
						tt.after(old)
					}
					for _, wait := range []time.Duration{0, time.Minute} {
						l, err := c.Acquire(t.Context(), "x", client.AcquireOptions{Wait: wait})
						if errors.Is(err, client.ErrNotAcquired) == tt.free {
							t.Errorf("with a wait of %v, Acquire returned %v; want the lease to be free: %v", wait, err, tt.free)
						}
						_ = l.Release()
					}
				})
			})
		}
	}
}
