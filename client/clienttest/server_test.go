package clienttest_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/client/clienttest"
	"leasehold/httpapi/wire"
)

const ttl = client.DefaultTTL

// inBubble runs a test with a new server in virtual time. The bubble also fails the test if a
// goroutine outlives it.
func inBubble(t *testing.T, test func(*testing.T, *clienttest.Server)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, clienttest.NewServer(t)) })
}

func acquire(t *testing.T, c *client.Client, name string, o client.AcquireOptions) *client.Lease {
	t.Helper()
	l, err := c.Acquire(t.Context(), name, o)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// queue starts an acquire that waits without a limit, and returns when the request is queued.
func queue(t *testing.T, c *client.Client, name string) <-chan *client.Lease {
	granted := make(chan *client.Lease, 1)
	go func() {
		if l, err := c.Acquire(t.Context(), name, client.AcquireOptions{Wait: client.Forever}); err == nil {
			granted <- l
		} else if t.Context().Err() == nil {
			t.Errorf("%s: %v", c.Holder(), err)
		}
	}()
	time.Sleep(time.Second)
	return granted
}

func receive[T any](t *testing.T, c <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-c:
	case <-time.After(time.Minute):
		t.Fatal("nothing happened for a minute")
	}
	return value
}

func read(t *testing.T, s *clienttest.Server, name string) wire.Lease {
	t.Helper()
	l, err := s.Client("reader").API().Lease(t.Context(), name, client.Linearizable)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func awaitLoss(t *testing.T, l *client.Lease) *client.LostError {
	t.Helper()
	receive(t, l.Done())
	lost, ok := errors.AsType[*client.LostError](l.Err())
	if !ok {
		t.Fatalf("the lease ended with %v, want a loss", l.Err())
	}
	return lost
}

func TestRevoke_ReachesTheHolderAndStartsTheLockDelay(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		l := acquire(t, s.Client("a"), "x", client.AcquireOptions{LockDelay: 20 * time.Second})
		revoked := time.Now()
		s.Revoke("x", "maintenance")
		if lost := awaitLoss(t, l); lost.How != wire.HowRevoked || !strings.Contains(lost.Error(), "maintenance") {
			t.Errorf("the lease ended as %q (%v), want revoked with the reason", lost.How, lost)
		}
		b := s.Client("b")
		if _, err := b.Acquire(t.Context(), "x", client.AcquireOptions{}); !errors.Is(err, client.ErrCooling) {
			t.Errorf("got %v, want ErrCooling", err)
		}
		acquire(t, b, "x", client.AcquireOptions{Wait: time.Minute})
		if waited := time.Since(revoked); waited != 20*time.Second {
			t.Errorf("granted after %v, want the lock delay", waited)
		}
	})
}

func TestExpire_LeavesAStaleHolderThatFencingStops(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		old := acquire(t, s.Client("a"), "x", client.AcquireOptions{})
		granted := queue(t, s.Client("b"), "x")
		s.Expire("x")
		next := receive(t, granted)
		if old.State() != client.Held || next.Token() <= old.Token() {
			t.Errorf("the old lease is %v with token %d, and the new token is %d; want held and a higher new token", old.State(), old.Token(), next.Token())
		}
		if _, err := old.Write(t.Context(), "result", "old"); !errors.Is(err, client.ErrStaleToken) {
			t.Errorf("got %v, want ErrStaleToken", err)
		}
		if lost := awaitLoss(t, old); lost.How != wire.HowExpired {
			t.Errorf("the old lease ended as %q (%v), want expired", lost.How, lost)
		}
	})
}

