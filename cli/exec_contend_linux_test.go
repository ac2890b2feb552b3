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

var contentions = flag.Int("contentions", 6, "how many rounds of two contenders TestExec_Contenders plays")

// asWorker in the environment makes the test binary a command to run under a lease:
// it writes what it does into files of the folder named there.
const asWorker = "LEASEHOLD_TEST_WORKER"

// tick is a moment at which a process under a lease was alive.
type tick struct {
	Token uint64
	At    time.Duration // MachineTime
}

// write is a write to a register under a lease, and when it was made.
type write struct {
	Token       uint64
	From, Until time.Duration
	Accepted    bool
}

// work notes each millisecond that this process lives, and writes to a register with
// its token again and again. The first of it starts a second one in a session of its
// own, which only notes that it lives.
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
		go writeAgainAndAgain(dir, token)
	}
	note := json.NewEncoder(file)
	for range time.Tick(time.Millisecond) {
		_ = note.Encode(tick{token, supervise.MachineTime()})
	}
}

func writeAgainAndAgain(dir string, token uint64) {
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
	dir     string
	pair    [2]*process
	stopped map[uint64]bool  // tokens whose command was stopped, with all that guards it
	fates   map[*process]int // the code that an exec must end with if its lease is not lost before
	codes   map[int]int      // how often exec ended with each code
}

const contenderTTL = 2 * time.Second

func startContenders(t *testing.T) *contenders {
	c := &contenders{trio: newTrio(t), dir: t.TempDir(), stopped: make(map[uint64]bool), fates: make(map[*process]int), codes: make(map[int]int)}
	c.start()
	if err := os.Mkdir(filepath.Join(c.dir, "work"), 0o700); err != nil {
		t.Fatal(err)
	}
	return c
}

// contend sees to it that both contenders run. One that has ended must have had a reason.
func (c *contenders) contend(t *testing.T) {
	for i, p := range c.pair {
		if p != nil {
			select {
			case <-p.ended:
				c.judgeCode(t, p)
			default:
				continue
			}
		}
		env := asLeasehold(c.all, asWorker+"="+filepath.Join(c.dir, "work"))
		c.pair[i] = launchCommand(t, env, os.Args[0], "exec", "--ttl", contenderTTL.String(), "--wait", "1m", "job", "--", os.Args[0], "first")
	}
}

func (c *contenders) judgeCode(t *testing.T, p *process) {
	t.Helper()
	code := p.code(t)
	c.codes[code]++
	if fate, doomed := c.fates[p]; code != exitLost && !(doomed && code == fate) {
		t.Errorf("exec ended with %d, to be %d if it was made to (%v): %s", code, fate, doomed, p.stderr.String())
	}
}

// end sends a signal that must end a contender, which then exits with code.
func (c *contenders) end(t *testing.T, p *process, pid int, sig syscall.Signal, code int) {
	t.Helper()
	c.fates[p] = code
	signalAll(sig, pid)
	p.code(t)
}

// holder waits for a contender whose command runs, and gives it with its guard, its
// command and its token.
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
			t.Fatalf("nobody runs the command\n%s\n%s\n%s", run(t, c.all, "get", "--json", "job").stdout, c.pair[0].whereabouts(), c.pair[1].whereabouts())
		case <-time.After(2 * time.Millisecond):
			c.contend(t)
		}
	}
}

// tokenOf a command, 0 until it notes that it lives.
func (c *contenders) tokenOf(pid int) uint64 {
	environment, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	for variable := range strings.SplitSeq(string(environment), "\x00") {
		text, found := strings.CutPrefix(variable, "LEASEHOLD_TOKEN=")
		token, err := strconv.ParseUint(text, 10, 64)
		if !found || err != nil {
			continue
		}
		if _, err := os.Stat(filepath.Join(c.dir, "work", fmt.Sprintf("%d.%d", token, pid))); err == nil {
			return token
		}
	}
	return 0
}

