package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// The client in Python keeps its lease although one server is silent, and through a
// change of leader. It waits in the queue for another's, and notices that it was revoked.
func TestOtherLanguages_Python(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	nodes, servers := startAny(t)
	c := inPython(t, `
servers = sys.argv[1:]
a = Lease(servers, "jobs/py", ttl=6)  # two elections may come, on a busy machine
print("token", a.token)
try:
    Lease(servers, "jobs/py", ttl=3)
except Lost as e:
    print("refused")
sys.stdin.readline()
time.sleep(9)
print("held", a.held())
a.release()
b = Lease(servers[1:], "jobs/py", ttl=3, wait=30)
print("waited", b.token, b.held())
while b.held():
    time.sleep(0.05)
print("lost")
`, append([]string{silent(t)}, strings.Split(servers, ",")...)...)
	c.says(t, "token ")
	c.says(t, "refused")
	stopLeader(t, nodes)
	fmt.Fprintln(c.in)
	c.says(t, "held True")
	token, held, _ := strings.Cut(c.says(t, "waited "), " ")
	if held != "True" {
		t.Fatalf("a lease that was waited for is held: %s", held)
	}
	revoke(t, servers, "jobs/py", token)
	c.says(t, "lost")
	c.ends(t, 0)
}

// The script in bash keeps its lease although one server is silent, and through a
// change of leader. It gives it back at the end, and kills its command when the lease is lost.
func TestOtherLanguages_Bash(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it outlasts a TTL")
	}
	nodes, servers := startAny(t)
	script := func(args ...string) *talk { return inBash(t, silent(t)+","+servers, args...) }

	c := script("jobs/sh", "10", "bash", "-c", "echo token $LEASEHOLD_TOKEN; sleep 14; echo still here; exit 3")
	c.says(t, "token ")
	script("jobs/sh", "10", "echo", "never").ends(t, exitNotAcquired)
	stopLeader(t, nodes)
	c.says(t, "still here")
	c.ends(t, 3)

	c = script("jobs/sh", "10", "bash", "-c", "echo token $LEASEHOLD_TOKEN; sleep 60 & sleep 60; echo never")
	revoke(t, servers, "jobs/sh", c.says(t, "token "))
	c.ends(t, exitLost)
}

// A signal to the script ends the job with all that it has started, and gives the lease
// back. The job used to live on, beside that of the next holder.
func TestOtherLanguages_BashSignals(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	s := start(t, t.TempDir(), dead(t))
	for _, tt := range []struct {
		name, job string
		signal    syscall.Signal
	}{
		{"jobs/term", "sleep 99 & echo ready; wait", syscall.SIGTERM},
		{"jobs/int", "sleep 99 & echo ready; wait", syscall.SIGINT},
		{"jobs/hup", "sleep 99 & echo ready; wait", syscall.SIGHUP},
		{"jobs/quit", "sleep 99 & echo ready; wait", syscall.SIGQUIT},
		{"jobs/deaf", "trap '' TERM; echo ready; sleep 99", syscall.SIGTERM},
	} {
		c := inBash(t, s.address, tt.name, "10", "sh", "-c", tt.job)
		c.says(t, "ready")
		if err := c.Process.Signal(tt.signal); err != nil {
			t.Fatal(err)
		}
		c.ends(t, exitSignal+int(tt.signal))
		if !c.ProcessState.Sys().(syscall.WaitStatus).Signaled() && tt.signal != syscall.SIGQUIT { // bash cannot end by that one
			t.Errorf("%v: it exits as if nothing had happened, so a script that calls it goes on", tt.signal)
		}
		isFree(t, s, tt.name)
	}
}

// A signal that comes while the lease is being granted ends the script before its job begins,
// and the lease is given back.
func TestOtherLanguages_BashSignalDuringAcquire(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir(), dead(t))
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})
	script := make(chan *os.Process, 1)
	proxy := handle(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/acquire" {
			node.ServeHTTP(w, r)
			return
		}
		granted := httptest.NewRecorder()
		node.ServeHTTP(granted, r)
		p := <-script
		script <- p
		if err := p.Signal(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		w.Write(granted.Body.Bytes())
	})
	c := inBash(t, proxy, "jobs/a", "60", "echo", "never")
	script <- c.Process
	c.ends(t, exitSignal+int(syscall.SIGTERM))
	s.wasReleased(t, "jobs/a")
}

