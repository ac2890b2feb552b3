package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"leasehold/httpapi/wire"
	"leasehold/supervise/proctree"
)

// terminal is a pseudo-terminal in which a program runs as the session leader. The test plays the
// user.
type terminal struct {
	t     *testing.T
	keys  *os.File // the master side: a write types keys, and a read returns the screen output
	shown output
	cmd   *exec.Cmd
	ended chan struct{}
	seen  int // number of bytes of shown that until has consumed
}

// These keys generate signals, except for Control-D, which ends the input.
const (
	controlC         = "\x03"
	controlD         = "\x04"
	controlZ         = "\x1a"
	controlBackslash = "\x1c"
)

// startInTerminal starts a program in a new pseudo-terminal.
func startInTerminal(t *testing.T, env []string, name string, args ...string) *terminal {
	t.Helper()
	keys, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("NOT TESTED: no terminal can be made here: %v", err)
	}
	t.Cleanup(func() { keys.Close() })
	conn, err := keys.SyscallConn() // after a call of Fd, Close would not interrupt a read
	if err != nil {
		t.Fatal(err)
	}
	var number int
	if err := conn.Control(func(fd uintptr) {
		if err = unix.IoctlSetPointerInt(int(fd), unix.TIOCSPTLCK, 0); err == nil {
			number, err = unix.IoctlGetInt(int(fd), unix.TIOCGPTN)
		}
	}); err != nil {
		t.Fatal(err)
	}
	screen, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer screen.Close()
	x := &terminal{t: t, keys: keys, cmd: exec.Command(name, args...), ended: make(chan struct{})}
	x.cmd.Env, x.cmd.Stdin, x.cmd.Stdout, x.cmd.Stderr = env, screen, screen, screen
	x.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := x.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		buffer := make([]byte, 4096)
		for {
			n, err := keys.Read(buffer)
			_, _ = x.shown.Write(buffer[:n])
			if err != nil {
				return
			}
		}
	}()
	go func() {
		defer close(x.ended)
		_ = x.cmd.Wait()
	}()
	t.Cleanup(func() {
		_ = x.cmd.Process.Kill()
		<-x.ended
		if t.Failed() {
			t.Logf("%q showed:\n%s", args, x.shown.String())
		}
	})
	return x
}

func (x *terminal) types(keys string) {
	x.t.Helper()
	if _, err := x.keys.WriteString(keys); err != nil {
		x.t.Fatal(err)
	}
}

// interrupts types a key once the program is blocked waiting for its command. The command may print
// output earlier, when the shell or Python is not yet ready to handle a signal.
func (x *terminal) interrupts(key string) {
	x.t.Helper()
	x.await("the program waits", func() bool { return stateOf(x.cmd.Process.Pid) == "S" })
	x.types(key)
}

func (x *terminal) await(what string, done func() bool) {
	x.t.Helper()
	for late := time.After(testTimeout); !done(); {
		select {
		case <-late:
			x.t.Fatalf("timed out waiting until %s", what)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// until waits for new output that matches the pattern.
func (x *terminal) until(pattern string) {
	x.t.Helper()
	is := regexp.MustCompile(pattern)
	x.await(fmt.Sprintf("%q is shown", pattern), func() bool {
		at := is.FindStringIndex(x.shown.String()[x.seen:])
		if at != nil {
			x.seen += at[1]
		}
		return at != nil
	})
}

// jobStops waits until every process of the shell's job is stopped. The shell waits for only one of
// these processes, so another could still read the next input.
func (x *terminal) jobStops() {
	x.t.Helper()
	shell := x.cmd.Process.Pid
	running := func(pid int) bool {
		session, _ := unix.Getsid(pid)
		group, _ := unix.Getpgid(pid)
		return session == shell && group != shell && stateOf(pid) != "T"
	}
	x.await("the job is stopped", func() bool { return !slices.ContainsFunc(proctree.Descendants(shell), running) })
}

// status waits until the program has exited, and returns its wait status.
func (x *terminal) status() syscall.WaitStatus {
	x.t.Helper()
	select {
	case <-x.ended:
		return x.cmd.ProcessState.Sys().(syscall.WaitStatus)
	case <-time.After(testTimeout):
		x.t.Fatalf("the program did not exit in time; the terminal shows:\n%s", x.shown.String())
		return 0
	}
}

// atTerminal returns an environment in which the command "lh" runs leasehold against the server.
// An interactive shell uses neither the user's history nor the user's key bindings.
func atTerminal(t *testing.T, s *server) []string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Symlink(os.Args[0], filepath.Join(dir, "lh")); err != nil {
		t.Fatal(err)
	}
	return asLeasehold(s.address, "PATH="+dir+":"+os.Getenv("PATH"), "PS1=prompt> ", "HISTFILE=", "INPUTRC=/dev/null")
}

// eachWay runs a test three times: with a plain command, under exec and under elect. The plain run
// shows the behavior that exec and elect must preserve. The test puts prefix before its command.
func eachWay(t *testing.T, test func(t *testing.T, env []string, prefix string)) {
	s := startSingleNode(t)
	env := atTerminal(t, s)
	for name, prefix := range map[string]string{"plain": "", "exec": "lh exec exec -- ", "elect": "lh elect elect -- "} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, env, prefix)
			if l := s.lease(t, name); l.State != "free" || l.Waiters != 0 {
				t.Errorf("the lease is %+v, want it free and without waiters", l)
			}
		})
	}
}

