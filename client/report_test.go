package client

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// outage makes a client of one server that refuses connections while down is set.
func outage(t *testing.T, onError func(error)) (c *Client, g *grants, down *atomic.Bool) {
	t.Helper()
	g, down = newGrants(), new(atomic.Bool)
	c, err := New(Config{Servers: []string{"a:1"}, Holder: "h", OnError: onError, HTTPClient: &http.Client{Transport: network{
		"a:1": func(r *http.Request) (*http.Response, error) {
			if down.Load() {
				return refuse(r)
			}
			return g.RoundTrip(r)
		},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c, g, down
}

func TestConfig_OnError_ReceivesBackgroundErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reports := make(chan error, 1000)
		c, _, down := outage(t, func(err error) { reports <- err })
		mustAcquire(t, c, "x", AcquireOptions{})
		_ = mustAcquire(t, c, "released", AcquireOptions{}).Release()
		time.Sleep(time.Minute)
		if len(reports) > 0 {
			t.Fatalf("with a healthy server: %v", <-reports)
		}
		down.Store(true)
		troubles := 0
		_, _ = c.Acquire(WithTrouble(within(t, time.Minute), func(error) { troubles++ }), "y", AcquireOptions{Wait: Forever})
		synctest.Wait()
		seen := map[string]int{}
		for len(reports) > 0 {
			err := <-reports
			what, _, _ := strings.Cut(err.Error(), ":")
			seen[what]++
			if !errors.Is(err, ErrUnavailable) {
				t.Errorf("%v does not wrap ErrUnavailable", err)
			}
		}
		if len(seen) != 3 || seen["renew x"] == 0 || seen["lease x is lost, token 1"] != 1 || troubles == 0 || seen["wait for y"] != troubles {
			t.Errorf("OnError received %v, and WithTrouble %d errors", seen, troubles)
		}
	})
}

func TestConfig_OnError_CannotBlockRenewalsOrClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		c, _, down := outage(t, func(error) { calls.Add(1); <-t.Context().Done() })
		l := mustAcquire(t, c, "x", AcquireOptions{})
		for range 30 {
			down.Store(true)
			time.Sleep(5 * time.Second)
			down.Store(false)
			time.Sleep(5 * time.Second)
		}
		if err := errors.Join(l.Err(), c.Close()); err != nil || calls.Load() != 1 {
			t.Errorf("%v after %d calls of the hook, want no error and 1 call", err, calls.Load())
		}
	})
}

func TestConfig_OnError_MayCloseTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c *Client
		var down *atomic.Bool
		var closed atomic.Bool
		c, _, down = outage(t, func(error) { _ = c.Close(); closed.Store(true) })
		l := mustAcquire(t, c, "x", AcquireOptions{})
		down.Store(true)
		time.Sleep(time.Minute)
		if !closed.Load() || l.State() != Released {
			t.Errorf("Close has returned: %v; the lease is %v", closed.Load(), l.State())
		}
	})
}

func TestReporter_KeepsTheLatestErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []string
		resume := make(chan struct{})
		r := reporter{hook: func(err error) { <-resume; got = append(got, err.Error()) }}
		for i := range 100 {
			r.report(fmt.Errorf("%d", i))
			synctest.Wait()
		}
		close(resume)
		synctest.Wait()
		if len(got) != 1+maxReports || got[0] != "0" || got[1] != "36" || got[maxReports] != "99" {
			t.Errorf("the hook received %v", got)
		}
	})
}
