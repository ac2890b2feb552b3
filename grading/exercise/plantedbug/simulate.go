package plantedbug

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"leasehold/faults"
	"leasehold/grading/exercise"
	"leasehold/internal/process"
	"leasehold/torture/check"
	"leasehold/torture/history"
)

// scenario is a simulation. Its exported fields are copied from the Config of torture/sim, which must
// not be linked into the leasehold binary.
type scenario struct {
	Seed     uint64
	Nodes    int
	Duration time.Duration
	Schedule faults.Schedule // nil selects the schedule of the seed

	name string
	// exactTimes is set if no fault distorts a clock or slows a leader down. The timestamps in the
	// log then show exactly how long each timer ran.
	exactTimes bool
}

// recording is what TestRecord in torture/sim saves.
type recording struct {
	History  *history.History `json:"-"`
	Params   check.Params
	Failures []string                // of the simulation's own checks, such as Raft's invariants
	Effects  map[uint64][]effect     // of each log entry, when the student's table replays the log
	Hashes   map[uint64]history.Hash // of the state after each entry of that replay
}

// reportsDir holds the files of the last run of each stage. Git ignores it.
const reportsDir = "bin/exercise-4"

// check runs the scenario with the student's code, and explains the first thing that went wrong.
func (s scenario) check(ctx context.Context, job *exercise.Job) error {
	config, err := json.Marshal(s)
	if err != nil {
		return err
	}
	dir := filepath.Join(job.Scratch, s.name)
	if err := writeFiles(dir, map[string][]byte{"config.json": config}); err != nil {
		return err
	}
	output, _, err := runTests(ctx, dir, job.Command[0], "-test.run=^TestRecord$", "-record", dir)
	if err != nil {
		return err
	}
	files := map[string][]byte{"output.txt": bytes.TrimSuffix(output, []byte("PASS\n"))}
	var failure *exercise.Failure
	if rec, err := readRecording(dir); err != nil {
		failure = explainCrash(output)
	} else {
		r := newRun(rec, job.Verbose)
		r.hashChanged = hashChanged(job)
		if failure = r.diagnose(s.exactTimes); failure != nil {
			failure.Proven = true // the simulation has its own clocks, disks and network
		}
		files["log.txt"], files["report.txt"] = r.logText(), r.reportText()
	}
	return finish(job, s.name, files, failure)
}

func readRecording(dir string) (rec recording, err error) {
	text, err := os.ReadFile(filepath.Join(dir, "outcome.json"))
	if err != nil {
		return rec, err
	}
	if err := json.Unmarshal(text, &rec); err != nil {
		return rec, err
	}
	file, err := os.Open(filepath.Join(dir, "history.jsonl"))
	if err != nil {
		return rec, err
	}
	defer file.Close()
	rec.History, err = history.Read(file)
	return rec, err
}

func hashChanged(job *exercise.Job) bool {
	used, _ := changes(job)
	return slices.Contains(used, "lease/hash.go")
}

// finish saves the files of a stage, and completes its failure if there is one.
func finish(job *exercise.Job, stage string, files map[string][]byte, failure *exercise.Failure) error {
	dir := filepath.Join(reportsDir, stage)
	if job.IsDefault {
		if err := os.RemoveAll(filepath.Join(job.Root, dir)); err != nil {
			return err
		}
		if err := writeFiles(filepath.Join(job.Root, dir), files); err != nil {
			return err
		}
	}
	if failure == nil {
		return nil
	}
	// An ignored file also differs if the repository has changed, so the message does not say who changed it.
	if used, ignored := changes(job); len(used) == 0 && len(ignored) > 0 {
		failure.Explanation += fmt.Sprintf(" You have not changed the code of lease or cluster/expiry, where the fix must be. "+
			"The check ignores other files, such as %s, because it brings its own tests and its own checker.", ignored[0])
	}
	if job.IsDefault && files["log.txt"] != nil {
		failure.Explanation += fmt.Sprintf(" The directory %s has the whole log of this run (log.txt), "+
			"the full report (report.txt) and the output of your print statements (output.txt).", dir)
	} else if job.IsDefault {
		failure.Explanation += fmt.Sprintf(" The whole output is in %s.", filepath.Join(dir, "output.txt"))
	}
	return failure
}

// A test binary hangs if it has used hangsAfter of CPU time, or if it has used almost none for that
// long. A hang that polls does neither, so a run also ends after runLimit, and its stacks then show
// whether the machine was too slow. A stage has at most two long runs, and compiles them first.
const (
	hangsAfter = 90 * time.Second
	runLimit   = 20 * time.Minute
	stageLimit = 3 * runLimit
)

// hangs watches the CPU time of a process, and reports whether the process hangs before done is closed.
func hangs(done <-chan struct{}, cpuTime func() time.Duration) bool {
	const interval, leastProgress = time.Second, 100 * time.Millisecond
	var used, idle time.Duration
	for begun := time.Now(); used < hangsAfter && idle < hangsAfter && time.Since(begun) < runLimit; {
		select {
		case <-done:
			return false
		case <-time.After(interval):
			idle += interval
		}
		if now := cpuTime(); now >= used+leastProgress {
			used, idle = now, 0
		}
	}
	return true
}

