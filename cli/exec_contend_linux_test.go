package cli

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/supervise"
	"leasehold/supervise/proctree"
)

var contentions = flag.Int("contentions", 6, "how many rounds of two contenders TestExec_ContendersNeverOverlap plays")

// asWorker names an environment variable that makes the test binary act as a command that runs
// under a lease. The command records its activity in the directory that the variable names.
const asWorker = "LEASEHOLD_TEST_WORKER"

// tick is a moment at which a process under a lease was alive.
type tick struct {
	Token uint64
	At    time.Duration // from supervise.MachineTime, which all processes share
}

// write records one attempt to write a register under a lease, with its start and end times.
type write struct {
	Token       uint64
	From, Until time.Duration
	Accepted    bool
}

// work records a tick every millisecond. The first process also writes to a register with its token
// repeatedly, and starts a second process in a new session. The second process only records ticks.
func work(dir string, first bool) {
	token, _ := strconv.ParseUint(os.Getenv("LEASEHOLD_TOKEN"), 10, 64)
	file, err := os.Create(filepath.Join(dir, fmt.Sprintf("%d.%d", token, os.Getpid())))
	if err != nil {
		os.Exit(3)
	}
	if first {
		second := exec.Command(os.Args[0], "second")
		second.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if second.Start() != nil {
			os.Exit(3)
		}
		go writeRepeatedly(dir, token)
	}
	note := json.NewEncoder(file)
	for range time.Tick(time.Millisecond) {
		_ = note.Encode(tick{token, supervise.MachineTime()})
	}
}

func writeRepeatedly(dir string, token uint64) {
	file, err := os.Create(filepath.Join(dir, fmt.Sprintf("writes.%d.%d", token, os.Getpid())))
	if err != nil {
		os.Exit(3)
	}
	api, err := client.NewAPI(client.Config{Servers: strings.Split(os.Getenv(serversVariable), ","), Timeout: time.Second})
	if err != nil {
		os.Exit(3)
	}
	note := json.NewEncoder(file)
	for range time.Tick(10 * time.Millisecond) {
		w := write{Token: token, From: supervise.MachineTime()}
		_, err := api.PutRegister(context.Background(), "r", wire.WriteRequest{Token: token, Value: "x"})
		w.Until, w.Accepted = supervise.MachineTime(), err == nil
		_ = note.Encode(w)
	}
}

// contenders are two exec commands that compete for one lease of a cluster of three.
type contenders struct {
	*trio
	dir       string
	pair      [2]*process
	stopped   map[uint64]bool  // tokens whose command was paused together with exec and the guard
	wantCodes map[*process]int // the exit code expected of a signalled exec, unless it loses its lease first
	codes     map[int]int      // how often exec ended with each code
}

const contenderTTL = 2 * time.Second

func startContenders(t *testing.T) *contenders {
	c := &contenders{trio: newTrio(t), dir: t.TempDir(), stopped: make(map[uint64]bool), wantCodes: make(map[*process]int), codes: make(map[int]int)}
	c.start()
	if err := os.Mkdir(filepath.Join(c.dir, "work"), 0o700); err != nil {
		t.Fatal(err)
	}
	return c
}

// contend starts each contender that is not running. If a contender has exited, contend first
// checks its exit code.
func (c *contenders) contend(t *testing.T) {
	for i, p := range c.pair {
		if p != nil {
			select {
			case <-p.ended:
				c.checkCode(t, p)
			default:
				continue
			}
		}
		env := asLeasehold(c.all, asWorker+"="+filepath.Join(c.dir, "work"))
		c.pair[i] = launchCommand(t, env, os.Args[0], "exec", "--ttl", contenderTTL.String(), "--wait", "1m", "job", "--", os.Args[0], "first")
	}
}

func (c *contenders) checkCode(t *testing.T, p *process) {
	t.Helper()
	code := p.code(t)
	c.codes[code]++
	if want, signalled := c.wantCodes[p]; code != exitLost && !(signalled && code == want) {
		t.Errorf("exec exited with %d, want %d, or %d if the test signalled it (%v): %s", code, exitLost, want, signalled, p.stderr.String())
	}
}

// end sends a signal to pid and waits until the contender p has exited. It records code as the
// expected exit code.
func (c *contenders) end(t *testing.T, p *process, pid int, sig syscall.Signal, code int) {
	t.Helper()
	c.wantCodes[p] = code
	signalAll(sig, pid)
	p.code(t)
}

