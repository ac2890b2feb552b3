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

// A send on StepDown cancels the leader's context. The lease stays held until the function has
// returned, and then the other client leads. Elect does not treat the context's error as a failure, but
// it returns any other error of the function.
func TestClient_Elect_StepDown_HandsOverToTheNextClient(t *testing.T) {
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
					time.Sleep(time.Second) // the work takes time to stop
					if l.State() != client.Held {
						t.Errorf("the lease is %v before the function has returned, want held", l.State())
					}
					return ctx.Err()
				})
				if !errors.Is(err, errStopped) {
					t.Errorf("Elect of %s returned %v, want the cause of its context", name, err)
				}
			})
			time.Sleep(time.Second)
		}
		next := func() string {
			select {
			case leader := <-leads:
				return leader
			case <-time.After(time.Minute):
				t.Fatal("no client became the leader within a minute")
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
			t.Errorf("Elect returned %v, want the error of its function", err)
		}
	})
}
