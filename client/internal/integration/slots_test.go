package integration

import (
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/client/clienttest"
	"leasehold/httpapi/wire"
)

func holdSlot(t *testing.T, c *client.Client, o client.AcquireOptions, want string) *client.Lease {
	t.Helper()
	o.TTL = time.Hour
	l, err := c.Acquire(t.Context(), "x", o)
	if err != nil || l.Name() != want {
		t.Fatalf("acquired %q with the error %v, want %s", l.Name(), err, want)
	}
	return l
}

func TestSlots_ReadersShareAGenerationThatAWriterExceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := clienttest.NewServer(t)
		c := s.Client("a")
		first, second := holdSlot(t, c, client.AcquireOptions{Slots: 2}, "x~1"), holdSlot(t, c, client.AcquireOptions{Slots: client.Shared}, "x~2")
		if second.Slot() != 2 || second.Generation() != first.Token() {
			t.Errorf("the second reader has slot %d and generation %d, want 2 and %d", second.Slot(), second.Generation(), first.Token())
		}
		if _, err := c.Acquire(first.Context(), "x", client.AcquireOptions{Wait: time.Hour}); !errors.Is(err, client.ErrHeld) {
			t.Errorf("waiting as a writer under a reader's context returned %v", err)
		}
		time.Sleep(3 * time.Hour) // Both slots are renewed.
		if err := (client.Leases{first, second}).Release(); err != nil {
			t.Fatal(err)
		}
		if writer := holdSlot(t, c, client.AcquireOptions{}, "x"); writer.Slot() != 0 || writer.Generation() != writer.Token() {
			t.Errorf("the writer has slot %d and generation %d", writer.Slot(), writer.Generation())
		}
	})
}

func TestSlots_AReclaimReplacesOnlyTheHoldersLowestSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, o := clienttest.NewServer(t), client.AcquireOptions{Slots: 5}
		c := s.Client("a")
		other, old, kept := holdSlot(t, s.Client("b"), o, "x~1"), holdSlot(t, c, o, "x~2"), holdSlot(t, c, o, "x~3")
		o.Reclaim = true
		holdSlot(t, c, o, "x~2")
		holdSlot(t, s.Client("c"), o, "x~4")
		if !errors.Is(old.Err(), client.ErrLost) || other.Err() != nil || kept.Err() != nil {
			t.Errorf("the three slots have the errors %v, %v and %v", other.Err(), old.Err(), kept.Err())
		}
	})
}

func TestSlots_AFailedAcquireDoesNotKeepItsSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		down := noLeader()
		down.lose = true
		c := interceptedClient(t, clienttest.NewServer(t), func(error) {}, down.intercept)
		_, err := c.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Hour, Slots: 1})
		mustBeUnknown(t, err)
		time.Sleep(time.Minute) // The cleanup gives up.
		down.down.Store(false)
		holdSlot(t, c, client.AcquireOptions{Slots: 1}, "x~1")
	})
}

func TestSlots_ARevokeThatOvertakesTheGrantEndsTheSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := clienttest.NewServer(t)
		var c *client.Client
		c = interceptedClient(t, s, func(error) {}, func(r *http.Request, _ string, pass func() (*http.Response, error)) (*http.Response, error) {
			response, err := pass()
			if r.URL.Path != "/v1/acquire" {
				return response, err
			}
			l, readErr := c.API().Lease(t.Context(), "x~1", client.Linearizable)
			_, revokeErr := c.API().Revoke(t.Context(), wire.RevokeRequest{Name: l.Name, Token: l.Token, Reason: "test"})
			if readErr != nil || revokeErr != nil {
				return nil, io.ErrUnexpectedEOF
			}
			return response, err
		})
		if _, err := c.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Hour, Slots: 2}); !errors.Is(err, client.ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
	})
}
