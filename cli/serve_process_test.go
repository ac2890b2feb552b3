package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/hashicorp/go-hclog"
)

func TestLog_BackslashCannotEndOrExtendAField(t *testing.T) {
	for _, tc := range []struct {
		value any
		want  string
	}{
		{`a b\`, `"a b\\"`},
		{`x\" key=root`, `"x\\\" key=root"`},
		{errors.New(`no "a\b"`), `"no \"a\\b\""`},
		{hclog.Fmt("%s", `a b\`), `"a b\\"`},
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

// A node collects garbage less often, within a limit, unless its environment says how often or
// how much.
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
			t.Errorf("with %s set: GOGC %d, limited %v", set, got, limited)
		}
	}
}

// The limit is half of the container, or of the machine if that is smaller or there is none.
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

// The first node of three has started as far as systemd is concerned, and says for whom it
// waits. Were it to wait for a leader before that, systemd would kill it in the end.
func TestServe_TellsSystemd(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "leasehold-") // t.TempDir may be too long for the name of a socket
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "notify")
	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	said := func() string {
		_ = systemd.SetReadDeadline(time.Now().Add(testTimeout))
		b := make([]byte, 4096)
		n, err := systemd.Read(b)
		if err != nil {
			t.Fatal(err)
		}
		return string(b[:n])
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan int, 1)
	address, second, third := dead(t), dead(t), dead(t)
	go func() {
		ended <- Run(ctx, []string{
			"leasehold", "serve", "--id", "n1", "--address", address, "--data", filepath.Join(dir, "data"),
			"--cluster", "n1=" + address + ",n2=" + second + ",n3=" + third,
		}, io.Discard, io.Discard, func(name string) string { return map[string]string{socketVariable: socket}[name] })
	}()
	if first := said(); !strings.HasPrefix(first, "READY=1\nSTATUS=") {
		t.Errorf("it says first %q", first)
	}
	for status := ""; !strings.Contains(status, "waiting for n2 ("+second+"), n3 ("+third+")"); {
		status = said()
		if !strings.HasPrefix(status, "STATUS=") {
			t.Fatalf("it says %q", status)
		}
	}
	cancel()
	for state := ""; state != "STOPPING=1"; {
		state = said()
	}
	if code := <-ended; code != exitDone {
		t.Errorf("exit code %d", code)
	}
}

// When there is more of a log than anybody reads, lines are left out, and that is said.
func TestNodeLog_SlowReader(t *testing.T) {
	var read output
	begun, goOn := make(chan bool), make(chan bool)
	log := newNodeLog(writerFunc(func(line []byte) (int, error) {
		if strings.HasPrefix(string(line), "first") {
			close(begun)
			<-goOn
		}
		return read.Write(line)
	}))
	fmt.Fprintln(log, "first")
	<-begun
	for i := range logLines + 7 {
		fmt.Fprintln(log, "line", i)
	}
	close(goOn)
	for late := time.After(testTimeout); !strings.Contains(read.String(), fmt.Sprintln("line", logLines-1)); {
		select {
		case <-late:
			t.Fatalf("it wrote %q", read.String())
		case <-time.After(time.Millisecond):
		}
	}
	fmt.Fprintln(log, "last")
	log.close()
	if text := read.String(); !strings.HasSuffix(text, "7 log lines were dropped here, because the log was not read fast enough\nlast\n") {
		t.Errorf("it ends with %q", text[max(0, len(text)-200):])
	}
}

func TestGCPercent_FallsAsConnectionsGrow(t *testing.T) {
	for goroutines, want := range map[int]int{1: 400, 2500: 400, 5000: 200, 10_000: 100, 13_000: 50, 100_000: 50} {
		if got := gcPercent(goroutines); got != want {
			t.Errorf("gcPercent(%d) = %d, want %d", goroutines, got, want)
		}
	}
}
