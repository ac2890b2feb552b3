//go:build unix

package supervise

import (
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
)

// heldLease returns a lease with a TTL of one second. Call it inside a synctest bubble.
func heldLease(t *testing.T) *client.Lease {
	t.Helper()
	c, err := client.New(client.Config{Servers: []string{"n1:1"}, Holder: "h", HTTPClient: &http.Client{Transport: renewing{}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	l, err := c.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestJob_WakesWhenTermIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &job{lease: heldLease(t)}
		due := j.lease.Deadline().Add(-j.lease.TTL() / termShare)
		if next, _ := j.enforce(due.Add(-time.Millisecond)); !next.Equal(due) {
			t.Errorf("the job wakes %v after TERM is due, want 0s", next.Sub(due))
		}
	})
}

func TestJob_NamesASuspensionOnlyIfItHasMovedTheDeadline(t *testing.T) {
	for name, tt := range map[string]struct {
		ttl, end time.Duration // what the job has seen before; end is relative to the current deadline
		want     bool
	}{
		"suspension":  {time.Second, 6 * time.Second, true},
		"short pause": {time.Second, 20 * time.Millisecond, false},
		"renewal":     {time.Second, -time.Second, false},
		"shorter TTL": {time.Minute, time.Minute, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			j := &job{lease: heldLease(t)}
			end := j.lease.Deadline()
			j.seen = validity{ttl: tt.ttl, end: end.Add(tt.end)}
			j.killAt = end // as if TERM had been sent, because this job has no processes
			j.enforce(time.Now())
			j.enforce(end.Add(-time.Second / termShare))
			if j.lost == nil || strings.Contains(j.lost.Error(), "jump of its wall clock") != tt.want {
				t.Errorf("after a %s, the loss is %v; it should name a jump: %t", name, j.lost, tt.want)
			}
		})
	}
}

func TestJob_KillsRemainingProcessesAtTheEarliestDueTime(t *testing.T) {
	now := time.Now()
	for due, want := range map[time.Duration]time.Duration{time.Hour: killDelay, time.Millisecond: time.Millisecond} {
		j := &job{grace: time.Hour, endTime: now, killAt: now.Add(due)}
		if j.enforceGrace(now, now); j.killAt.Sub(now) != want {
			t.Errorf("KILL was due in %v and is now due in %v, want %v", due, j.killAt.Sub(now), want)
		}
	}
}

// While a machine is suspended, the guard's clock advances but its timers do not. The guard must notice
// soon after the machine resumes that the deadline has passed.
func TestGuard_NoticesASuspension(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reports, err := os.Create(t.TempDir() + "/reports")
		if err != nil {
			t.Fatal(err)
		}
		defer reports.Close()
		var slept atomic.Int64
		start := time.Now()
		time.AfterFunc(time.Second, func() { slept.Store(int64(time.Hour)) })
		(&guard{reports: reports}).handleOrders(nil, time.Minute, func() time.Duration { return time.Since(start) + time.Duration(slept.Load()) })
		if ranOn := time.Since(start) - time.Second; ranOn < 0 || ranOn > wakePeriod+readTime {
			t.Errorf("the command is killed %v after the machine resumed, want at most %v", ranOn, wakePeriod+readTime)
		}
		if text, _ := os.ReadFile(reports.Name()); !strings.HasPrefix(string(text), reportLate) {
			t.Errorf("the guard reported %q, want %q", text, reportLate)
		}
	})
}
