//go:build linux || darwin

package scripts_test

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/internal/process"
)

// The other tests of exec are in package cli, and need Linux. These tests also run on macOS, where exec
// finds the processes of a job in another way.

// job is "leasehold exec" with a command whose last process prints "ready".
type job struct {
	exec, monitor, guard int
	name                 string
	output               io.Reader // ends when exec and all processes of the job have exited
}

func (c *cluster) startJob(t *testing.T, command ...string) job {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	cmd := exec.Command(program, append([]string{"exec", "--ttl", "10s", "--grace", "100ms", t.Name(), "--"}, command...)...)
	cmd.Env, cmd.Stdout = c.environment(), w
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = cmd.Start()
	w.Close()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
	if err := r.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	output := bufio.NewReader(r)
	if line, err := output.ReadString('\n'); line != "ready\n" {
		t.Fatalf("the job printed %q, %v, want ready", line, err)
	}
	j := job{exec: cmd.Process.Pid, name: t.Name(), output: output}
	j.monitor = childOf(t, j.exec)
	j.guard = childOf(t, j.monitor)
	return j
}

// childOf returns the only child of a descendant of this process.
func childOf(t *testing.T, parent int) int {
	t.Helper()
	all := new(process.Family).Scan()
	i := slices.IndexFunc(all, func(p process.Member) bool { return p.Parent == parent })
	if i < 0 {
		t.Fatalf("process %d has no child", parent)
	}
	return all[i].PID
}

func TestExec_EndsProcessesOutsideTheCommandsGroup(t *testing.T) {
	if _, err := exec.LookPath("perl"); err != nil {
		t.Skip("the jobs need perl")
	}
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	// The worker outlasts the deadline of the output, but does not remain forever if the test fails.
	const worker = `$| = 1; print "ready\n"; sleep 70`
	commands := map[string][]string{
		"leader":  {"perl", "-e", "setpgrp; fork && wait && exit; " + worker}, // as timeout does
		"group":   {"sh", "-c", `perl -e "$0"; :`, "setpgrp; " + worker},
		"session": {"sh", "-c", `perl -MPOSIX -e "$0"; :`, "setsid; " + worker},
	}
	kill := func(t *testing.T, pid int, sig syscall.Signal) {
		if err := syscall.Kill(pid, sig); err != nil {
			t.Fatal(err)
		}
	}
	events := map[string]func(*testing.T, job){
		"kill-exec":    func(t *testing.T, j job) { kill(t, j.exec, syscall.SIGKILL) },
		"kill-monitor": func(t *testing.T, j job) { kill(t, j.monitor, syscall.SIGKILL) },
		"kill-guard":   func(t *testing.T, j job) { kill(t, j.guard, syscall.SIGKILL) },
		"term-exec":    func(t *testing.T, j job) { kill(t, j.exec, syscall.SIGTERM) },
		"revoke": func(t *testing.T, j job) {
			_, rest, _ := strings.Cut(c.run(t, program, "get", "--json", j.name).text, `"token":`)
			token, _, _ := strings.Cut(rest, ",")
			c.run(t, program, "revoke", "--token", token, "--reason", "test", j.name).expect(t, 0)
		},
	}
	for name, command := range commands {
		for event, happen := range events {
			t.Run(name+"-"+event, func(t *testing.T) {
				if event == "revoke" {
					t.Parallel() // exec notices it only at the next renewal
				}
				j := c.startJob(t, command...)
				happen(t, j)
				if _, err := io.ReadAll(j.output); err != nil {
					t.Errorf("a process of the job is still running: %v", err)
				}
			})
		}
	}
}

func TestExec_SignalToItsGroupReachesTheCommand(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	// Right after the start, exec forwards every signal, which would hide a failure. The command
	// therefore waits before it prints "ready".
	j := c.startJob(t, "sh", "-c", "sleep 0.5; echo ready; exec sleep 70")
	if err := syscall.Kill(-j.exec, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(j.output); err != nil {
		t.Errorf("the command is still running: %v", err)
	}
}

// A shell watches only the process group of exec. If Control-Z stopped the command in another
// group, the shell would not notice, and the job would hang.
func TestExec_ControlZDoesNotStopTheCommandAlone(t *testing.T) {
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	j := c.startJob(t, "sh", "-c", "trap 'sleep 0.1; echo done; exit' USR1; echo ready; while :; do sleep 0.1; done")
	command := childOf(t, j.guard)
	group, err := syscall.Getpgid(command)
	if err != nil {
		t.Fatal(err)
	}
	// The group of exec is orphaned here, so the system ignores the signal if the command is in that group.
	if err := syscall.Kill(-group, syscall.SIGTSTP); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(command, syscall.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	if rest, err := io.ReadAll(j.output); string(rest) != "done\n" || err != nil {
		t.Errorf("the command printed %q, %v, want done", rest, err)
	}
}