// A client in Python that waits for its turn at a server that is paused notices that, and
// waits at another.
func TestOtherLanguages_PythonWaitsAtPausedServer(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	s := start(t, t.TempDir(), dead(t))
	c := inPython(t, `print("held", Lease(sys.argv[1:], "jobs/a", wait=120).held())`, s.address, silent(t))
	c.says(t, "held True")
	c.ends(t, 0)
}

// What the job has left in the background is ended too, and before the release: as it
// gets its TERM, the lease is held.
func TestOtherLanguages_BashLeftovers(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir(), dead(t))
	c := inBash(t, s.address, "jobs/left", "10", "sh", "-c", `
(exec 2>/dev/null; trap "curl -s --noproxy '*' $LEASEHOLD_SERVER/v1/leases/jobs/left; echo; exit" TERM
echo ready; while :; do sleep 0.1; done) &
read go; exit 4`)
	c.says(t, "ready")
	fmt.Fprintln(c.in)
	c.says(t, `{"name":"jobs/left","state":"held"`)
	c.ends(t, 4)
	isFree(t, s, "jobs/left")
}

// A request that is wrong is told from a lease that is held, which in cron is no failure.
// TTLs are what people write. The message is whole.
func TestOtherLanguages_BashArguments(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir(), dead(t))
	for _, tt := range []struct {
		name, ttl string
		code      int
		says      string
	}{
		{"jobs/a", "9.5", exitDone, "done"},
		{"jobs/a", "08", exitDone, "done"},
		{"jobs/a", "soon", exitUsage, "lease.sh: usage: "},
		{"jobs/a", "100000", exitUsage, "lease.sh: ttl_ms must be a whole number of milliseconds from 100 to 86400000, not 100000000"},
		{"bad name", "5", exitUsage, `lease.sh: name contains ' '; a name is 1 to 255 bytes of A-Z a-z 0-9 . _ : @ = + - in segments joined by single slashes, none of them empty, "." or ".."`},
	} {
		c := inBash(t, s.address, tt.name, tt.ttl, "echo", "done")
		c.says(t, tt.says)
		c.ends(t, tt.code)
	}
}

// At a terminal the job can read what is typed, Ctrl-Z does not stop the renewals, and
// Ctrl-C ends the job.
func TestOtherLanguages_BashTerminal(t *testing.T) {
	t.Parallel()
	if err := exec.Command("script", "-qec", "true", "/dev/null").Run(); err != nil {
		t.Skipf("SKIPPED: lease.sh is not tested at a terminal, for script(1) of util-linux does not make one: %v", err)
	}
	s := start(t, t.TempDir(), dead(t))
	c := startTalk(t, []string{serversVariable + "=" + s.address}, "script", "-qec",
		`exec ../docs/clients/lease.sh jobs/tty 10 sh -c 'stty -echo; echo ready; read a; echo "got $a"; sleep 99'`, "/dev/null")
	c.says(t, "ready")
	fmt.Fprint(c.in, "\x1ahello\n")
	c.says(t, "got hello")
	fmt.Fprint(c.in, "\x03")
	c.ends(t, exitSignal+int(syscall.SIGINT))
	isFree(t, s, "jobs/tty")
}

// ok is what many a server says to anything.
func ok(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"ok":true}`) }

// An answer with 200 is no grant unless it has a token for this name and holder. A proxy
// in the environment is not asked. The error says what was answered.
func TestOtherLanguages_NoGrant(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	other, nobody := handle(t, ok), dead(t)
	bash := inBash(t, other, "jobs/a", "5", "echo", "never")
	python := inPython(t, `
try:
    Lease(sys.argv[1:], "jobs/a")
