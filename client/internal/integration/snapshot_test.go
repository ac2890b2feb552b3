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

// A backup contains the state at one index, even if the leader changes during the download. Without a
// leader, only a stale backup is available.
func TestAPI_Snapshot_IsConsistentAcrossALeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, api := newCluster(t)
		const leases = 200
		for i := range leases { // more data than the connection can buffer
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
		oldLeader := c.Leader()
		if _, err := oldLeader.Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		c.Until("another node leads", func() bool { return c.Leader() != oldLeader })
		if _, err := api.Acquire(t.Context(), wire.AcquireRequest{Name: "late", Holder: "h", TTLMillis: 1000}); err != nil {
			t.Fatal(err)
		}
		state, err := fsm.ReadSnapshot(io.MultiReader(bytes.NewReader(begin), file))
		if err != nil || state.Len() != leases || state.Get("late") != nil {
			t.Errorf("the backup has %d leases (error %v), want the %d from before the transfer", state.Len(), err, leases)
		}

		for _, from := range c.Running() {
			for _, to := range c.Running() {
				c.Cut(from, to)
			}
		}
		time.Sleep(5 * time.Second)
		if _, err := api.Snapshot(t.Context(), client.Linearizable); !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("a linearizable backup without a leader returned %v, want ErrUnavailable", err)
		}
		old, err := api.Snapshot(t.Context(), client.Stale)
		if err != nil {
			t.Fatal(err)
		}
		defer old.Close()
		if state, err = fsm.ReadSnapshot(old); err != nil || state.Len() < leases {
			t.Errorf("reading the stale backup returned %v, want at least %d leases", err, leases)
		}
	})
}
