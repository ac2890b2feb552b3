package integration

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
)

// A leader that is asked from outside ends its work, and the next one leads. The request is
// no error of Elect, whatever lead makes of the end of its context; an error of lead is.
func TestClient_Elect_StepDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		ctx, stop := context.WithCancelCause(t.Context())
		stepDown, boom := make(chan struct{}), errors.New("boom")
		leads := make(chan string, 10)
		var all sync.WaitGroup
		for _, name := range []string{"a", "b"} {
			cl := holder(t, c, name)
			all.Go(func() {
				err := cl.Elect(ctx, "x", client.ElectOptions{StepDown: stepDown}, func(ctx context.Context, l *client.Lease) error {
					leads <- l.Holder()
					<-ctx.Done()
					time.Sleep(time.Second) // it comes to its end
					if l.State() != client.Held {
						t.Errorf("it is %v before its leader has ended", l.State())
					}
					return ctx.Err()
				})
				if !errors.Is(err, errStopped) {
					t.Errorf("%s: %v", name, err)
				}
			})
			time.Sleep(time.Second)
		}
		next := func() string {
			select {
			case leader := <-leads:
				return leader
			case <-time.After(time.Minute):
				t.Fatal("nobody leads anew")
				return ""
			}
		}
		for _, want := range []string{"a", "b", "a"} {
			if got := next(); got != want {
				t.Errorf("%s leads, want %s", got, want)
			}
			time.Sleep(time.Second)
			if want != "a" || len(leads) == 0 {
				stepDown <- struct{}{}
			}
		}
		next()
		stop(errStopped)
		all.Wait()
		err := holder(t, c, "c").Elect(t.Context(), "x", client.ElectOptions{}, func(_ context.Context, l *client.Lease) error {
			l.Drop()
			return boom
		})
		if err != boom {
			t.Errorf("got %v, want the error of lead", err)
		}
	})
}