func TestSilence_LosesLeasesAndFailsCalls(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		a := s.Client("a")
		l := acquire(t, a, "x", client.AcquireOptions{})
		s.Silence()
		time.Sleep(ttl * 6 / 10)
		if l.State() != client.Uncertain {
			t.Errorf("the lease is %v, want uncertain", l.State())
		}
		if lost := awaitLoss(t, l); lost.How != "" {
			t.Errorf("the silent server reported %q", lost.How)
		}
		late := s.Client("late")
		if _, err := late.API().Lease(t.Context(), "x", client.Linearizable); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("read: got %v, want ErrUnavailable", err)
		}
		if _, err := a.Acquire(t.Context(), "y", client.AcquireOptions{TTL: time.Hour}); !errors.Is(err, client.ErrUnknown) {
			t.Errorf("acquire: got %v, want ErrUnknown", err)
		}
		s.Resume()
		if x := read(t, s, "x"); x.State != wire.StateFree || x.Last.How != wire.HowExpired {
			t.Errorf("x is %+v, want expired", x)
		}
		if y := read(t, s, "y"); y.State != wire.StateFree || y.Last != nil {
			t.Errorf("the lost acquire was executed: %+v", y)
		}
		acquire(t, a, "x", client.AcquireOptions{})
	})
}

func TestResume_SavesAnUncertainLease(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		l := acquire(t, s.Client("a"), "x", client.AcquireOptions{})
		s.Silence()
		time.Sleep(ttl * 6 / 10)
		before := l.State()
		s.Resume()
		synctest.Wait()
		if before != client.Uncertain || l.State() != client.Held {
			t.Errorf("the lease was %v and is %v, want uncertain and held", before, l.State())
		}
	})
}

func TestSilence_OfOneHolderLetsAnotherTakeOver(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		old := acquire(t, s.Client("a"), "x", client.AcquireOptions{})
		granted := queue(t, s.Client("b"), "x")
		s.Silence("a")
		if next := receive(t, granted); old.State() != client.Lost || next.State() != client.Held {
			t.Errorf("the old lease is %v and the new lease is %v, want lost and held", old.State(), next.State())
		}
	})
}

func TestSilence_KeepsQueuePositionsOfClientsThatReturn(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		l := acquire(t, s.Client("a"), "x", client.AcquireOptions{})
		leaves := s.Client("leaves")
		go leaves.Acquire(t.Context(), "x", client.AcquireOptions{Wait: client.Forever})
		synctest.Wait()
		first, second := queue(t, s.Client("first"), "x"), queue(t, s.Client("second"), "x")
		s.Silence("leaves", "first")
		_ = leaves.Close()
		time.Sleep(time.Minute)
		if got := read(t, s, "x").Waiters; got != 3 {
			t.Errorf("%d waiters during the silence, want 3", got)
		}
		s.Resume()
		time.Sleep(6 * time.Second)
		if got := read(t, s, "x").Waiters; got != 2 {
			t.Errorf("%d waiters after the silence, want 2", got)
		}
		_ = l.Release()
		_ = receive(t, first).Release()
		receive(t, second)
	})
}

func TestSilence_HoldsBackGrantsAndEvents(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		l, b := acquire(t, s.Client("a"), "x", client.AcquireOptions{}), s.Client("b")
		granted := queue(t, b, "x")
		kinds := make(chan string, 100)
		go func() {
			for ev := range b.Watch(t.Context(), client.WatchOptions{}) {
				kinds <- ev.Kind
			}
		}()
		synctest.Wait()
		s.Silence("b")
		_ = l.Release()
		time.Sleep(ttl / 2) // longer than the client waits for a heartbeat
		if len(granted) > 0 || len(kinds) > 0 {
			t.Errorf("%d grants and %d events arrived during the silence", len(granted), len(kinds))
		}
		s.Resume()
		receive(t, granted)
		if one, two := receive(t, kinds), receive(t, kinds); one != wire.KindReleased || two != wire.KindGranted {
			t.Errorf("got the events %s and %s, want released and granted", one, two)
		}
	})
}