// disturbances are what happens to the holder or the leader. Whatever is stopped goes
// on after the pause.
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
		stopped(pause, p.cmd.Process.Pid)
	},
	"guard stopped": func(t *testing.T, c *contenders, pause time.Duration) {
		_, guard, _, _ := c.holder(t)
		stopped(pause, guard)
	},
	"command stopped": func(t *testing.T, c *contenders, pause time.Duration) {
		_, _, pid, _ := c.holder(t)
		stopped(pause, pid)
	},
	"exec and command stopped": func(t *testing.T, c *contenders, pause time.Duration) {
		p, _, pid, _ := c.holder(t)
		stopped(pause, p.cmd.Process.Pid, pid)
	},
	"all stopped, the command goes on first": func(t *testing.T, c *contenders, pause time.Duration) {
		p, guard, pid, token := c.holder(t)
		c.stopped[token] = true
		stopped(pause, append([]int{p.cmd.Process.Pid, guard, pid}, proctree.Descendants(pid)...)...)
	},
	"leader killed": func(_ *testing.T, c *contenders, _ time.Duration) {
		leader := c.leader(nil)
		leader.Kill()
		c.must(leader.Start())
	},
	"leader stopped": func(_ *testing.T, c *contenders, pause time.Duration) {
		stopped(pause, c.leader(nil).Process().PID())
	},
}

func signalAll(sig syscall.Signal, pids ...int) {
	for _, pid := range pids {
		_ = syscall.Kill(pid, sig)
	}
}

// stopped stops processes for a while. The last goes on a little before the others.
func stopped(pause time.Duration, pids ...int) {
	signalAll(syscall.SIGSTOP, pids...)
	elapse(pause)
	for _, pid := range slices.Backward(pids) {
		signalAll(syscall.SIGCONT, pid)
		elapse(20 * time.Millisecond)
	}
}

// Two contenders, and at random moments something happens to the one that holds the
// lease, or to the leader. By the clock that all processes of the machine share, the
// commands of two grants never live at once, unless a command was stopped together
// with all that could have ended it. Then its writes are refused.
func TestExec_Contenders(t *testing.T) {
	t.Parallel()
	c := startContenders(t)
	defer c.judge(t) // also what was noted until something else went wrong
	// Every other round ends a grant for sure, so that a few rounds have some.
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
		of := kinds[round%2]
		kind, pause := of[random.IntN(len(of))], contenderTTL/4+randomDelay(random, 2*contenderTTL)
		t.Logf("round %d: %s, %v", round, kind, pause)
		disturbances[kind](t, c, pause)
	}
	c.contend(t)
	c.holder(t) // whatever happened, it goes on
	for _, p := range c.pair {
		c.end(t, p, p.cmd.Process.Pid, syscall.SIGTERM, 143)
		c.judgeCode(t, p)
		p.allGone(t, soon())
	}
	t.Logf("exec ended with these codes, so often: %v", c.codes)
}

// judge holds what the commands have noted against the promise.
func (c *contenders) judge(t *testing.T) {
	t.Helper()
	born, died := make(map[uint64]time.Duration), make(map[uint64]time.Duration)
	var tokens []uint64
	for _, alive := range readNotes[tick](t, filepath.Join(c.dir, "work", "[0-9]*")) {
		if at, known := born[alive.Token]; !known {
			tokens = append(tokens, alive.Token)
			born[alive.Token] = alive.At
		} else {
			born[alive.Token] = min(at, alive.At)
		}
		died[alive.Token] = max(died[alive.Token], alive.At)
	}
	slices.Sort(tokens)
	if len(tokens) < *contentions/3 {
		t.Errorf("only %d grants: too few to tell anything", len(tokens))
	}
	overlaps, smallest := 0, time.Duration(1<<62)
	for i, token := range tokens[1:] {
		before := tokens[i]
		gap := born[token] - died[before]
		switch {
		case gap >= 0:
			smallest = min(smallest, gap)
		case c.stopped[before]:
			overlaps++
		default:
			t.Errorf("the command of token %d still lived %v after that of token %d had begun", before, -gap, token)
		}
	}
	accepted, refused := c.judgeWrites(t)
	t.Logf("%d grants, smallest gap %v, %d overlaps after a stop of all; %d writes accepted, %d not", len(tokens), smallest, overlaps, accepted, refused)
}

// judgeWrites: no write is accepted that began when one with a higher token had been.
func (c *contenders) judgeWrites(t *testing.T) (accepted, refused int) {
	t.Helper()
	writes := readNotes[write](t, filepath.Join(c.dir, "work", "writes.*"))
	slices.SortFunc(writes, func(a, b write) int { return int(a.Until - b.Until) })
	highest := make([]uint64, len(writes)) // of those accepted until then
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

// readNotes reads lines of JSON. The last one may be torn: its writer was killed.
func readNotes[T any](t *testing.T, pattern string) (all []T) {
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
