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

// terminal is one at which a person sits: a program runs there, as the leader of a session.
type terminal struct {
	t     *testing.T
	keys  *os.File // what is written is typed, what is read is shown
	shown output
	cmd   *exec.Cmd
	ended chan struct{}
	seen  int // how much of what is shown was waited for
}

// Keys that a terminal makes signals of, and the one that ends the input.
const (
	controlC         = "\x03"
	controlD         = "\x04"
	controlZ         = "\x1a"
	controlBackslash = "\x1c"
)

// sit starts a program at a new terminal.
func sit(t *testing.T, env []string, name string, args ...string) *terminal {
	t.Helper()
	keys, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("NOT TESTED: no terminal can be made here: %v", err)
	}
	t.Cleanup(func() { keys.Close() })
	conn, err := keys.SyscallConn() // Fd would make reads go on after Close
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

// interrupts types a key once the program waits for its command. The command may show something
// before that, when neither a shell nor Python is ready for a signal.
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

// until waits until something new is shown that matches a pattern.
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

// jobStops waits until every process of the shell's job is stopped. The shell waits for
// one of them only, and another may still take what is typed.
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

// status waits for the end of the program.
func (x *terminal) status() syscall.WaitStatus {
	x.t.Helper()
	select {
	case <-x.ended:
		return x.cmd.ProcessState.Sys().(syscall.WaitStatus)
	case <-time.After(testTimeout):
		x.t.Fatalf("it goes on, and has shown:\n%s", x.shown.String())
		return 0
	}
}

// atTerminal is the environment for scripts that call "lh", which is leasehold.
func atTerminal(t *testing.T, s *server) []string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Symlink(os.Args[0], filepath.Join(dir, "lh")); err != nil {
		t.Fatal(err)
	}
	return asLeasehold(s.address, "PATH="+dir+":"+os.Getenv("PATH"), "PS1=prompt> ")
}

// eachWay runs a test with a plain command, whose behaviour is the one that is wanted, and
// with the same command under a lease.
func eachWay(t *testing.T, test func(t *testing.T, env []string, with string)) {
	s := alone(t)
	env := atTerminal(t, s)
	for name, with := range map[string]string{"plain": "", "exec": "lh exec exec -- ", "elect": "lh elect elect -- "} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, env, with)
			if l := s.lease(t, name); l.State != "free" || l.Waiters != 0 {
				t.Errorf("the lease is %+v", l)
			}
		})
	}
}

// A Control-C ends the script too, or runs its trap. A Control-\ ends the command alone:
// that is bash's way.
func TestTerminal_ScriptIsInterrupted(t *testing.T) {
	t.Parallel()
	eachWay(t, func(t *testing.T, env []string, with string) {
		command := with + "sh -c 'echo up; exec sleep 100'; "
		x := sit(t, env, "bash", "-c", command+"echo next")
		x.until("up")
		x.interrupts(controlC)
		if status := x.status(); !status.Signaled() || status.Signal() != syscall.SIGINT || strings.Contains(x.shown.String(), "next") {
			t.Errorf("Control-C: the script ended with %x", status)
		}

		x = sit(t, env, "bash", "-c", "trap 'echo trapped; exit 3' INT; "+command+"echo next")
		x.until("up")
		x.interrupts(controlC)
		x.until("trapped")
		if status := x.status(); status.ExitStatus() != 3 {
			t.Errorf("Control-C with a trap: the script ended with %x", status)
		}

		x = sit(t, env, "bash", "-c", command+"echo next $?")
		x.until("up")
		x.interrupts(controlBackslash)
		x.until("next 131")
	})
}

// A program in Python that waits for the command gets its KeyboardInterrupt.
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
	eachWay(t, func(t *testing.T, env []string, with string) {
		x := sit(t, env, "python3", "-c", program, "exec "+with+"sh -c 'echo up; exec sleep 100'")
		x.until("up")
		x.interrupts(controlC)
		x.until("interrupted")
	})
}