// Control-C ends the command and also the calling script, or runs the script's trap. Control-\ ends
// only the command, because bash ignores SIGQUIT.
func TestTerminal_ScriptIsInterrupted(t *testing.T) {
	t.Parallel()
	eachWay(t, func(t *testing.T, env []string, prefix string) {
		command := prefix + "sh -c 'echo up; exec sleep 100'; "
		x := startInTerminal(t, env, "bash", "-c", command+"echo next")
		x.until("up")
		x.interrupts(controlC)
		if status := x.status(); !status.Signaled() || status.Signal() != syscall.SIGINT || strings.Contains(x.shown.String(), "next") {
			t.Errorf("Control-C: the script ended with status %#x, want it ended by SIGINT", status)
		}

		x = startInTerminal(t, env, "bash", "-c", "trap 'echo trapped; exit 3' INT; "+command+"echo next")
		x.until("up")
		x.interrupts(controlC)
		x.until("trapped")
		if status := x.status(); status.ExitStatus() != 3 {
			t.Errorf("Control-C with a trap: the script ended with status %#x, want exit code 3", status)
		}

		x = startInTerminal(t, env, "bash", "-c", command+"echo next $?")
		x.until("up")
		x.interrupts(controlBackslash)
		x.until("next 131")
	})
}

// Control-C raises KeyboardInterrupt in a Python program that is waiting for the command.
func TestTerminal_PythonIsInterrupted(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("NOT TESTED: there is no Python here")
	}
	const program = `
import subprocess, sys
child = subprocess.Popen(sys.argv[1], shell=True) # run() would kill it after a quarter of a second
try:
    child.wait()
    print("next")
except KeyboardInterrupt:
    child.wait()
    print("interrupted")`
	eachWay(t, func(t *testing.T, env []string, prefix string) {
		x := startInTerminal(t, env, "python3", "-c", program, "exec "+prefix+"sh -c 'echo up; exec sleep 100'")
		x.until("up")
		x.interrupts(controlC)
		x.until("interrupted")
	})
}

// The command can read typed input from its standard input, or from /dev/tty if its standard input
// is redirected. Another program in the same pipeline, such as a pager, can also read from the
// terminal.
func TestTerminal_CommandReadsTypedInput(t *testing.T) {
	t.Parallel()
	eachWay(t, func(t *testing.T, env []string, prefix string) {
		x := startInTerminal(t, env, "bash", "-c", prefix+"sh -c 'sed s/^/read:/; exit 4'; echo next $?")
		x.types("hello\n" + controlD)
		x.until("read:hello")
		x.until("next 4")

		x = startInTerminal(t, env, "bash", "-c", prefix+`sh -c 'read a </dev/tty; echo "read:$a"; exit 4' </dev/null; echo "next $?"`)
		x.types("hello\n")
		x.until("read:hello")
		x.until("next 4")

		const pager = `sh -c 'read line; echo "$line"; read a </dev/tty; echo "key:$a"; cat'`
		x = startInTerminal(t, env, "bash", "-c", prefix+"sh -c 'echo one; sleep 0.3; echo two; exit 4' | "+pager+"; echo next ${PIPESTATUS[0]}")
		x.until("one") // if the command took over the terminal, it would have done so by now
		x.types("q\n")
		x.until(`key:q\s+two\s+next 4`)
	})
}