// holder waits until one contender runs its command. It returns that contender, the process IDs of
// its guard and its command, and its token.
func (c *contenders) holder(t *testing.T) (p *process, guard, command int, token uint64) {
	t.Helper()
	for deadline := time.After(testTimeout); ; {
		for _, p := range c.pair {
			if pids := proctree.Descendants(p.cmd.Process.Pid); len(pids) > 2 {
				if token := c.tokenOf(pids[2]); token != 0 {
					return p, pids[1], pids[2], token
				}
			}
		}
		select {
		case <-deadline:
			t.Fatalf("timed out waiting for a contender to run the command\n%s\n%s\n%s", run(t, c.all, "get", "--json", "job").stdout, c.pair[0].abortAndDescribe(), c.pair[1].abortAndDescribe())
		case <-time.After(2 * time.Millisecond):
			c.contend(t)
		}
	}
}

// tokenOf returns the token of a command, or 0 until the command has recorded a tick and an accepted
// write. A command that is killed earlier would leave nothing to check.
func (c *contenders) tokenOf(pid int) uint64 {
	environment, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	for variable := range strings.SplitSeq(string(environment), "\x00") {
		text, found := strings.CutPrefix(variable, "LEASEHOLD_TOKEN=")
		token, err := strconv.ParseUint(text, 10, 64)
		if !found || err != nil {
			continue
		}
		ticks, _ := os.ReadFile(filepath.Join(c.dir, "work", fmt.Sprintf("%d.%d", token, pid)))
		writes, _ := os.ReadFile(filepath.Join(c.dir, "work", fmt.Sprintf("writes.%d.%d", token, pid)))
		if len(ticks) > 0 && strings.Contains(string(writes), `"Accepted":true`) {
			return token
		}
	}
	return 0
}

// disturbances are the faults that the test injects into the holder or the Raft leader. A process
// that is stopped with SIGSTOP is resumed after the pause.
var disturbances = map[string]func(t *testing.T, c *contenders, pause time.Duration){
	"exec killed": func(t *testing.T, c *contenders, _ time.Duration) {
		p, _, _, _ := c.holder(t)
		c.end(t, p, p.cmd.Process.Pid, syscall.SIGKILL, 137)
	},
	"guard killed": func(t *testing.T, c *contenders, _ time.Duration) {
		p, guard, _, _ := c.holder(t)
		c.end(t, p, guard, syscall.SIGKILL, 137)
	},
	"command killed": func(t *testing.T, c *contenders, _ time.Duration) {
		p, _, pid, _ := c.holder(t)
		c.end(t, p, pid, syscall.SIGKILL, 137)
	},
	"TERM": func(t *testing.T, c *contenders, _ time.Duration) {
		p, _, _, _ := c.holder(t)
		c.end(t, p, p.cmd.Process.Pid, syscall.SIGTERM, 143)
	},
	"exec stopped": func(t *testing.T, c *contenders, pause time.Duration) {
		p, _, _, _ := c.holder(t)
		pauseProcesses(pause, p.cmd.Process.Pid)
	},
	"guard stopped": func(t *testing.T, c *contenders, pause time.Duration) {
		_, guard, _, _ := c.holder(t)
		pauseProcesses(pause, guard)
	},
	"command stopped": func(t *testing.T, c *contenders, pause time.Duration) {
		_, _, pid, _ := c.holder(t)
		pauseProcesses(pause, pid)
	},
	"exec and command stopped": func(t *testing.T, c *contenders, pause time.Duration) {
		p, _, pid, _ := c.holder(t)
		pauseProcesses(pause, p.cmd.Process.Pid, pid)
	},
	"all stopped, the command resumes first": func(t *testing.T, c *contenders, pause time.Duration) {
		p, guard, pid, token := c.holder(t)
		c.stopped[token] = true
		pauseProcesses(pause, append([]int{p.cmd.Process.Pid, guard, pid}, proctree.Descendants(pid)...)...)
	},
	"leader killed": func(_ *testing.T, c *contenders, _ time.Duration) {
		leader := c.leader(nil)
		leader.Kill()
		c.must(leader.Start())
	},
	"leader stopped": func(_ *testing.T, c *contenders, pause time.Duration) {
		pauseProcesses(pause, c.leader(nil).Process().PID())
	},
}

func signalAll(sig syscall.Signal, pids ...int) {
	for _, pid := range pids {
		_ = syscall.Kill(pid, sig)
	}
}

// pauseProcesses stops the processes for the given time. It then resumes them in reverse order,
// with a short delay after each.
func pauseProcesses(pause time.Duration, pids ...int) {
	signalAll(syscall.SIGSTOP, pids...)
	elapse(pause)
	for _, pid := range slices.Backward(pids) {
		signalAll(syscall.SIGCONT, pid)
		elapse(20 * time.Millisecond)
	}
}

