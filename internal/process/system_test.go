//go:build linux || darwin || windows

package process

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	ossignal "os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/bbolt"
)

const childVariable = "PROCESS_TEST_CHILD"

// The child process is this test binary. It echoes its input, so it exits when the test does.
func init() {
	switch os.Getenv(childVariable) {
	case "":
		return
	case "graceful":
		stop := make(chan os.Signal, 1)
		ossignal.Notify(stop, syscall.SIGTERM)
		OnTerminate(func() { stop <- syscall.SIGTERM })
		go func() {
			<-stop
			fmt.Println("stopping")
			os.Exit(0)
		}()
	case "busy": // the runtime preempts the loop for every collection
		go func() {
			for i := 0; ; i++ {
			}
		}()
		go func() {
			for {
				runtime.GC()
			}
		}()
	}
	_, _ = io.Copy(os.Stdout, os.Stdin)
	os.Exit(0)
}

type child struct {
	*exec.Cmd
	pid   int
	input io.Writer
	lines chan string
}

// startChild starts a detached process and waits until it runs.
func startChild(t *testing.T, mode string, args ...string) child {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	c := child{Cmd: exec.Command(self, args...), lines: make(chan string, 1)}
	c.Env = append(os.Environ(), childVariable+"="+mode)
	c.input, err = c.StdinPipe()
	must(t, err)
	output, err := c.StdoutPipe()
	must(t, err)
	Detach(c.Cmd)
	must(t, c.Start())
	c.pid = c.Process.Pid
	t.Cleanup(func() {
		_ = c.Process.Kill() // it may have exited
		_ = c.Wait()
	})
	go func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			c.lines <- lines.Text()
		}
	}()
	fmt.Fprintln(c.input, "ready")
	c.expect(t, "ready")
	return c
}

func (c child) expect(t *testing.T, want string) {
	t.Helper()
	select {
	case got := <-c.lines:
		if got != want {
			t.Fatalf("the child printed %q, want %q", got, want)
		}
	case <-time.After(time.Minute):
		t.Fatalf("the child did not print %q", want)
	}
}

// await waits until Find reports that the child is "running", "paused" or "gone".
func (c child) await(t *testing.T, want string) {
	t.Helper()
	for ticks, timeout := time.Tick(time.Millisecond), time.After(time.Minute); c.state() != want; {
		select {
		case <-ticks:
		case <-timeout:
			t.Fatalf("the child is %s, want %s", c.state(), want)
		}
	}
}

func (c child) state() string {
	switch info, ok := Find(c.pid); {
	case !ok:
		return "gone"
	case info.Paused:
		return "paused"
	}
	return "running"
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestFind_ReturnsTheExactArguments(t *testing.T) {
	c := startChild(t, "plain", "--data", `C:\Übung 3\`, "", `say "hi"`, "日本語 🙂", "%PATH%")
	info, ok := Find(c.pid)
	if !ok || info.PID != c.pid || !slices.Equal(info.Args, c.Args) || info.Paused || info.OtherUser != "" {
		t.Errorf("got %+v, %v, want a running process with the arguments %q", info, ok, c.Args)
	}
	all, err := All()
	if err != nil || !slices.ContainsFunc(all, func(i Info) bool { return i.PID == c.pid }) {
		t.Errorf("process %d is not among the %d processes (%v)", c.pid, len(all), err)
	}
}

func TestPause_IsUndoneByOneResume(t *testing.T) {
	c := startChild(t, "plain")
	must(t, Resume(c.pid))
	must(t, Pause(c.pid))
	must(t, Pause(c.pid))
	c.await(t, "paused")
	fmt.Fprintln(c.input, "hello")
	select {
	case <-c.lines:
		t.Fatal("the paused child responded")
	case <-time.After(100 * time.Millisecond):
	}
	must(t, Resume(c.pid))
	c.expect(t, "hello")
	c.await(t, "running")
}

func TestPause_IsNotConfusedWithPreemption(t *testing.T) {
	c := startChild(t, "busy")
	for range 20 {
		must(t, Pause(c.pid))
		c.await(t, "paused")
		must(t, Resume(c.pid))
		must(t, Resume(c.pid))
		fmt.Fprintln(c.input, "hello")
		c.expect(t, "hello")
		if state := c.state(); state != "running" {
			t.Fatalf("the child is %s, but it has just responded", state)
		}
	}
}

func TestKill_EndsAPausedProcess(t *testing.T) {
	c := startChild(t, "graceful")
	must(t, Pause(c.pid))
	c.await(t, "paused")
	must(t, Kill(c.pid))
	c.await(t, "gone") // although its parent has not waited for it
	if c.Wait() == nil {
		t.Error("the child exited successfully")
	}
}

func TestTerminate_LetsAProcessShutDown(t *testing.T) {
	c := startChild(t, "graceful")
	must(t, Terminate(c.pid))
	c.expect(t, "stopping")
	c.await(t, "gone")
	must(t, c.Wait())
}

func TestTerminate_KillsAProcessWithoutAHandler(t *testing.T) {
	c := startChild(t, "plain")
	must(t, Terminate(c.pid))
	c.await(t, "gone")
}

func TestTryLock_ConflictsWithBoltAndWithItself(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	tryLock := func(want bool) *os.File {
		t.Helper()
		f, err := os.Open(path)
		must(t, err)
		t.Cleanup(func() { f.Close() })
		if got, err := TryLock(f); got != want || err != nil {
			t.Fatalf("got %v, %v, want %v", got, err, want)
		}
		return f
	}
	db, err := bbolt.Open(path, 0o600, nil)
	must(t, err)
	tryLock(false)
	must(t, db.Close())
	locked := tryLock(true)
	tryLock(false)
	if db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: time.Millisecond}); err == nil {
		db.Close()
		t.Error("bbolt opened the locked file")
	}
	must(t, locked.Close())
	tryLock(true)
}
