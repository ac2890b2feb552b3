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

// The command runs again with a higher token after its lease was taken away, and
// after it has exited 0; with another code that is the end. Who observes sees each
// leader, its value, and the vacancies.
func TestElect_CampaignsAgain(t *testing.T) {
	t.Parallel()
	s := alone(t)
	watcher := launch(t, s.address, "elect", "--observe", "jobs/a")
	if line := watcher.line(t); !strings.HasSuffix(line, "nobody") {
		t.Errorf("at first the watcher sees %q", line)
	}
	dir := t.TempDir()
	// The first term lasts until it is lost, the second one exits 0, the third 9.
	const script = `echo $LEASEHOLD_TOKEN; touch $0/$LEASEHOLD_TOKEN; case $(ls $0 | wc -l) in 1) exec sleep 100;; 2) exit 0;; *) exit 9;; esac`
	p := launch(t, s.address, "elect", "--ttl", "5s", "--value", "here:1", "--holder", "h1", "jobs/a", "--", "sh", "-c", script, dir)
	first, _ := strconv.ParseUint(p.line(t), 10, 64)
	if line, want := watcher.line(t), "h1  token "+strconv.FormatUint(first, 10)+"  here:1"; !strings.HasSuffix(line, want) {
		t.Errorf("the watcher sees %q, want %q", line, want)
	}
	if _, err := s.api(t).Revoke(t.Context(), wire.RevokeRequest{Name: "jobs/a", Token: first, Reason: "test"}); err != nil {
		t.Fatal(err)
	}
	if line := watcher.line(t); !strings.HasSuffix(line, "nobody") {
		t.Errorf("then the watcher sees %q", line)
	}
	second, _ := strconv.ParseUint(p.line(t), 10, 64)
	third, _ := strconv.ParseUint(p.line(t), 10, 64)
	if first == 0 || second <= first || third <= second {
		t.Errorf("tokens %d, %d, %d", first, second, third)
	}
	if code := p.code(t); code != 9 {
		t.Errorf("exit code %d", code)
	}
	p.allGone(t, soon())
	s.wasReleased(t, "jobs/a")
	watcher.signal(t, syscall.SIGTERM)
	if code := watcher.code(t); code != 143 || watcher.stderr.String() != "" {
		t.Errorf("the watcher exits %d, and says %q", code, watcher.stderr.String())
	}
}

// A stop ends the command and then the campaign, with the code of the command; one
// that comes while another leads leaves the queue.
func TestElect_Stop(t *testing.T) {
	t.Parallel()
	s := alone(t)
	leader := launch(t, s.address, "elect", "a", "--", "sh", "-c", "trap 'exit 5' TERM; echo up; while :; do sleep 0.02; done")
	leader.line(t)
	other := launch(t, s.address, "elect", "a", "--", "echo", "up")
	s.until(t, "the other waits", func() bool { return s.lease(t, "a").Waiters == 1 })
	other.signal(t, syscall.SIGINT)
	if code := other.code(t); code != 130 {
		t.Errorf("the other exits %d", code)
	}
	leader.signal(t, syscall.SIGTERM)
	if code := leader.code(t); code != 5 {
		t.Errorf("the leader exits %d", code)
	}
	leader.allGone(t, soon())
	s.wasReleased(t, "a")
}

// What it can never have, or not in time, it does not campaign for.
func TestElect_Codes(t *testing.T) {
	t.Parallel()
	s := alone(t)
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

// asUnkillable in the environment makes the test binary, if it belongs to root and has the
// setuid bit, a process of root that waits.
const asUnkillable = "LEASEHOLD_TEST_UNKILLABLE"

func beUnkillable() {
	if err := syscall.Setresuid(0, 0, 0); err != nil {
		os.Exit(4)
	}
	fmt.Println(os.Getpid())
	select {}
}

// A command that leaves what cannot be killed is not run again beside it. Its exit code is
// kept, and so is the lease until its TTL is over.
func TestElect_Leftovers(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	if os.Getuid() != 0 {
		t.Skip("NOT TESTED: only root can make a process that others cannot kill")
	}
	s := alone(t)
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
		t.Errorf("exit code %d, stderr %q", code, p.stderr.String())
	}
	if strings.Count(p.stderr.String(), "leading") != 1 || s.lease(t, "a").State != "held" {
		t.Errorf("the lease is %+v, stderr %q", s.lease(t, "a"), p.stderr.String())
	}
}

func TestElect_ObserveFailsWhenItsKeyIsRefused(t *testing.T) {
	t.Parallel()
	keys := filepath.Join(t.TempDir(), "keys")
	addKey(t, keys, "reader", "read")
	s := begin(t, filepath.Join(t.TempDir(), "data"), dead(t), "--keys", keys)
	s.until(t, "it serves", func() bool { return strings.Contains(s.stderr.String(), "serving") })
	r := run(t, s.address, "elect", "--observe", "x")
	r.expect(t, exitUnavailable, "", "unauthenticated")
	if strings.Contains(r.stderr, "; retrying") {
		t.Errorf("it announces a retry: %s", r.stderr)
	}
}

// The garbage collector is off, because it would close forgotten files.
func TestElect_ClosesThePipesOfEachTerm(t *testing.T) {
	t.Parallel()
	const terms = 5
	p := launchCommand(t, asLeasehold(alone(t).address, "GOGC=off"), os.Args[0], "elect", "x", "--", "sh", "-c",
		`echo >>"$0"; if [ $(wc -l <"$0") = $1 ]; then echo up; sleep 100; fi`, filepath.Join(t.TempDir(), "terms"), fmt.Sprint(terms))
	p.line(t)
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", p.cmd.Process.Pid))
	pipes := 0
	for _, file := range files {
		if target, _ := os.Readlink(file); strings.HasPrefix(target, "pipe:") {
			pipes++
		}
	}
	// Stdout and stderr, three to the helpers, and whatever the test itself has inherited.
	if pipes < 5 || pipes >= 5+terms-1 {
		t.Errorf("%d pipes are open in term %d", pipes, terms)
	}
}

func TestElect_StandbySurvivesAReload(t *testing.T) {
	t.Parallel()
	s := alone(t)
	held := s.acquire(t, "x")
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
	revoke(t, s.address, "x", number(held.Token))
	if line, code := p.line(t), p.code(t); line != "leads" || code != 3 {
		t.Errorf("after HUP the standby printed %q and ended with %d", line, code)
	}
}
