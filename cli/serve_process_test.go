package cli

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/hashicorp/go-hclog"
)

func TestLog_ValueCannotEndOrExtendAFieldOrALine(t *testing.T) {
	for _, tc := range []struct {
		value any
		want  string
	}{
		{`a b\`, `"a b\\"`},
		{`x\" key=root`, `"x\\\" key=root"`},
		{errors.New(`no "a\b"`), `"no \"a\\b\""`},
		{hclog.Fmt("%s", `a b\`), `"a b\\"`},
		{errors.Join(errors.New("refused"), errors.New("broken pipe")), `"refused\nbroken pipe"`},
		{"plain", `plain`},
	} {
		var out strings.Builder
		root := quotingLogger{hclog.New(&hclog.LoggerOptions{Output: &out, DisableTime: true})}
		log := root.ResetNamed("n1").Named("http").With("a", tc.value)
		log.Debug("hidden")
		log.Info("admin", "b", tc.value, "index", 7)
		if want := "[INFO]  n1.http: admin: a=" + tc.want + " b=" + tc.want + " index=7\n"; out.String() != want {
			t.Errorf("got  %swant %s", &out, want)
		}
	}
}

// By default, a node raises GOGC to 400 and sets a memory limit. It changes neither if the
// environment sets GOGC or GOMEMLIMIT.
func TestRelaxGarbageCollector(t *testing.T) {
	t.Cleanup(func() {
		debug.SetGCPercent(100)
		debug.SetMemoryLimit(math.MaxInt64)
	})
	for set, percent := range map[string]int{"GOGC": 100, "GOMEMLIMIT": 100, "GOMAXPROCS": 400} {
		debug.SetGCPercent(100)
		debug.SetMemoryLimit(math.MaxInt64)
		relaxGarbageCollector(func(name string) string {
			if name == set {
				return "1"
			}
			return ""
		})
		limited := debug.SetMemoryLimit(-1) < math.MaxInt64
		if got := debug.SetGCPercent(100); got != percent || limited != (percent == 400) {
			t.Errorf("with %s set: got GOGC %d and limited=%v, want %d and %v", set, got, limited, percent, percent == 400)
		}
	}
}

// The limit is half of the container's memory. It is half of the machine's memory if that is less,
// or if the container's limit is unknown.
func TestMemoryLimit(t *testing.T) {
	none := func() (uint64, error) { return 0, memlimit.ErrNoLimit }
	broken := func() (uint64, error) { return 0, errors.New("no cgroup") }
	for _, tt := range []struct {
		container, machine memlimit.Provider
		want               int64
	}{
		{memlimit.Limit(1000), memlimit.Limit(4000), 500},
		{memlimit.Limit(9000), memlimit.Limit(4000), 2000},
		{none, memlimit.Limit(4000), 2000},
		{broken, memlimit.Limit(4000), 2000},
		{broken, memlimit.Limit(0), 0},
	} {
		if got := memoryLimit(tt.container, tt.machine); got != tt.want {
			t.Errorf("got %d, want %d", got, tt.want)
		}
	}
}

func TestDefaultQuota_FollowsGOMEMLIMIT(t *testing.T) {
	t.Cleanup(func() { debug.SetMemoryLimit(math.MaxInt64) })
	unset, set := func(string) string { return "" }, func(string) string { return "set" }
	ofMachine := defaultQuota(unset)
	debug.SetMemoryLimit(200 << 20)
	if got := defaultQuota(set); got != 40<<20 {
		t.Errorf("with GOMEMLIMIT=200MiB the quota is %d, want 40 MiB", got)
	}
	if got := defaultQuota(unset); got != ofMachine {
		t.Errorf("the soft limit that the node sets for itself changed the quota from %d to %d", ofMachine, got)
	}
	debug.SetMemoryLimit(math.MaxInt64)
	if got := defaultQuota(set); got != ofMachine {
		t.Errorf("with GOMEMLIMIT=off the quota is %d, want %d", got, ofMachine)
	}
}

func TestDefaultQuota_LeavesRoomForTheRestOfTheNode(t *testing.T) {
	const mb = 1_000_000
	for _, c := range []struct{ memory, heapLimit, want int64 }{
		{memory: 1000 * mb, want: 160 * mb},
		{memory: 210 * mb, want: minQuota},
		{memory: 100 * mb, want: minQuota},
		{memory: 1000 * mb, heapLimit: 500 * mb, want: 100 * mb},
		{memory: 1000 * mb, heapLimit: 900 * mb, want: 160 * mb},
		{heapLimit: 500 * mb, want: 100 * mb},
		{},
	} {
		if got := quotaFor(c.memory, c.heapLimit); got != c.want {
			t.Errorf("%+v: the quota is %d", c, got)
		}
	}
}

func TestDefaultQuota_FitsThisMachine(t *testing.T) {
	const mb = 1_000_000
	memory := leastMemory(memlimit.FromCgroup, memlimit.FromSystem)
	if got := defaultQuota(onlyServers("")); memory > 240*mb && 5*got+200*mb > memory {
		t.Errorf("the default quota of %d bytes needs more than the %d bytes of this machine", got, memory)
	}
}

func TestGCPercent_FallsAsConnectionsGrow(t *testing.T) {
	for goroutines, want := range map[int]int{1: 400, 2500: 400, 5000: 200, 10_000: 100, 13_000: 50, 100_000: 50} {
		if got := gcPercent(goroutines); got != want {
			t.Errorf("gcPercent(%d) = %d, want %d", goroutines, got, want)
		}
	}
}

func TestServe_WithoutAQuorum_OmitsRepeatedLines(t *testing.T) {
	t.Parallel()
	addresses := []string{unusedAddress(t), unusedAddress(t), unusedAddress(t)}
	members := fmt.Sprintf("n1=%s,n2=%s,n3=%s", addresses[0], addresses[1], addresses[2])
	var nodes []*server
	for i, address := range addresses {
		nodes = append(nodes, startAsync(t, t.TempDir(), address, "--id", fmt.Sprint("n", i+1), "--cluster", members))
	}
	survivor := nodes[0]
	survivor.until(t, "Raft starts", func() bool { return strings.Contains(survivor.stderr.String(), "entering follower state") })
	nodes[1].stop(t)
	nodes[2].stop(t)
	notice := regexp.MustCompile(`entering candidate state.*repeats of this line are omitted`)
	survivor.until(t, "it omits repeats", func() bool { return notice.MatchString(survivor.stderr.String()) })
	survivor.stop(t)
}