except TimeoutError as e:
    print('{"ok":true}' in str(e), "refused" in str(e))`, other, nobody)
	bash.says(t, `lease.sh: no server returned a valid response; last response: 200 {"ok":true}`)
	bash.ends(t, exitUnavailable)
	python.says(t, "True True")
	python.ends(t, 0)

	s := start(t, t.TempDir(), dead(t))
	t.Setenv("http_proxy", other)
	c := inBash(t, s.address, "jobs/a", "5", "sh", "-c", "echo token $LEASEHOLD_TOKEN")
	if token := c.says(t, "token "); token == "" {
		t.Error("the job has no token")
	}
	c.ends(t, 0)
	c = inPython(t, `print(Lease(sys.argv[1:], "jobs/b").held())`, s.address)
	c.says(t, "True")
	c.ends(t, 0)
}

// before returns the address of a proxy to a node, which leaves all renewals but the first
// to the test.
func before(t *testing.T, s *server, renewal func(w http.ResponseWriter, r *http.Request, node http.Handler)) string {
	t.Helper()
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})
	var renewals atomic.Int32
	return handle(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/renew" && renewals.Add(1) > 1 {
			renewal(w, r, node)
			return
		}
		node.ServeHTTP(w, r)
	})
}

// A renewal counts only if the answer has the token.
func TestOtherLanguages_NoRenewal(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir(), dead(t))
	notRenewed := func(w http.ResponseWriter, r *http.Request, _ http.Handler) { ok(w, r) }
	bash := inBash(t, before(t, s, notRenewed), "jobs/a", "2", "sleep", "99")
	unread := startTalk(t, []string{serversVariable + "=" + before(t, s, notRenewed)}, "bash", "-c",
		`../docs/clients/lease.sh jobs/c 2 sleep 99 2> >(exit); echo "ended with $?"`)
	python := inPython(t, `
lease = Lease(sys.argv[1:], "jobs/b", ttl=2)
while lease.held():
    time.sleep(0.05)
print("lost")`, before(t, s, notRenewed))
	bash.says(t, "lease.sh: the lease is lost")
	bash.ends(t, exitLost)
	unread.says(t, fmt.Sprint("ended with ", exitLost)) // also if nobody reads that it is lost
	python.says(t, "lost")
	python.ends(t, 0)
}

// A lease that was released stays so, although a renewal that was under way is answered
// after that.
func TestOtherLanguages_PythonLateRenewal(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir(), dead(t))
	underWay, released := make(chan struct{}), make(chan struct{})
	first, last := sync.OnceFunc(func() { close(underWay) }), sync.OnceFunc(func() { close(released) })
	t.Cleanup(last)
	c := inPython(t, `
lease = Lease(sys.argv[1:], "jobs/a", ttl=6)
sys.stdin.readline()
lease.release()
print("released", lease.held())
for thread in threading.enumerate():
    if thread is not threading.main_thread():
        thread.join()
print("later", lease.held())`, before(t, s, func(w http.ResponseWriter, r *http.Request, node http.Handler) {
		renewed := httptest.NewRecorder()
		node.ServeHTTP(renewed, r)
		first()
		<-released
		w.Write(renewed.Body.Bytes())
	}))
	select {
	case <-underWay:
	case <-time.After(testTimeout):
		t.Fatal("it does not renew")
	}
	fmt.Fprintln(c.in)
	c.says(t, "released False")
	last()
	c.says(t, "later False")
	c.ends(t, 0)
}

// The script ends its job before it reports the loss, because that report can block.
func TestOtherLanguages_BashEndsJobWhileStderrIsBlocked(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir(), dead(t))
	cutOff := before(t, s, func(w http.ResponseWriter, r *http.Request, _ http.Handler) { ok(w, r) })
	// The job fills stderr, which is read only after the end of the job has closed the other pipe.
	c := startTalk(t, []string{serversVariable + "=" + cutOff}, "bash", "-c", `
dir=$1 && mkfifo "$dir/out" "$dir/err"
../docs/clients/lease.sh jobs/a 2 sh -c 'exec 3>"$0"; echo started >&3; exec yes >&2' "$dir/out" 2>"$dir/err" &
exec 4<"$dir/err" 5<"$dir/out"
read -r line <&5 && echo "$line"
read -r _ <&5
echo "job ended"
grep -o "lease.sh: .*" <&4
wait $!`, "bash", t.TempDir())
	c.says(t, "started")
	c.says(t, "job ended")
	c.says(t, "lease.sh: the lease is lost")
	c.ends(t, exitLost)
}

// The holder is also the request ID, so two scripts with the same holder would share a grant.
// Containers can agree in host name, process ID and $RANDOM.
func TestOtherLanguages_BashHolderIsUnique(t *testing.T) {
	t.Parallel()
	s := start(t, t.TempDir(), dead(t))
	// Subshells share $$.
	c := startTalk(t, []string{serversVariable + "=" + s.address}, "bash", "-c", `
for _ in 1 2; do (RANDOM=1; . ../docs/clients/lease.sh jobs/a 10 echo ran); done`)
	c.says(t, "ran")
	c.says(t, "ran") // a repeated request ID would be refused, since its grant has ended
	c.ends(t, 0)
}
