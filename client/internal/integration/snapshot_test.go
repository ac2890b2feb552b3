package integration

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/fsm"
	"leasehold/httpapi/wire"
)

// A backup is the state at one index, though leadership changes while it is read. Without a
// leader there is none, but from a node that is asked for what it has.
func TestAPI_Snapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		const leases = 200
		for i := range leases { // too much for what is buffered on the way
			_, err := api.Acquire(t.Context(), wire.AcquireRequest{
				Name: fmt.Sprint("jobs/", i), Holder: "h", TTLMillis: 3_600_000, Value: strings.Repeat("x", 4096),
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		file, err := api.Snapshot(t.Context(), client.Linearizable)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		begin := make([]byte, 1000)
		if _, err := io.ReadFull(file, begin); err != nil {
			t.Fatal(err)
		}
		was := c.Leader()
		if _, err := was.Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		c.Until("another node leads", func() bool { return c.Leader() != was })
		if _, err := api.Acquire(t.Context(), wire.AcquireRequest{Name: "late", Holder: "h", TTLMillis: 1000}); err != nil {
			t.Fatal(err)
		}
		state, err := fsm.ReadSnapshot(io.MultiReader(bytes.NewReader(begin), file))
		if err != nil || state.Len() != leases || state.Get("late") != nil {
			t.Errorf("%d leases, %v", state.Len(), err)
		}

		for _, from := range c.Running() {
			for _, to := range c.Running() {
				c.Cut(from, to)
			}
		}
		time.Sleep(5 * time.Second)
		if _, err := api.Snapshot(t.Context(), client.Linearizable); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("without a leader: %v", err)
		}
		old, err := api.Snapshot(t.Context(), client.Stale)
		if err != nil {
			t.Fatal(err)
		}
		defer old.Close()
		if state, err = fsm.ReadSnapshot(old); err != nil || state.Len() < leases {
			t.Errorf("a stale one: %v", err)
		}
	})
}