// Two exec processes compete for one lease, while the test kills or pauses the holder or the Raft
// leader at random moments. Measured on the machine's clock, the commands of two grants must never
// run at the same time. The only exception is a command that was paused together with every process
// that could have killed it. Even then, fencing must reject its late writes.
func TestExec_ContendersNeverOverlap(t *testing.T) {
	t.Parallel()
	c := startContenders(t)
	defer c.checkRecords(t) // check the records even if the test fails earlier
	// Every second round uses a fault that always ends the grant, so that even a short run has
	// several grants.
	kinds := [2][]string{{"exec killed", "guard killed", "command killed", "TERM"}}
	for _, kind := range slices.Sorted(maps.Keys(disturbances)) {
		if !slices.Contains(kinds[0], kind) {
			kinds[1] = append(kinds[1], kind)
		}
	}
	rounds := *contentions
	if testing.Short() {
		rounds /= 3
	}
	random := seededRandom(t)
	for round := range rounds {
		c.contend(t)
		c.holder(t)
		elapse(randomDelay(random, contenderTTL/2))
		choices := kinds[round%2]
		kind, pause := choices[random.IntN(len(choices))], contenderTTL/4+randomDelay(random, 2*contenderTTL)
		t.Logf("round %d: %s, %v", round, kind, pause)
		disturbances[kind](t, c, pause)
	}
	c.contend(t)
	c.holder(t) // a contender must still get the lease after all the faults
	for _, p := range c.pair {
		c.end(t, p, p.cmd.Process.Pid, syscall.SIGTERM, 143)
		c.checkCode(t, p)
		p.allGone(t, soon())
	}
	t.Logf("number of exits of exec, by exit code: %v", c.codes)
}

// checkRecords checks the recorded ticks for overlapping commands, and then checks the recorded
// writes.
func (c *contenders) checkRecords(t *testing.T) {
	t.Helper()
	firstTick, lastTick := make(map[uint64]time.Duration), make(map[uint64]time.Duration)
	var tokens []uint64
	for _, alive := range readRecords[tick](t, filepath.Join(c.dir, "work", "[0-9]*")) {
		if at, known := firstTick[alive.Token]; !known {
			tokens = append(tokens, alive.Token)
			firstTick[alive.Token] = alive.At
		} else {
			firstTick[alive.Token] = min(at, alive.At)
		}
		lastTick[alive.Token] = max(lastTick[alive.Token], alive.At)
	}
	slices.Sort(tokens)
	if len(tokens) < *contentions/3 {
		t.Errorf("only %d grants were recorded, too few for a meaningful check", len(tokens))
	}
	overlaps, smallest := 0, time.Duration(1<<62)
	for i, token := range tokens[1:] {
		before := tokens[i]
		gap := firstTick[token] - lastTick[before]
		switch {
		case gap >= 0:
			smallest = min(smallest, gap)
		case c.stopped[before]:
			overlaps++
		default:
			t.Errorf("the command of token %d was still running %v after the command of token %d had started", before, -gap, token)
		}
	}
	accepted, refused := c.checkWrites(t)
	t.Logf("%d grants, smallest gap %v, %d overlaps after all processes were paused; %d writes accepted, %d not accepted", len(tokens), smallest, overlaps, accepted, refused)
}

// checkWrites checks fencing: a write must not be accepted if it began after a write with a higher
// token had been accepted.
func (c *contenders) checkWrites(t *testing.T) (accepted, refused int) {
	t.Helper()
	writes := readRecords[write](t, filepath.Join(c.dir, "work", "writes.*"))
	slices.SortFunc(writes, func(a, b write) int { return int(a.Until - b.Until) })
	highest := make([]uint64, len(writes)) // highest[i] is the highest accepted token in writes[:i+1]
	for i, w := range writes {
		if i > 0 {
			highest[i] = highest[i-1]
		}
		if !w.Accepted {
			refused++
			continue
		}
		accepted++
		highest[i] = max(highest[i], w.Token)
		until, _ := slices.BinarySearchFunc(writes[:i], w.From, func(w write, at time.Duration) int { return int(w.Until - at) })
		if until > 0 && highest[until-1] > w.Token {
			t.Errorf("a write with token %d was accepted after one with token %d", w.Token, highest[until-1])
		}
	}
	if accepted == 0 {
		t.Error("no write was accepted")
	}
	return accepted, refused
}

// readRecords reads JSON lines from the files that match the pattern. It ignores an incomplete last
// line, which a killed writer can leave.
func readRecords[T any](t *testing.T, pattern string) (all []T) {
	t.Helper()
	files, _ := filepath.Glob(pattern)
	for _, name := range files {
		file, err := os.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		for notes := json.NewDecoder(file); ; {
			var note T
			if notes.Decode(&note) != nil {
				break
			}
			all = append(all, note)
		}
		file.Close()
	}
	return all
}
