package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// A wait for ever outlasts servers that are all away for longer than one request may wait,
// and says within seconds that it finds none.
func TestClient_Acquire_Forever_OutlastsTheServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, begun := newGrants(), time.Now()
		c := holding(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			if time.Since(begun) < 25*time.Minute {
				return refuse(r)
			}
			return g.RoundTrip(r)
		}}, "a:1")
		defer c.Close()
		var told []time.Duration
		ctx := WithTrouble(t.Context(), func(err error) {
			if !errors.Is(err, ErrUnavailable) {
				t.Errorf("told %v", err)
			}
			told = append(told, time.Since(begun))
		})
		if _, err := c.Acquire(ctx, "x", AcquireOptions{Wait: Forever}); err != nil {
			t.Errorf("after %v: %v", time.Since(begun), err)
		}
		if len(told) < 100 || told[0] > 10*time.Second {
			t.Errorf("told %d times, first %v", len(told), told[:min(1, len(told))])
		}
	})
}

// So does a campaign, whose OnError is told. A wait that a server serves is no trouble.
func TestClient_Elect_TellsThatNobodyAnswers(t *testing.T) {
	for _, held := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			waits := func(r *http.Request) (*http.Response, error) {
				if r.URL.Path == "/livez" {
					return reply(wire.Live{Live: true})
				}
				return hang(r)
			}
			if !held {
				waits = refuse
			}
			c := holding(t, map[string]endpoint{"a:1": waits}, "a:1")
			defer c.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			told := 0
			err := c.Elect(ctx, "x", ElectOptions{OnError: func(error) { told++ }}, func(context.Context, *Lease) error { return nil })
			if !errors.Is(err, context.DeadlineExceeded) || (told > 5) == held || held && told > 0 {
				t.Errorf("held: %v: %v, told %d times", held, err, told)
			}
		})
	}
}

// A write that broke something in a node, or was passed on by a mesh that then lost the
// answer, may have happened: it is repeated if that is safe, and unknown if not.
func TestAPI_MayHaveHappened(t *testing.T) {
	for name, lost := range map[string]endpoint{
		"a bug in the node": func(*http.Request) (*http.Response, error) {
			return reply(wire.Problem{Status: 500, Code: "internal", Detail: "a bug"})
		},
		"a mesh": respond(503, "upstream connect error or disconnect/reset before headers"),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, asked := newGrants(), 0
				api := network{"a:1": func(r *http.Request) (*http.Response, error) {
					if asked++; asked%2 == 1 {
						_, _ = g.RoundTrip(r)
						return lost(r)
					}
					return g.RoundTrip(r)
				}}.client(t, Config{Servers: []string{"a:1"}})
				if grant, err := api.Acquire(t.Context(), acquireA); err != nil || grant.Token != 1 || asked != 2 {
					t.Errorf("acquire: %+v, %v after %d requests", grant, err, asked)
				}
				asked = 0
				if _, err := api.PutRegister(t.Context(), "r", wire.WriteRequest{Value: "v"}); !errors.Is(err, ErrUnknown) || asked != 1 {
					t.Errorf("write: %v after %d requests", err, asked)
				}
			})
		})
	}
}

// A closing client does not wait long for what it cleans up.
func TestClient_Close_IsQuickBesideASilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		c := holding(t, map[string]endpoint{"a:1": func(r *http.Request) (*http.Response, error) {
			switch r.URL.Path {
			case "/v1/release":
				return hang(r)
			case "/v1/acquire":
				time.Sleep(time.Second)
			}
			return g.RoundTrip(r)
		}}, "a:1")
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		if _, err := c.Acquire(ctx, "x", AcquireOptions{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // it has been granted, and is being given back
		begun := time.Now()
		_ = c.Close()
		if took := time.Since(begun); took > closeTimeout {
			t.Errorf("it took %v", took)
		}
	})
}

// A try that got no answer may arrive after another was refused. What it is granted then is
// given back.
func TestClient_Acquire_Refused_GivesBackALateGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGrants()
		silent := func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/acquire" { // it arrives when the lease is free
				body, _ := io.ReadAll(r.Body)
				time.AfterFunc(400*time.Millisecond, func() {
					late, _ := http.NewRequest("POST", "http://b:2/v1/acquire", bytes.NewReader(body))
					_, _ = g.RoundTrip(late)
				})
			}
			return hang(r)
		}
		c := holding(t, map[string]endpoint{"a:1": silent, "b:2": g.RoundTrip}, "a:1", "b:2")
		defer c.Close()
		other, err := New(Config{Servers: []string{"b:2"}, Holder: "other", HTTPClient: &http.Client{Transport: network{"b:2": g.RoundTrip}}})
		if err != nil {
			t.Fatal(err)
		}
		defer other.Close()
		l, err := other.Acquire(t.Context(), "x", AcquireOptions{})
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(395*time.Millisecond, func() { _ = l.Release() })
		if _, err := c.Acquire(t.Context(), "x", AcquireOptions{TTL: time.Hour}); !errors.Is(err, ErrHeld) {
			t.Fatalf("got %v", err)
		}
		time.Sleep(time.Second)
		if until := g.until("x"); time.Now().Before(until) {
			t.Errorf("nobody has it, until %v from now", time.Until(until))
		}
	})
}

// What a caller is told in the meantime is his to keep: it does not change while the call goes on.
func TestWithTrouble_ErrorStaysAsItWas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		asked := 0
		api := network{"a:1": func(r *http.Request) (*http.Response, error) {
			if asked++; asked == 1 {
				return nil, io.ErrUnexpectedEOF
			}
			return reply(wire.Problem{Status: 503, Code: "no_leader"})
		}}.client(t, Config{Servers: []string{"a:1"}})
		var told []error
		ctx, cancel := context.WithTimeout(WithTrouble(t.Context(), func(err error) { told = append(told, err) }), time.Minute)
		defer cancel()
		a := acquireA
		a.WaitMillis = 600_000
		if _, err := api.Acquire(ctx, a); !errors.Is(err, ErrUnknown) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("in the end: %v", err)
		}
		if len(told) == 0 || errors.Is(told[0], context.DeadlineExceeded) {
			t.Errorf("told %v, with what has happened since", told)
		}
	})
}
