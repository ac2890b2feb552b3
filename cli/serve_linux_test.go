package cli

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/client/localcluster"
)

// A service manager stops a node with SIGTERM and expects exit code 0. After SIGINT the node
// reports the signal instead, so that Ctrl-C also stops a script that started the node.
func TestServe_ExitCodeAfterASignal(t *testing.T) {
	t.Parallel()
	for sig, want := range map[syscall.Signal]int{
		syscall.SIGTERM: exitDone, syscall.SIGINT: exitSignal + int(syscall.SIGINT),
	} {
		p := launch(t, "", serveArguments(t)...)
		p.logs(t, "serving", 1)
		p.signal(t, sig)
		if code := p.code(t); code != want {
			t.Errorf("after %v the node exited with %d, want %d", sig, code, want)
		}
	}
}

// Clients open more idle connections than the nodes' limit of open files allows. The followers must
// still be able to elect a new leader.
func TestServe_IdleConnectionsDoNotPreventAnElection(t *testing.T) {
	t.Parallel()
	const files = 100
	x := newTrio(t)
	for _, n := range x.Nodes {
		n.Program, n.Args = "sh", withFileLimit(files, n.Program, n.Args...)
	}
	leader := x.start()
	for range files + 20 {
		for _, n := range x.Nodes {
			fmt.Fprintf(openConnection(t, n.Address), "GET /livez HTTP/1.1\r\nHost: %s\r\n\r\n", n.Address)
		}
	}
	leader.Kill()
	x.leader(leader)
}

// More clients connect than the limit of open files allows, and send nothing. The node must still be able to
// create the next segments of its log.
func TestServe_SilentConnectionsDoNotStopTheLog(t *testing.T) {
	t.Parallel()
	const files = 100
	members, data := reserveMembers(t, 1), filepath.Join(t.TempDir(), "n1")
	p := launchCommand(t, asLeasehold(""), "sh", withFileLimit(files, os.Args[0], localcluster.ServeArgs(members[0], data, members)...)...)
	writer := &http.Client{Transport: new(http.Transport), Timeout: testTimeout}
	defer writer.CloseIdleConnections()
	write := func() bool {
		body := strings.NewReader(`{"value":"` + strings.Repeat("x", 4000) + `"}`)
		request, _ := http.NewRequest(http.MethodPut, "http://"+members[0].Address+"/v1/registers/r", body)
		response, err := writer.Do(request)
		if err != nil {
			t.Fatalf("write a register: %v\n%s", err, p.stderr.String())
		}
		defer response.Body.Close()
		_, _ = io.Copy(io.Discard, response.Body)
		return response.StatusCode == http.StatusOK
	}
	p.logs(t, "serving", 1)
	p.logs(t, "entering leader state", 1)
	write() // opens the writer's connection
	for range files + 20 {
		openConnection(t, members[0].Address)
	}
	for deadline := time.Now().Add(testTimeout); time.Now().Before(deadline); {
		// A write that follows the rotation shows that the new segment works.
		if segments, _ := os.ReadDir(filepath.Join(data, "log")); write() && len(segments) > 1 {
			p.logs(t, "closed a connection because there are too many", 1)
			return
		}
	}
	t.Errorf("the log has no second segment:\n%s", p.stderr.String())
}

// Each limit makes another step of reading the directory fail, until the limit is high enough.
func TestInspect_TooFewDescriptors_ReportsNoDamage(t *testing.T) {
	t.Parallel()
	for _, u := range []usedDir{newUsedDir(t, 1), newUsedDirWithSnapshots(t)} {
		refusals := 0
		for files := 5; files <= 12; files++ {
			p := launchCommand(t, asLeasehold(""), "sh", withFileLimit(files, os.Args[0], "inspect", "--data", u.path)...)
			if p.code(t) == exitError && strings.Contains(p.stderr.String(), "too many open files") {
				refusals++
			}
			if text := p.stderr.String(); strings.Contains(text, "is damaged") || strings.Contains(text, "corrupt") {
				t.Errorf("with %d files, inspect reported %q, want no damage", files, text)
			}
		}
		if refusals == 0 {
			t.Error("inspect never lacked a descriptor")
		}
	}
}

// withFileLimit returns the arguments with which sh runs a program that may open that many files.
func withFileLimit(files int, program string, args ...string) []string {
	return append([]string{"-c", fmt.Sprintf(`ulimit -n %d; exec "$0" "$@"`, files), program}, args...)
}

