package browser_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	cdppage "github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

var buildPlayground = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("make", "-C", "../..", "dist/playground").CombinedOutput()
})

var nodeLogLine = regexp.MustCompile(`^\S+ \[[A-Z]+\] +n\d`)

// openPlayground opens the playground with its terminal.
func openPlayground(t *testing.T, query string) *page {
	t.Helper()
	p := visitPlayground(t, query)
	p.click("Terminal")
	return p
}

// visitPlayground serves the playground under a path prefix, and waits until it has started.
func visitPlayground(t *testing.T, query string) *page {
	t.Helper()
	needChromium(t)
	if out, err := buildPlayground(); err != nil {
		t.Fatalf("build the playground: %v\n%s", err, out)
	}
	server := httptest.NewServer(http.StripPrefix("/course/raft/", http.FileServer(http.Dir("../../dist/playground"))))
	t.Cleanup(server.Close)
	p := open(t, server.URL+"/course/raft/"+query)
	p.expectMessages(func(m chromedp.ConsoleMessage) bool { return nodeLogLine.MatchString(m.Text) })
	p.waitForText("#bar", "A reload starts a new cluster")
	return p
}

// enter types a line into the terminal, waits until it has ended, and checks its output.
func (p *page) enter(line string, want ...string) {
	p.t.Helper()
	p.clickIn("#terminal", "Command")
	eval[bool](p, "document.execCommand('insertText', false, %s)", "clear\n"+line)
	p.press(kb.Enter)
	p.waitFor("document.querySelector('.prompt span').textContent === '$' && !document.querySelector('.prompt textarea').value.trim()")
	got := p.terminalOutput()
	for _, text := range want {
		if !strings.Contains(got, text) {
			p.t.Fatalf("%s\nprinted %s\nwant %s", line, got, text)
		}
	}
}

func (p *page) terminalOutput() string { return strings.Join(p.texts("#terminal pre"), " ") }

// curlLines returns the curl commands of a page of the manual.
func curlLines(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", file))
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile(`(?m)^curl (.*\\\n)*.*`).FindAllString(string(text), -1)
}

func TestPlayground_KeepsALeaseThroughCrashes(t *testing.T) {
	p := openPlayground(t, "")
	p.waitForStatus("Leader: n", "5 of 5 nodes up")
	p.enter(curlLines(t, "README.md")[0])
	grant := match(t, `"holder": "alice", "token": \d+,`, p.terminalOutput())[0] // the token depends on the number of elections
	p.enter(`curl -L 127.0.0.1:8002/v1/acquire -d '{"name":"a","holder":"<b>x</b>","ttl_ms":1000}'`, `"holder": "<b>x</b>",`)
	p.checkAccessibility("the playground with its terminal")

	p.clickOn(".node[data-node=n1]")
	p.waitForText(".menu", "Crash")
	p.waitForNoText(".menu", "SIGKILL")
	p.clickIn(".menu", "Crash")
	p.waitForStatus("4 of 5 nodes up")
	p.enter("curl 127.0.0.1:8001/v1/status", "n1 is down")
	p.enter("scripts/cluster.sh pause leader", "paused n") // This waits for the election.
	atPaused := "curl 127.0.0.1:800" + match(t, `paused n(\d)`, p.terminalOutput())[1] + "/v1/status"
	p.enter(atPaused+" --max-time 0.2", "timed out after 0.2 s")
	p.press(atPaused + "\r")
	p.clickIn("#terminal", "Stop")
	p.waitForText("#terminal pre", "was stopped")
	p.waitFor("document.activeElement.matches('#terminal textarea')")

	// Only the disks survive this.
	p.enter("scripts/cluster.sh kill n2 n3 n4 n5", "killed n5")
	p.waitForStatus("No node responds")
	p.clickOn(".node[data-node=n1]")
	p.clickIn(".menu", "Restart")
	p.waitForStatus("1 of 5 nodes up")
	p.enter("make cluster", "started n2", "started n5")
	p.waitForStatus("Leader: n", "5 of 5 nodes up")
	eventually(t, func() error { // A new leader serves reads only after it has committed its first entries.
		p.enter("curl -L 127.0.0.1:8001/v1/leases/jobs/daily")
		if got := p.terminalOutput(); !strings.Contains(got, grant) {
			return fmt.Errorf("the lookup printed %s, want %s", got, grant)
		}
		return nil
	})

	for _, size := range [][2]int64{{1366, 768}, {1024, 768}, {768, 1024}, {390, 800}} {
		p.resize(size[0], size[1])
		p.checkWidth(fmt.Sprint("the playground at ", size))
	}
}

