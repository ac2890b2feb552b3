package plantedbug

import (
	"slices"
	"strings"
	"testing"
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
			t.Errorf("%s: got %q and %q", state, f.Story, f.Hint)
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
		"endless loop": {quit + "[running]:", 80 * time.Second, false},
		"deadlock":     {quit + "[sync.Mutex.Lock]:", time.Second, false},
		"panic":        {"panic: 0\n\ngoroutine 8 [running]:", time.Second, false},
	} {
		if err := starved([]byte(tt.output), tt.cpu); (err != nil) != tt.want {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
