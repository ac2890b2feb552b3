package integration

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
)

// Changed signals every change of state: to uncertain, back to held, to uncertain again, and to lost.
func TestLease_Changed_SignalsEveryChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newCluster(t)
		a := holder(t, c, "a")
		l, err := a.Acquire(t.Context(), "x", client.AcquireOptions{TTL: 10 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		begun := time.Now()
		time.AfterFunc(20*time.Second, func() { c.Net.Isolate("a:1"); time.AfterFunc(6*time.Second, c.Net.HealAll) })
		time.AfterFunc(40*time.Second, func() { c.Net.Isolate("a:1") })
		var seen []client.State
		for {
			changed, state := l.Changed(), l.State()
			if len(seen) == 0 || state != seen[len(seen)-1] {
				seen = append(seen, state)
			}
			if state == client.Lost {
				break
			}
			select {
			case <-changed:
			case <-time.After(time.Minute):
				t.Fatalf("no change was signalled for a minute, %v into the test; the states so far are %v", time.Since(begun), seen)
			}
		}
		want := []client.State{client.Held, client.Uncertain, client.Held, client.Uncertain, client.Lost}
		if !slices.Equal(seen, want) {
			t.Errorf("the states were %v, want %v", seen, want)
		}
		c.Net.HealAll()
	})
}