// Control-Z stops the job, and fg continues it.
func TestTerminal_JobControl(t *testing.T) {
	t.Parallel()
	eachWay(t, func(t *testing.T, env []string, prefix string) {
		x := startInTerminal(t, env, "bash", "--norc", "--noprofile", "-i")
		x.until("prompt> ")
		x.types(prefix + "sh -c 'echo \"u\"p; sed s/^/read:/; exit 4'\n")
		x.until("up")
		for range 2 {
			x.types("hello\n")
			x.until("read:hello")
			x.types(controlZ)
			x.until("Stopped")
			x.until("prompt> ")
			x.jobStops()
			x.types("fg\n")
			x.until("sed")
		}
		x.types("hello\n")
		x.until("read:hello")
		x.types(controlD + "echo next $?\n")
		x.until("next 4")
		x.types(prefix + "sh -c 'echo \"u\"p; exec sleep 100'\n")
		x.until("up")
		x.interrupts(controlC)
		x.until("prompt> ")
		x.types("exit 5\n")
		if status := x.status(); status.ExitStatus() != 5 {
			t.Errorf("the shell ended with status %#x, want exit code 5", status)
		}
	})
}

// Without an interactive shell that could resume the command, Control-Z has no effect.
func TestTerminal_ControlZIsIgnoredWithoutJobControl(t *testing.T) {
	t.Parallel()
	eachWay(t, func(t *testing.T, env []string, prefix string) {
		x := startInTerminal(t, env, "sh", "-c", "exec "+prefix+"sh -c 'echo up; sed -u s/^/read:/; exit 4'")
		x.until("up")
		x.types(controlZ)
		x.types("hello\n")
		x.until("read:hello")
		x.types(controlD)
		if status := x.status(); status.ExitStatus() != 4 {
			t.Errorf("the command ended with status %#x, want exit code 4", status)
		}
	})
}

// Control-C and Control-\ end the leasehold commands that wait or watch, as they end any other
// program.
func TestTerminal_KeysEndLongRunningCommands(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	env := atTerminal(t, s)
	for command, shows := range map[string]string{ // output that shows that the command has started; "" if the command waits in the queue
		"sh -c 'echo up; exec sleep 100'": "up",
		"lh acquire --wait 1m LEASE":      "",
		"lh exec --wait 1m LEASE -- true": "",
		"lh elect LEASE -- true":          "",
		"lh elect --observe LEASE":        "w1",
		"lh watch --since 0":              "granted",
		"lh hold LEASE":                   "holds",
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			name := regexp.MustCompile(`\W+`).ReplaceAllString(command, "-")
			taken := shows != "holds"
			if taken {
				s.acquire(t, name)
			}
			waiters := func(n int) {
				t.Helper()
				s.until(t, fmt.Sprint("waiters are ", n), func() bool { return s.lease(t, name).Waiters == n })
			}
			end := func(then, key string) *terminal {
				x := startInTerminal(t, env, "bash", "-c", strings.Replace(command, "LEASE", name, 1)+then)
				if shows == "" {
					waiters(1)
				}
				x.until(shows)
				x.interrupts(key)
				return x
			}
			x := end("; echo next", controlC)
			if status := x.status(); !status.Signaled() || status.Signal() != syscall.SIGINT {
				t.Errorf("Control-C: the script ended with status %#x, want it ended by SIGINT", status)
			}
			waiters(0) // the server notices that the client has disconnected
			end("; echo next $?", controlBackslash).until("next 131")
			waiters(0)
			if !taken {
				s.wasReleased(t, name)
			}
		})
	}
}

// Closing the terminal ends the command and releases its lease.
func TestTerminal_ClosingItEndsTheCommand(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	env := atTerminal(t, s)
	x := startInTerminal(t, env, "bash", "--norc", "--noprofile", "-i")
	x.until("prompt> ")
	x.types("lh exec a -- sh -c 'echo \"u\"p; exec sleep 100'\n")
	x.until("up")
	x.keys.Close()
	x.status()
	s.until(t, "the lease is released", func() bool { return s.lease(t, "a").State == "free" })
	s.wasReleased(t, "a")
}

// The command changes the terminal settings, as an editor does, and is killed when its lease is
// lost. The shell, or the next command that elect starts, must find the original settings.
func TestTerminal_SettingsAreRestoredAfterALostLease(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	const usual = `\nisig icanon iexten echo `
	for command, next := range map[string]string{"exec": "code 123", "elect": "leading"} {
		x := startInTerminal(t, atTerminal(t, s), "bash", "--norc", "--noprofile", "-i")
		x.until("prompt> ")
		x.types("lh " + command + " --ttl 5s " + command + " -- sh -c 'stty -a; stty -echo -icanon -isig; echo \"u\"p; exec sleep 100'; echo code $?; stty -a\n")
		x.until(usual)
		x.until("up")
		if _, err := s.api(t).Revoke(t.Context(), wire.RevokeRequest{Name: command, Token: s.lease(t, command).Token, Reason: "test"}); err != nil {
			t.Fatal(err)
		}
		x.until(next)
		x.until(usual)
	}
}