// openConnection returns a connection that stays open until the test ends.
func openConnection(t *testing.T, address string) net.Conn {
	t.Helper()
	conn, err := net.DialTimeout("tcp", address, testTimeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func serveArguments(t *testing.T, more ...string) []string {
	members := reserveMembers(t, 1)
	return append(localcluster.ServeArgs(members[0], filepath.Join(t.TempDir(), "n1"), members), more...)
}

// logs waits until the text has appeared on the stderr of the process the given number of times.
func (p *process) logs(t *testing.T, text string, times int) {
	t.Helper()
	for late := time.After(testTimeout); strings.Count(p.stderr.String(), text) < times; {
		select {
		case <-late:
			t.Fatalf("timed out waiting for %q", text)
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// unitSetting returns the words of a setting of the packaged service.
func unitSetting(t *testing.T, name string) (words []string) {
	t.Helper()
	unit, err := os.ReadFile("../deploy/leasehold.service")
	if err != nil {
		t.Fatal(err)
	}
	for _, match := range regexp.MustCompile(`(?m)^`+name+`=(.*)$`).FindAllStringSubmatch(string(unit), -1) {
		words = append(words, strings.Fields(match[1])...)
	}
	return words
}

// The Go runtime ends the process in the same way after ABRT, a panic and a lack of memory.
func TestService_RestartsAfterACrashButNotAfterWrongFlags(t *testing.T) {
	t.Parallel()
	final := unitSetting(t, "RestartPreventExitStatus")
	launchAsService := func(args ...string) *process {
		limit := "ulimit -c " + strings.Join(unitSetting(t, "LimitCORE"), "") + `; exec "$0" "$@"`
		return launchCommand(t, asLeasehold("", unitSetting(t, "Environment")...), "sh", append([]string{"-c", limit, os.Args[0]}, args...)...)
	}
	p := launchAsService(serveArguments(t)...)
	p.logs(t, "serving", 1)
	if limits, _ := os.ReadFile("/proc/" + strconv.Itoa(p.cmd.Process.Pid) + "/limits"); !regexp.MustCompile(`core file size +0 +0 `).Match(limits) {
		t.Errorf("the node may write a core dump:\n%s", limits)
	}
	p.signal(t, syscall.SIGABRT)
	if code := p.code(t); code == exitDone || slices.Contains(final, strconv.Itoa(code)) {
		t.Errorf("a crash ends with %d, after which the service stays down", code)
	}
	if code := launchAsService("serve", "--no-such-flag").code(t); code != exitUsage || !slices.Contains(final, "2") {
		t.Errorf("wrong flags end with %d, and the service stays down after %v", code, final)
	}
}

func TestService_ExplainsMissingFlags(t *testing.T) {
	for socket, want := range map[string]bool{"/run/systemd/notify": true, "": false} {
		var out bytes.Buffer
		env := map[string]string{socketVariable: socket}
		code := Run(t.Context(), []string{"leasehold", "serve", "--data", "d"}, &out, &out, func(name string) string { return env[name] })
		if code != exitUsage || strings.Contains(out.String(), "byte-order mark") != want {
			t.Errorf("with socket %q: got exit code %d, want a usage error that mentions a byte-order mark only under systemd: %s", socket, code, &out)
		}
	}
}

// A broken file is reported once by the periodic check, and again only for a HUP.
func TestServe_HangUpReloads(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"", `trap "" HUP; `} { // the second is what nohup does
		dir := t.TempDir()
		keys := filepath.Join(dir, "keys")
		addKey(t, keys, "ops", "admin")
		flags, _ := issueCertificate(t, dir)
		args := append([]string{"-c", prefix + `exec "$0" "$@"`, os.Args[0]}, serveArguments(t, append(flags, "--keys", keys)...)...)
		p := launchCommand(t, asLeasehold(""), "sh", args...)
		p.logs(t, "serving", 1)
		for _, name := range []string{keys, filepath.Join(dir, "ca.pem")} {
			if err := os.Remove(name); err != nil {
				t.Fatal(err)
			}
		}
		p.logs(t, "cannot reload the", 2)
		p.signal(t, syscall.SIGHUP)
		p.logs(t, "cannot reload the", 4)
		p.signal(t, syscall.SIGTERM)
		if code := p.code(t); code != exitDone || !strings.Contains(p.stderr.String(), "signal: terminated") {
			t.Errorf("exit code %d; want the node to run until TERM", code)
		}
	}
}

func TestServe_StopsWhenItsTerminalCloses(t *testing.T) {
	t.Parallel()
	x := startInTerminal(t, asLeasehold(""), os.Args[0], serveArguments(t)...)
	x.until("serving")
	if err := x.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	x.until("received HUP")
	x.await("the node leads", func() bool { return strings.Contains(x.shown.String(), "leader: term") })
	if strings.Contains(x.shown.String(), "stopping") {
		t.Fatal("HUP stopped the node although its terminal is open")
	}
	x.keys.Close()
	if status := x.status(); !status.Exited() || status.ExitStatus() != exitDone {
		t.Errorf("the node ended with status %#x, want an orderly stop", status)
	}
}

// The first of three nodes reports READY to systemd immediately, and then reports which members it
// is waiting for. If it waited for a leader first, systemd's start timeout would kill it.
func TestServe_NotifiesSystemdBeforeThereIsALeader(t *testing.T) {
	t.Parallel()
	// An abstract socket needs no file. The path of a socket is limited to 107 bytes, which a path in
	// TMPDIR can exceed.
	dir, socket := t.TempDir(), "@leasehold-"+rand.Text()
	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	receive := func() string {
		_ = systemd.SetReadDeadline(time.Now().Add(testTimeout))
		b := make([]byte, 4096)
		n, err := systemd.Read(b)
		if err != nil {
			t.Fatal(err)
		}
		return string(b[:n])
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan int, 1)
	address, second, third := unusedAddress(t), unusedAddress(t), unusedAddress(t)
	go func() {
		ended <- Run(ctx, []string{
			"leasehold", "serve", "--id", "n1", "--address", address, "--data", filepath.Join(dir, "data"),
			"--cluster", "n1=" + address + ",n2=" + second + ",n3=" + third,
		}, io.Discard, io.Discard, func(name string) string { return map[string]string{socketVariable: socket}[name] })
	}()
	if first := receive(); !strings.HasPrefix(first, "READY=1\nSTATUS=") {
		t.Errorf("the first notification is %q, want READY=1 and a status", first)
	}
	for status := ""; !strings.Contains(status, "waiting for n2 ("+second+"), n3 ("+third+")"); {
		status = receive()
		if !strings.HasPrefix(status, "STATUS=") {
			t.Fatalf("the notification is %q, want a status", status)
		}
	}
	cancel()
	for state := ""; state != "STOPPING=1"; {
		state = receive()
	}
	if code := <-ended; code != exitDone {
		t.Errorf("exit code %d, want %d", code, exitDone)
	}
}
