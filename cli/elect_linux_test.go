package cli

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"leasehold/httpapi/wire"

	"leasehold/client"
)

// Elect runs the command again, with a higher token, after the lease was revoked and after the
// command has exited with 0. Any other exit code ends the campaign. An observer sees the leader
// with its value, and sees when there is no leader.
func TestElect_CampaignsAgain(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	observer := launch(t, s.address, "elect", "--observe", "jobs/a")
	if line := observer.line(t); !strings.HasSuffix(line, "nobody") {
		t.Errorf("before the first election the observer printed %q, want nobody", line)
	}
	dir := t.TempDir()
	// The first run of the command lasts until the lease is lost. The second run exits with 0, and
	// the third with 9.
	const script = `echo $LEASEHOLD_TOKEN; touch "$0/$LEASEHOLD_TOKEN"; case $(ls "$0" | wc -l) in 1) exec sleep 100;; 2) exit 0;; *) exit 9;; esac`
	p := launch(t, s.address, "elect", "--ttl", "5s", "--value", "here:1", "--holder", "h1", "jobs/a", "--", "sh", "-c", script, dir)
	first, _ := strconv.ParseUint(p.line(t), 10, 64)
	if line, want := observer.line(t), "h1  token "+strconv.FormatUint(first, 10)+"  here:1"; !strings.HasSuffix(line, want) {
		t.Errorf("the observer printed %q, want %q", line, want)
	}
	if _, err := s.api(t).Revoke(t.Context(), wire.RevokeRequest{Name: "jobs/a", Token: first, Reason: "test"}); err != nil {
		t.Fatal(err)
	}
	if line := observer.line(t); !strings.HasSuffix(line, "nobody") {
		t.Errorf("after the revoke the observer printed %q, want nobody", line)
	}
	second, _ := strconv.ParseUint(p.line(t), 10, 64)
	third, _ := strconv.ParseUint(p.line(t), 10, 64)
	if first == 0 || second <= first || third <= second {
		t.Errorf("the command ran with the tokens %d, %d, %d, want increasing tokens", first, second, third)
	}
	if code := p.code(t); code != 9 {
		t.Errorf("exit code %d, want 9", code)
	}
	p.allGone(t, soon())
	s.wasReleased(t, "jobs/a")
	observer.signal(t, syscall.SIGTERM)
	if code := observer.code(t); code != 143 || observer.stderr.String() != "" {
		t.Errorf("after SIGTERM the observer exited with %d and printed %q, want 143 and no message", code, observer.stderr.String())
	}
}

// On a signal, the leader stops its command and exits with the command's exit code. A candidate
// that is still waiting leaves the queue.
func TestElect_SignalEndsTheCampaign(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	leader := launch(t, s.address, "elect", "a", "--", "sh", "-c", "trap 'exit 5' TERM; echo up; while :; do sleep 0.02; done")
	leader.line(t)
	other := launch(t, s.address, "elect", "a", "--", "echo", "up")
	s.until(t, "the second candidate waits", func() bool { return s.lease(t, "a").Waiters == 1 })
	other.signal(t, syscall.SIGINT)
	if code := other.code(t); code != 130 {
		t.Errorf("after SIGINT the waiting candidate exited with %d, want 130", code)
	}
	leader.signal(t, syscall.SIGTERM)
	if code := leader.code(t); code != 5 {
		t.Errorf("after SIGTERM the leader exited with %d, want its command's code 5", code)
	}
	leader.allGone(t, soon())
	s.wasReleased(t, "a")
}

// Elect exits instead of campaigning again if its wait expires, its arguments are invalid, or its
// command does not exist.
func TestElect_ExitCodesOfFailures(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	s.acquire(t, "taken")
	for args, code := range map[string]int{
		"--wait 50ms taken -- true": 75, "--ttl 1ms a -- true": 2, "a -- nosuch": 127, "--observe a -- true": 2, "--observe": 2,
		"--observe --slots 2 a": 2,
	} {
		p := launch(t, s.address, append([]string{"elect"}, strings.Fields(args)...)...)
		if got := p.code(t); got != code {
			t.Errorf("elect %s: exit code %d, want %d", args, got, code)
		}
	}
}

// asUnkillable names an environment variable that makes the test binary switch to the user root and
// block forever. The binary must belong to root and have the setuid bit.
const asUnkillable = "LEASEHOLD_TEST_UNKILLABLE"