func TestPlayground_RejectsTheWriteOfAPausedHolder(t *testing.T) {
	p := openPlayground(t, "")
	// The holder spends nearly all its time between a read and a write. If the pause falls outside that time,
	// the holder notices its loss without writing, and the attempt is repeated.
	eventually(t, func() error {
		p.enter("leasehold hold --holder alice --ttl 5s --wait 1m --count n --work 3s job &")
		p.waitForText("#terminal .output", "read")
		p.enter("kill -STOP $!; leasehold hold --holder bob --wait 1m --for 1ms job; echo exit $?", "exit 0")
		p.enter("kill -CONT $!")
		p.waitForNoText("#terminal .head", "Stop")
		p.waitForText("#terminal pre", "lost")
		if got := p.terminalOutput(); !strings.Contains(got, ": refused, ") {
			return fmt.Errorf("the holder printed %s, want a refused write", got)
		}
		return nil
	})
}

func TestPlayground_NamesTheCauseOfARefusal(t *testing.T) {
	p := openPlayground(t, "?manual")
	for line, want := range map[string]string{
		"leasehold exec job -- true":                      "starts other programs",
		"leasehold register put r -":                      "no standard input",
		"leasehold get --key-file k a":                    "no files",
		"leasehold get --server https://127.0.0.1:8001 a": "only the nodes in this tab",
		"leasehold acquire; echo exit $?":                 "exit 2",
		`A=$(echo | awk '$1 == "token" { print $2 }')`:    "no field “token”",
		`.\bin\leasehold.exe list`:                        "in the path with /",
		"make lab N=0":                                    "need a local cluster",
		"CURL 127.0.0.1:8001":                             "lower case",
		"kill -STOP 7":                                    "No running command",
	} {
		p.enter(line, want)
	}
}

func TestPlayground_NamesTheSignalThatEndsAWait(t *testing.T) {
	p := openPlayground(t, "?manual")
	p.enter("timeout n1", "n1 is now the leader")
	for signal, name := range map[string]string{"INT": "interrupt", "TERM": "terminated"} {
		p.enter("leasehold acquire --holder alice --ttl 1h " + name)
		// With its own request ID, the command does not withdraw the request, and reports an unknown outcome.
		p.enter(fmt.Sprintf("leasehold acquire --holder bob --wait 5m --request-id %s %[1]s &", name))
		p.waitFor("fetch(new URL(%s, location).href).then((r) => r.json()).then((lease) => window.queued = lease.waiters && lease.name), window.queued === %s",
			"nodes/n1/v1/leases/"+name, name)
		p.enter("kill -" + signal + " $!")
		p.waitForText("#terminal pre", "ended by signal: "+name+"; the request may or may not have taken effect")
	}
}

