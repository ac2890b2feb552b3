package machine

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

func TestPeriod_ReportsOnlyDelaysThatMatter(t *testing.T) {
	for name, tt := range map[string]struct {
		delay, slack  time.Duration
		count         int
		stalled, busy bool
	}{
		"idle":                       {0, 2 * time.Second, 1000, false, false},
		"short delays":               {5 * ms, 2 * time.Second, 1000, false, true},
		"constant long delays":       {30 * ms, 2 * time.Second, 1000, true, true},
		"one stall":                  {600 * ms, 2 * time.Second, 1, true, true},
		"one stall, much more slack": {600 * ms, 15 * time.Second, 1, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := new(Meter)
			m.cpu.measure(0, func() { time.Sleep(time.Hour) }) // before the period
			p := m.Begin()
			for range tt.count {
				m.cpu.measure(10*ms, func() { time.Sleep(10*ms + tt.delay) })
			}
			if stalled, busy := p.Stalled(tt.slack), p.Busy(tt.slack); (stalled != "") != tt.stalled || (busy != "") != tt.busy {
				t.Errorf("%s: Stalled = %q and Busy = %q, want a report of a stall: %v, and of a busy machine: %v", name, stalled, busy, tt.stalled, tt.busy)
			}
		})
	}
}

func TestPeriod_SeesAStallThatHasNotEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := new(Meter)
		p := m.Begin()
		m.disk.measure(0, func() {
			time.Sleep(time.Second)
			if got := p.Stalled(2 * time.Second); !strings.Contains(got, "disk during 1.0 of 1.0 seconds") {
				t.Errorf("Stalled = %q, want a report that the disk stalled for the whole second", got)
			}
		})
		if cpu, disk := m.Longest(); cpu != 0 || disk != time.Second {
			t.Errorf("Longest = %v, %v, want 0 for the CPU and 1s for the disk", cpu, disk)
		}
	})
}

func TestStop_RemovesTheFile(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		m := Watch(dir)
		synctest.Wait()
		during, _ := os.ReadDir(dir)
		m.Stop()
		if after, _ := os.ReadDir(dir); len(during) != 1 || len(after) != 0 {
			t.Errorf("the directory contained %v before Stop and %v afterwards, want one file and then none", during, after)
		}
	})
}