// The writes keep the stream busy, so that Silence races with the stream's next read.
func TestSilence_HoldsBackEventsFromABusyWatch(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		a, b := s.Client("a").API(), s.Client("b")
		var seen atomic.Uint64
		go func() {
			for ev := range b.Watch(t.Context(), client.WatchOptions{}) {
				seen.Store(ev.Index)
			}
		}()
		write := func() uint64 {
			w, err := a.PutRegister(t.Context(), "r", wire.WriteRequest{})
			if err != nil {
				t.Fatal(err)
			}
			return w.Index
		}
		for round := range 500 {
			synctest.Wait()
			for range 1 + round%5 {
				write()
			}
			s.Silence("b")
			hidden := write()
			if synctest.Wait(); seen.Load() >= hidden {
				t.Fatalf("round %d: an event from after Silence was delivered", round)
			}
			s.Resume()
		}
		if synctest.Wait(); seen.Load() == 0 {
			t.Error("the watch delivered nothing")
		}
	})
}

func TestResume_OfOneHolderLeavesTheOthersSilenced(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		kept := acquire(t, s.Client("a"), "x", client.AcquireOptions{})
		b := s.Client("b")
		lost := acquire(t, b, "y", client.AcquireOptions{})
		go b.Acquire(t.Context(), "x", client.AcquireOptions{Wait: client.Forever})
		synctest.Wait()
		s.Silence()
		s.Resume("a")
		awaitLoss(t, lost)
		_ = b.Close()
		if _, err := s.Client("new").API().Lease(t.Context(), "x", client.Linearizable); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("a new holder got %v, want ErrUnavailable", err)
		}
		s.Resume("a") // must not end the wait of b, whose disconnect is still hidden
		time.Sleep(time.Minute)
		x, err := s.Client("a").API().Lease(t.Context(), "x", client.Linearizable)
		if err != nil || x.Waiters != 1 || kept.State() != client.Held {
			t.Errorf("the lease is %v with %d waiters, want held with 1; error: %v", kept.State(), x.Waiters, err)
		}
	})
}

func TestServer_WorksInRealTime(t *testing.T) {
	s := clienttest.NewServer(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	a := s.Client("a").API()
	if _, err := a.Acquire(ctx, wire.AcquireRequest{Name: "x", Holder: "a", TTLMillis: 100}); err != nil {
		t.Fatal(err)
	}
	l, err := s.Client("b").Acquire(ctx, "x", client.AcquireOptions{TTL: time.Hour, Wait: client.Forever})
	if err != nil {
		t.Fatal(err)
	}
	if last := read(t, s, "x").Last; last.Holder != "a" || last.How != wire.HowExpired {
		t.Errorf("the first grant ended as %+v, want an expiry for holder a", last)
	}
	s.Revoke("x", "test")
	if err := l.SetValue(ctx, "v"); !errors.Is(err, client.ErrLost) {
		t.Errorf("got %v, want ErrLost", err)
	}
}

// recorder is a testing.TB that records a fatal failure, and runs its cleanups when end is called.
type recorder struct {
	testing.TB
	failure  string
	cleanups []func()
}

func (r *recorder) Cleanup(f func()) { r.cleanups = append(r.cleanups, f) }

func (r *recorder) Fatalf(format string, args ...any) {
	r.failure = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func (r *recorder) end() {
	for _, f := range r.cleanups {
		f()
	}
}

func TestServer_CleanupEndsAllWorkImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		test := &recorder{TB: t}
		s := clienttest.NewServer(test)
		l := acquire(t, s.Client("a"), "x", client.AcquireOptions{})
		s.Silence()
		begun := time.Now()
		test.end()
		if l.State() != client.Released || time.Since(begun) > 0 {
			t.Errorf("the cleanup took %v and the lease is %v, want no delay and released", time.Since(begun), l.State())
		}
	})
}

// serve campaigns with its own client until ctx ends, and returns the error of closing that client.
func serve(ctx context.Context, config client.Config) error {
	c, err := client.New(config)
	if err != nil {
		return err
	}
	_ = c.Elect(ctx, "x", client.ElectOptions{}, func(ctx context.Context, _ *client.Lease) error {
		<-ctx.Done()
		return nil
	})
	return c.Close()
}