func TestPlayground_SavesAFileThatThePuzzleAccepts(t *testing.T) {
	p := openPlayground(t, "?manual")
	p.clickOn(".node[data-node=n1]")
	p.clickIn(".menu", "Time out now")
	p.waitForStatus("Leader: n1")
	p.enter("scripts/cluster.sh isolate leader", "n1 | n2 n3 n4 n5")
	p.enter(`curl -sS localhost:8001/v1/acquire -d "{\"name\":\"a\",`+"\n"+`\"holder\":\"o'brien\",\"ttl_ms\":86400000}"`, `"status": 504,`)
	p.enter("curl 127.0.0.1:8001/v1/trace?limit=1\nscripts/cluster.sh heal", "healed the network")

	eval[bool](p, "HTMLAnchorElement.prototype.click = function () { window.savedName = this.download; }, URL.createObjectURL = (blob) => { window.saved = blob; }, true")
	p.click("Save…")
	p.click("2-unknown.txt")
	p.waitForText("dialog", "Question: Which rule keeps a later leader from undoing this grant?")
	destination := match(t, `examples/[^\s,]+`, p.texts("dialog")[0])[0]
	p.submitDialog("Save", fields{"Your answer": "Leader Completeness.\rIt's in section 5.4 \\"})
	dir, name, text := t.TempDir(), eval[string](p, "savedName"), eval[string](p, "saved.text()")
	if _, err := os.Stat(filepath.Join("../..", destination, name)); err != nil {
		t.Errorf("the dialog names the directory %s, which has no file to replace: %v", destination, err)
	}
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	check := exec.CommandContext(t.Context(), program, "exercise", "--stage", "unknown", "5", dir)
	if out, err := check.CombinedOutput(); err != nil || !strings.Contains(text, "# Leader Completeness.\n") {
		t.Errorf("check the saved file: %v\n%s\nThe file should pass, and contain the answer:\n%s", err, out, text)
	}
}

func TestPlayground_KeepsSnapshotsAndPartitionsThroughRestarts(t *testing.T) {
	p := openPlayground(t, "?manual")
	p.enter("scripts/cluster.sh timeout n1\nscripts/cluster.sh kill n5", "n1 is now the leader in term 2")
	p.enter(curlLines(t, "README.md")[0], `"token": 4,`)
	p.enter("scripts/cluster.sh compact n1\nscripts/cluster.sh start n5", "up to index 4")
	p.waitFor("fetch(new URL('nodes/n5/v1/status', location).href).then((r) => r.json()).then((s) => window.index = s.snapshot_index), window.index === 4")
	p.enter("scripts/cluster.sh restart n5\ncurl 127.0.0.1:8005/v1/leases/jobs/daily?consistency=stale", `"holder": "alice",`)

	p.enter("scripts/cluster.sh pause n4\nscripts/cluster.sh kill n5\nscripts/cluster.sh partition n4,n5", "n4 n5 | n1 n2 n3")
	p.enter("scripts/cluster.sh resume n4\nscripts/cluster.sh start n5\nmake status", "n1: cut to n4,n5", "n4: cut to n1,n2,n3", "n5: cut to n1,n2,n3")
}

func TestPlayground_EndsFaultsAsTheScriptDoes(t *testing.T) {
	p := openPlayground(t, "?manual")
	p.enter("timeout n1; isolate n1", "n1 | n2 n3 n4 n5")
	p.waitForStatus("n1 cut off")
	for _, step := range [][3]string{{"n1", "Reconnect", "cluster.sh heal"}, {"n3", "Isolate", "fault cut"}} {
		p.clickOn(".node[data-node=" + step[0] + "]")
		p.clickIn(".menu", step[1])
		p.waitForText(".transcript", step[2])
	}
	// The partition does not return with n1, and the second limit replaces the first.
	p.enter("restart n1; limit n1 1; limit n1 2; status", "3 n1: entry_limit 2 to all nodes n3: cut to all nodes")

	p.enter(`curl -X PUT 127.0.0.1:8003/v1/faults -H 'Connection: keep-alive'`, `"status": 405,`)
	const cut = "bin/leasehold fault cut --peers n4 --for 24h --server 127.0.0.1:8002"
	p.enter("leasehold fault heal f9 --server 127.0.0.1:8002; leasehold fault list; "+cut+"; status", "n2: cut to n4")
	p.waitForText(".transcript", cut)
	p.waitForNoText(".transcript", "Incomplete")
	p.enter(`curl -X DELETE 127.0.0.1:8003/v1/faults`)
	p.waitForText(".transcript", "# Incomplete")
	p.enter("leasehold acquire --timeout 1s a")
	p.waitForText(".transcript", "cannot replay a leasehold command")
}

