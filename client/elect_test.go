package client

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

func TestClient_Elect_KeepsTheErrorOfItsFunction(t *testing.T) {
	failed, stopped := errors.New("the last flush failed"), errors.New("stopped")
	for _, returned := range []error{nil, context.Canceled, stopped, failed, errors.Join(context.Canceled, failed)} {
		synctest.Test(t, func(t *testing.T) {
			c, _, _ := outage(t, nil)
			ctx, stop := context.WithCancelCause(t.Context())
			err := c.Elect(ctx, "x", ElectOptions{}, func(context.Context, *Lease) error { stop(stopped); return returned })
			own := errors.Is(returned, failed)
			if !errors.Is(err, stopped) || errors.Is(err, failed) != own || !own && err != stopped {
				t.Errorf("lead returned %v, and Elect %v", returned, err)
			}
		})
	}
}

func TestClient_Elect_ReportsTheErrorOfItsFunctionAfterALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, g, _ := outage(t, nil)
		failed := errors.New("the last flush failed")
		ctx, stop := context.WithCancel(t.Context())
		var reported error
		_ = c.Elect(ctx, "x", ElectOptions{OnError: func(err error) { reported = err; stop() }}, func(ctx context.Context, _ *Lease) error {
			g.revoke("x")
			<-ctx.Done()
			return failed
		})
		if !errors.Is(reported, ErrLost) || !errors.Is(reported, failed) {
			t.Errorf("OnError received %v", reported)
		}
	})
}

// After a pause, the deadline has passed before any timer has fired.
func TestClient_Elect_ContextReadsTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, _ := outage(t, nil)
		electing, stop := context.WithCancel(t.Context())
		_ = c.Elect(electing, "x", ElectOptions{}, func(ctx context.Context, l *Lease) error {
			defer stop()
			backdate(l, 2*DefaultTTL)
			if ctx.Err() == nil || !errors.Is(context.Cause(ctx), ErrLost) {
				t.Errorf("the first check returned %v, with the cause %v", ctx.Err(), context.Cause(ctx))
			}
			return nil
		})
	})
}

// backdate ages a lease without firing a timer, as a pause of the process does.
func backdate(l *Lease, by time.Duration) {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.validity.confirmed = l.validity.confirmed.Add(-by)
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