func beUnkillable() {
	if err := syscall.Setresuid(0, 0, 0); err != nil {
		os.Exit(4)
	}
	fmt.Println(os.Getpid())
	select {}
}

// The command leaves behind a process that elect cannot kill. Elect must not start the command
// again while that process runs. It exits with the command's exit code and does not release the
// lease.
func TestElect_UnkillableProcessEndsTheCampaign(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	if os.Getuid() != 0 {
		t.Skip("NOT TESTED: only root can make a process that others cannot kill")
	}
	s := startSingleNode(t)
	dir := t.TempDir()
	program, err := os.ReadFile(os.Args[0])
	if err != nil {
		t.Fatal(err)
	}
	for name, mode := range map[string]os.FileMode{"lh": 0o755, "unkillable": 0o755 | os.ModeSetuid} {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.WriteFile(file, program, 0o755), os.Chmod(file, mode)); err != nil {
			t.Fatal(err)
		}
	}
	const script = `cd "$0" && exec setpriv --reuid 65534 --clear-groups ./lh elect a -- sh -c '` + asUnkillable + `=1 ./unkillable & sleep 0.5; exit 3'`
	p := launchCommand(t, asLeasehold(s.address), "sh", "-c", script, dir)
	leftover, err := strconv.Atoi(p.line(t))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Kill(leftover, syscall.SIGKILL) }()
	if code := p.code(t); code != 3 || !strings.Contains(p.stderr.String(), "could not be killed") {
		t.Errorf("got exit code %d and stderr %q, want 3 and a report of the surviving process", code, p.stderr.String())
	}
	if strings.Count(p.stderr.String(), "leading") != 1 || s.lease(t, "a").State != "held" {
		t.Errorf("the lease is %+v and stderr is %q, want a held lease and only one term as leader", s.lease(t, "a"), p.stderr.String())
	}
}

func TestElect_ObserveFailsWhenItsKeyIsRefused(t *testing.T) {
	t.Parallel()
	keys := filepath.Join(t.TempDir(), "keys")
	addKey(t, keys, "reader", "read")
	s := startAsync(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t), "--keys", keys)
	s.until(t, "it serves", func() bool { return strings.Contains(s.stderr.String(), "serving") })
	r := run(t, s.address, "elect", "--observe", "x")
	r.expect(t, exitUnavailable, "", "unauthenticated")
	if strings.Contains(r.stderr, "; retrying") {
		t.Errorf("elect announced a retry after its key was refused: %s", r.stderr)
	}
}

// The garbage collector is off, because it would close forgotten files.
func TestElect_ClosesThePipesOfEachTerm(t *testing.T) {
	t.Parallel()
	const terms = 5
	p := launchCommand(t, asLeasehold(startSingleNode(t).address, "GOGC=off"), os.Args[0], "elect", "x", "--", "sh", "-c",
		`echo >>"$0"; if [ $(wc -l <"$0") = $1 ]; then echo up; sleep 100; fi`, filepath.Join(t.TempDir(), "terms"), fmt.Sprint(terms))
	p.line(t)
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.cmd.Process.Pid))
	pipes := 0
	for _, file := range files {
		if target, _ := os.Readlink(file); strings.HasPrefix(target, "pipe:") {
			pipes++
		}
	}
	// Five pipes are expected: stdout, stderr and three to the helper processes. The test may have
	// inherited a few more, but a leak would add at least one pipe per term.
	if pipes < 5 || pipes >= 5+terms-1 {
		t.Errorf("%d pipes are open in term %d, want about 5", pipes, terms)
	}
}

func TestElect_StandbySurvivesAReload(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	s.acquire(t, "x")
	p := launchCommand(t, asLeasehold(s.address), "setsid", "--fork", "--wait", os.Args[0], "elect", "x", "--", "sh", "-c", "echo leads; exit 3")
	s.until(t, "elect waits", func() bool {
		l, err := s.api(t).Lease(t.Context(), "x", client.Linearizable)
		return err == nil && l.Waiters > 0
	})
	standby := onlyChild(t, p.cmd.Process.Pid)
	defer func() {
		if t.Failed() {
			_ = syscall.Kill(standby, syscall.SIGKILL)
		}
	}()
	if err := syscall.Kill(standby, syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	s.revoke(t, "x")
	if line, code := p.line(t), p.code(t); line != "leads" || code != 3 {
		t.Errorf("after HUP the standby printed %q and exited with %d, want leads and 3", line, code)
	}
}