// A frame of another site draws nothing while it is out of sight.
func TestPlayground_OpensAScenarioWithoutDrawing(t *testing.T) {
	p := openPlayground(t, "?manual")
	const noFrames = "window.held = [], window.showFrame = requestAnimationFrame, requestAnimationFrame = (draw) => held.push(draw)"
	if _, err := chromedp.Call(p.ctx, cdppage.AddScriptToEvaluateOnNewDocument, cdppage.AddScriptToEvaluateOnNewDocumentParams{Source: noFrames}); err != nil {
		t.Fatal(err)
	}
	p.navigate(eval[string](p, "location.origin + location.pathname") + "?scenario=figure-8")
	p.waitForText("#bar", "Playground")
	eval[bool](p, "requestAnimationFrame = showFrame, held.forEach((draw) => draw()), true")
	p.waitForText(".guide", "Figure 8")
	p.waitForText(".guide .aside", "curl -sS 127.0.0.1:8001/v1/acquire")
}

// forgettableTab lets a test hide the tab, and end the timers of five minutes. It begins hidden, like a tab
// that is opened in the background.
const forgettableTab = `{
	const [start, stop, long] = [setTimeout, clearTimeout, new Map()];
	window.setTimeout = (task, ms) => { const id = start(task, ms); if (ms === 300000) long.set(id, task); return id; };
	window.clearTimeout = (id) => { long.delete(id); stop(id); };
	window.passFiveMinutes = () => [...long].map(([id, task]) => { long.delete(id); stop(id); task(); }).length;
	window.passRealTime = (ms) => new Promise((resolve) => start(resolve, ms));
	window.realNow = performance.now.bind(performance);
	Object.defineProperty(document, 'hidden', { value: true, writable: true });
	window.setHidden = (hidden) => { document.hidden = hidden; return document.dispatchEvent(new Event('visibilitychange')); };
}`

func TestPlayground_StopsTimeInAForgottenTab(t *testing.T) {
	p := visitPlayground(t, "?manual")
	if _, err := chromedp.Call(p.ctx, cdppage.AddScriptToEvaluateOnNewDocument, cdppage.AddScriptToEvaluateOnNewDocumentParams{Source: forgettableTab}); err != nil {
		t.Fatal(err)
	}
	p.navigate(eval[string](p, "location.href"))
	p.click("Terminal")
	p.enter("timeout n1; leasehold acquire --holder alice --ttl 1h job", "token 4")
	p.enter("pause n4; kill n5; leasehold acquire --holder bob --wait 5m job &", "killed n5")
	p.waitFor("fetch(new URL('nodes/n1/v1/status', location).href).then((r) => r.json()).then((s) => window.index = s.applied_index), window.index === 5") // Bob is in the queue.

	// These expressions bound the real time at which the lease will expire.
	const remaining = "fetch(new URL('nodes/n1/v1/leases/job', location).href).then((r) => r.json()).then((lease) => lease.remaining_ms)"
	const earliest, latest = "(async () => realNow() + await " + remaining + ")()", remaining + ".then((ms) => realNow() + ms)"
	const stop, message = 3000, "time stood still"
	for range 2 {
		before := eval[float64](p, earliest)
		if got := eval[int](p, "passFiveMinutes()"); got != 1 {
			t.Fatalf("the hidden tab has %d timers of five minutes, want 1", got)
		}
		eval[bool](p, "passRealTime(%s).then(() => setHidden(false))", stop)
		p.waitForText(".toast", message)
		if delay := eval[float64](p, latest) - before; delay < stop/2 {
			t.Errorf("a stop of %d ms delayed the expiry by %.0f ms, want about as much", stop, delay)
		}
		p.waitForStatus("Leader: n1", "3 of 5 nodes up")
		p.waitForNoText(".toast", message)
		eval[bool](p, "setHidden(true)")
	}

	eval[bool](p, "setHidden(false)")
	p.waitForFrame()
	if timers, toasts := eval[int](p, "passFiveMinutes()"), p.texts(".toast"); timers != 0 || len(toasts) != 0 {
		t.Errorf("a short absence left %d timers and the messages %q, want none", timers, toasts)
	}
	p.enter("leasehold release --holder alice --token 4 job")
	p.waitForText("#terminal pre", "holder bob")
}