func TestServer_LetsServicesShutDownWhenTheTestEnds(t *testing.T) {
	var closed atomic.Int32
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		for _, holder := range []string{"leader", "waiter", "silenced"} {
			config := s.Config(holder)
			go func() {
				if serve(t.Context(), config) == nil {
					closed.Add(1)
				}
			}()
			time.Sleep(time.Second)
		}
		s.Silence("silenced")
		time.Sleep(time.Minute)
	})
	if got := closed.Load(); got != 3 {
		t.Errorf("%d services have shut down without an error, want 3", got)
	}
}

func TestServer_RespondsDuringLaterCleanups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c *client.Client
		t.Cleanup(func() {
			if err := c.Close(); err != nil {
				t.Error(err)
			}
		})
		c, err := client.New(clienttest.NewServer(t).Config("a"))
		if err != nil {
			t.Fatal(err)
		}
		acquire(t, c, "x", client.AcquireOptions{})
	})
}

func TestServer_MisuseFailsTheTest(t *testing.T) {
	for want, misuse := range map[string]func(*clienttest.Server){
		`Expire("typo"): the lease is not held: no grant`:         func(s *clienttest.Server) { s.Expire("typo") },
		`Revoke("typo"): the lease is not held: no grant`:         func(s *clienttest.Server) { s.Revoke("typo", "test") },
		`Expire("x"): the lease is not held: an operator revoked`: func(s *clienttest.Server) { s.Revoke("x", "test"); s.Expire("x") },
		`Revoke("x"): reason: is empty`:                           func(s *clienttest.Server) { s.Revoke("x", "") },
		`Silence("typo"): no client has this holder`:              func(s *clienttest.Server) { s.Silence("typo") },
		`Resume("typo"): no client has this holder`:               func(s *clienttest.Server) { s.Resume("typo") },
		`Client("a\n"): holder: contains`:                         func(s *clienttest.Server) { s.Client("a\n") },
	} {
		synctest.Test(t, func(t *testing.T) {
			test := &recorder{TB: t}
			defer test.end()
			s := clienttest.NewServer(test)
			acquire(t, s.Client("a"), "x", client.AcquireOptions{LockDelay: time.Second})
			go misuse(s)
			synctest.Wait()
			if !strings.HasPrefix(test.failure, "clienttest: "+want) {
				t.Errorf("got %q, want %q", test.failure, want)
			}
		})
	}
}

func TestServer_FromOutsideTheBubbleFailsTheTest(t *testing.T) {
	test := &recorder{TB: t}
	defer test.end()
	s := clienttest.NewServer(test)
	synctest.Test(t, func(*testing.T) {
		go s.Client("a")
		synctest.Wait()
	})
	if !strings.Contains(test.failure, "call NewServer inside synctest.Test") {
		t.Errorf("the failure is %q, want the advice to call NewServer inside the bubble", test.failure)
	}
}

func TestServer_FencedRegisterRequiresAToken(t *testing.T) {
	inBubble(t, func(t *testing.T, s *clienttest.Server) {
		c := s.Client("alice")
		if _, err := acquire(t, c, "a", client.AcquireOptions{}).Write(t.Context(), "r", "fenced"); err != nil {
			t.Fatal(err)
		}
		if _, err := c.API().PutRegister(t.Context(), "r", wire.WriteRequest{}); !errors.Is(err, client.ErrTokenRequired) {
			t.Errorf("a write without a token returned %v, want ErrTokenRequired", err)
		}
		if w, err := c.API().PutRegister(t.Context(), "r", wire.WriteRequest{Unfenced: true}); err != nil || w.HighestToken == 0 {
			t.Errorf("an unfenced write returned %+v, %v; want it accepted, and the highest token kept", w, err)
		}
	})
}
