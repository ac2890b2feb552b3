package plantedbug

import (
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestExplainCrash_ShowsWhereARunHangs(t *testing.T) {
	for _, state := range []string{"running", "sync.Mutex.Lock", "GC assist marking"} {
		f := explainCrash([]byte(`SIGQUIT: quit
PC=0x494459 m=0 sigcode=0

goroutine 7 gp=0x1 m=nil [select (durable), synctest bubble 1]:
leasehold/cluster/expiry.(*Keeper).Run(0x2)
	leasehold/cluster/expiry/propose.go:20 +0x2ed fp=0x3 sp=0x4 pc=0x5

goroutine 8 gp=0x1 m=0 mp=0x2 [` + state + `, synctest bubble 1]:
leasehold/cluster/expiry.(*Keeper).Observe(0x2)
	leasehold/cluster/expiry/keeper.go:98 +0x2ed fp=0x3 sp=0x4 pc=0x5
`))
		if want := []string{"the run hangs", "    at cluster/expiry/keeper.go:98"}; !slices.Equal(f.Story, want) || !strings.Contains(f.Hint, "endless loop") {
			t.Errorf("%s: got the story %q and the hint %q, want %q and a hint about an endless loop", state, f.Story, f.Hint, want)
		}
	}
}

func TestStarved_TellsASlowMachineFromAHang(t *testing.T) {
	const quit = "SIGQUIT: quit\n\ngoroutine 2 gp=0x1 m=nil [GC worker (idle)]:\n\ngoroutine 8 gp=0x1 m=0 "
	for name, tt := range map[string]struct {
		output string
		cpu    time.Duration
		want   bool
	}{
		"slow machine": {quit + "[running]:", 5 * time.Second, true},
		"endless loop": {quit + "[running]:", 91 * time.Second, false},
		"deadlock":     {quit + "[sync.Mutex.Lock]:", time.Second, false},
		"panic":        {"panic: 0\n\ngoroutine 8 [running]:", time.Second, false},
	} {
		if err := starved([]byte(tt.output), tt.cpu); (err != nil) != tt.want {
			t.Errorf("%s: starved returned %v; want an error: %v", name, err, tt.want)
		}
	}
}

func TestHangs_CountsCPUTimeAndIdleTime(t *testing.T) {
	const never = 1000 * time.Hour
	for name, tt := range map[string]struct {
		slowdown time.Duration // real time per unit of CPU time
		work     time.Duration // the CPU time after which the process uses no more
		exits    time.Duration
		hangs    bool
		after    time.Duration
	}{
		"slow machine":                   {200, 5 * time.Second, 1000 * time.Second, false, 1000 * time.Second},
		"endless loop":                   {1, never, never, true, hangsAfter},
		"endless loop on a slow machine": {10, never, never, true, 10 * hangsAfter},
		"loop that sleeps":               {200, never, never, true, runLimit},
		"deadlock":                       {1, 2 * time.Second, never, true, 2*time.Second + hangsAfter},
		"unknown CPU time":               {1, 0, never, true, hangsAfter},
	} {
		synctest.Test(t, func(t *testing.T) {
			begun, done := time.Now(), make(chan struct{})
			defer time.AfterFunc(tt.exits, func() { close(done) }).Stop()
			got := hangs(done, func() time.Duration { return min(time.Since(begun)/tt.slowdown, tt.work) })
			if took := time.Since(begun); got != tt.hangs || took != tt.after {
				t.Errorf("%s: hangs returned %v after %v, want %v after %v", name, got, took, tt.hangs, tt.after)
			}
		})
	}
}

func TestCPUTimeOf_GrowsWhileAProcessWorks(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the exercises need a Unix system")
	}
	before, deadline := cpuTimeOf(os.Getpid()), time.Now().Add(time.Minute)
	for cpuTimeOf(os.Getpid()) < before+30*time.Millisecond {
		if time.Now().After(deadline) {
			t.Fatalf("the CPU time of a busy process went from %v to %v in a minute", before, cpuTimeOf(os.Getpid()))
		}
	}
}