// cpuTimeOf returns the CPU time that a running process has used, or 0 if that is unknown.
func cpuTimeOf(pid int) time.Duration {
	if stat, ok := process.StatOf(pid); ok {
		return stat.CPUTime
	}
	// macOS has no /proc, and its ps prints minutes and seconds, such as "1:02.50".
	text, _ := exec.Command("ps", "-o", "time=", "-p", strconv.Itoa(pid)).Output()
	used, _ := time.ParseDuration(strings.Replace(strings.TrimSpace(string(text)), ":", "m", 1) + "s")
	return used
}

// runTests runs a test binary in a directory. A seeded run cannot interrupt its own endless loop, so
// a binary that hangs gets a SIGQUIT, which makes it print its stacks and exit.
func runTests(ctx context.Context, dir, binary string, args ...string) (output []byte, passed bool, err error) {
	// The shell merges the two outputs, because a student may print to either.
	cmd := exec.Command("sh", append([]string{"-c", `ulimit -c 0; exec "$@" 2>&1`, "sh", binary}, args...)...)
	var out lastBytes
	cmd.Dir, cmd.Stdout = dir, &out
	// With one thread, the tests need half the CPU time. GOTRACEBACK=crash prints the stack of a running
	// goroutine even if another thread receives the signal; ulimit prevents the core dump that follows.
	cmd.Env = append(process.Environment(), "GOMAXPROCS=1", "GOGC=400", "GOTRACEBACK=crash", "RAPID_NOFAILFILE=true", "RAPID_SEED=1")
	p, err := process.Start(cmd)
	if err != nil {
		return nil, false, err
	}
	go func() {
		if hangs(p.Done(), func() time.Duration { return cpuTimeOf(p.PID()) }) {
			_ = cmd.Process.Signal(syscall.SIGQUIT) // it may just have exited
		}
	}()
	p.Wait(ctx)
	if ctx.Err() != nil {
		return out, false, ctx.Err()
	}
	return out, p.State().Success(), starved(out, p.State().UserTime()+p.State().SystemTime())
}

// starved returns [exercise.Inconclusive] if the watchdog has ended a binary that was still working,
// but had received too little CPU time to finish. An endless loop uses more, and in a deadlock no
// goroutine is working.
func starved(output []byte, cpu time.Duration) error {
	_, stacks, quit := bytes.Cut(output, []byte("SIGQUIT: quit"))
	if !quit || cpu >= hangsAfter || !workingState.Match(stacks) {
		return nil
	}
	return exercise.Inconclusive(fmt.Sprintf("the run did not finish, but this machine gave it only %v of CPU time", cpu.Round(time.Second)))
}

// lastBytes is a writer that keeps at least the last 16 MiB of its input.
type lastBytes []byte

func (b *lastBytes) Write(text []byte) (int, error) {
	const keep = 16 << 20
	if *b = append(*b, text...); len(*b) > 2*keep {
		*b = append([]byte("[earlier output was dropped]\n"), (*b)[len(*b)-keep:]...)
	}
	return len(text), nil
}

var (
	crashLine = regexp.MustCompile(`(?m)^(panic|fatal error): .*|SIGQUIT: quit`)
	// busyStack matches the stack of a goroutine that is running, helping the garbage collector, or
	// waiting for a mutex.
	busyStack = regexp.MustCompile(`(?m)^goroutine .*\[(running|runnable|preempted|GC |sync\.Mutex).*\n(.+\n)+`)
	// workingState matches a goroutine that waits for nothing but the machine.
	workingState = regexp.MustCompile(`(?m)^goroutine .*\[(running|runnable|preempted|GC assist)`)
	ownFrame     = regexp.MustCompile(`(?m)^\tleasehold/((lease|cluster/expiry)/\w+\.go:\d+)`)
)

// explainCrash explains a test binary that ended before it had a result.
func explainCrash(output []byte) *exercise.Failure {
	crash := string(crashLine.Find(output))
	if crash == "" {
		lines := strings.Split(strings.TrimSpace(string(output[max(len(output)-2000, 0):])), "\n")
		return &exercise.Failure{
			Output:      lines[max(len(lines)-10, 0):],
			Explanation: "The simulation ended before it had recorded its run. Your code must not exit the process.",
		}
	}
	f := &exercise.Failure{Story: []string{address.ReplaceAllString(crash, "…")}, Explanation: "Your code crashed. On a real node, a panic ends the process."}
	if strings.HasPrefix(crash, "SIGQUIT") || strings.Contains(crash, "all goroutines are asleep") {
		f.Story[0] = "the run hangs"
		f.Explanation = "The run did not finish, although it normally takes a few seconds."
		f.Hint = "Look for an endless loop, or for a mutex that is locked twice or never unlocked."
	}
	for _, stack := range busyStack.FindAll(output, -1) {
		for _, frame := range ownFrame.FindAllSubmatch(stack, 5) {
			f.Story = append(f.Story, "    at "+string(frame[1]))
		}
		if len(f.Story) > 1 {
			break
		}
	}
	return f
}