// The command reads what is typed, from its standard input or, if that is something else,
// from the terminal; also while another program of the pipe does the same.
func TestTerminal_Typing(t *testing.T) {
	t.Parallel()
	eachWay(t, func(t *testing.T, env []string, with string) {
		x := sit(t, env, "bash", "-c", with+"sh -c 'sed s/^/read:/; exit 4'; echo next $?")
		x.types("hello\n" + controlD)
		x.until("read:hello")
		x.until("next 4")

		x = sit(t, env, "bash", "-c", with+`sh -c 'read a </dev/tty; echo "read:$a"; exit 4' </dev/null; echo "next $?"`)
		x.types("hello\n")
		x.until("read:hello")
		x.until("next 4")

		const pager = `sh -c 'read line; echo "$line"; read a </dev/tty; echo "key:$a"; cat'`
		x = sit(t, env, "bash", "-c", with+"sh -c 'echo one; sleep 0.3; echo two; exit 4' | "+pager+"; echo next ${PIPESTATUS[0]}")
		x.until("one") // not before: a command that takes the terminal for itself has it by now
		x.types("q\n")
		x.until(`key:q\s+two\s+next 4`)
	})
}

// Control-Z stops the job, and fg continues it.
func TestTerminal_JobControl(t *testing.T) {
	t.Parallel()
	eachWay(t, func(t *testing.T, env []string, with string) {
		x := sit(t, env, "bash", "--norc", "--noprofile", "-i")
		x.until("prompt> ")
		x.types(with + "sh -c 'echo \"u\"p; sed s/^/read:/; exit 4'\n")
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
		x.types(with + "sh -c 'echo \"u\"p; exec sleep 100'\n")
		x.until("up")
		x.interrupts(controlC)
		x.until("prompt> ")
		x.types("exit 5\n")
		if status := x.status(); status.ExitStatus() != 5 {
			t.Errorf("the shell ended with %x", status)
		}
	})
}

// Where no shell could continue it, a Control-Z does nothing.
func TestTerminal_NoJobControl(t *testing.T) {
	t.Parallel()
	eachWay(t, func(t *testing.T, env []string, with string) {
		x := sit(t, env, "sh", "-c", "exec "+with+"sh -c 'echo up; sed -u s/^/read:/; exit 4'")
		x.until("up")
		x.types(controlZ)
		x.types("hello\n")
		x.until("read:hello")
		x.types(controlD)
		if status := x.status(); status.ExitStatus() != 4 {
			t.Errorf("it ended with %x", status)
		}
	})
}

// Commands that wait, or show what happens, are ended by a key like any other program.
func TestTerminal_OtherCommands(t *testing.T) {
	t.Parallel()
	s := alone(t)
	env := atTerminal(t, s)
	for command, shows := range map[string]string{ // when it has begun; "": then it stands in the queue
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
				x := sit(t, env, "bash", "-c", strings.Replace(command, "LEASE", name, 1)+then)
				if shows == "" {
					waiters(1)
				}
				x.until(shows)
				x.interrupts(key)
				return x
			}
			x := end("; echo next", controlC)
			if status := x.status(); !status.Signaled() || status.Signal() != syscall.SIGINT {
				t.Errorf("Control-C: the script ended with %x", status)
			}
			waiters(0) // the server notices that the client has hung up
			end("; echo next $?", controlBackslash).until("next 131")
			waiters(0)
			if !taken {
				s.wasReleased(t, name)
			}
		})
	}
}

// When the terminal goes away, so does the command, and its lease.
func TestTerminal_HangsUp(t *testing.T) {
	t.Parallel()
	s := alone(t)
	env := atTerminal(t, s)
	x := sit(t, env, "bash", "--norc", "--noprofile", "-i")
	x.until("prompt> ")
	x.types("lh exec a -- sh -c 'echo \"u\"p; exec sleep 100'\n")
	x.until("up")
	x.keys.Close()
	x.status()
	s.until(t, "the lease is released", func() bool { return s.lease(t, "a").State == "free" })
	s.wasReleased(t, "a")
}

// A command that is ended because its lease is lost may have changed the terminal, as an editor
// does. Then the shell, or the next command of elect, finds it as it was.
func TestTerminal_AfterALostLease(t *testing.T) {
	t.Parallel()
	s := alone(t)
	const usual = `\nisig icanon iexten echo `
	for command, next := range map[string]string{"exec": "code 123", "elect": "leading"} {
		x := sit(t, atTerminal(t, s), "bash", "--norc", "--noprofile", "-i")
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
