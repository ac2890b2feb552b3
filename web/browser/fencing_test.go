package browser_test

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
)

const demoLease = "demo/workers"

type registerState struct {
	Value  string
	Writes []struct {
		Index, Token uint64
		Verdict      string
	}
}

func (c *cluster) readRegister(name string) (register registerState) {
	c.t.Helper()
	c.call("GET", "/v1/registers/"+name, nil, &register)
	return register
}

// waitForDemoLease waits until demoLease, which the clients in the Fencing view compete for, has the given
// holder and number of waiters. An empty holder means that the lease is free.
func waitForDemoLease(c *cluster, holder string, waiters int) (lease leaseState) {
	c.t.Helper()
	eventually(c.t, func() error {
		if lease = c.readLease(demoLease); lease.Holder != holder || lease.Waiters != waiters {
			return fmt.Errorf("the lease is %+v, want holder %q and %d waiters", lease, holder, waiters)
		}
		return nil
	})
	return lease
}

// The scenario "Freeze a client" runs two clients in the browser. Alice is frozen until her lease passes
// to Bob, and then writes with her stale token. The clients finish while the user is still at the first
// step of the guide, and the later steps must nevertheless show that run. The scenario does not need
// --lab.
func TestFreezeScenarioReplaysARealRun(t *testing.T) {
	c := startCluster(t, 3, steady...)
	p := open(t, c.leader().url+"/#fencing")
	p.expectStatus(412, "/v1/registers/"+demoLease)
	p.waitForStatus("Leader")
	p.checkAccessibility("the empty Fencing view")
	p.click("Freeze a client")

	alice := waitForDemoLease(c, "alice", 1).Token
	p.waitForText(".guide", fmt.Sprintf("sends token %d with each write", alice))
	waitForDemoLease(c, "", 0)
	writes := c.readRegister(demoLease).Writes
	if len(writes) < 2 {
		t.Fatalf("the register has the writes %+v, want writes from both Alice and Bob", writes)
	}
	var bob, rejected uint64
	for _, write := range writes {
		bob = max(bob, write.Token)
		if write.Verdict == "stale_token" && write.Token == alice {
			rejected = write.Index
		}
	}
	p.waitForText(".truth", "Alice holds the lease.")

	p.linger()
	p.click("Next")
	p.waitForText(".belief", "She is frozen")
	p.waitForText(".truth", "Alice holds the lease.")
	p.linger()
	p.click("Next")
	p.waitForText(".guide", fmt.Sprintf("entry %d expires Alice’s lease", bob))
	p.waitForText(".verdict", fmt.Sprint("Write accepted: token ", bob))
	p.linger()
	p.click("Next")
	p.waitForText(".verdict", fmt.Sprintf("Write rejected: %d < %d", alice, bob))
	p.waitForText(".write", fmt.Sprintf("Entry %d alice token %d 412 stale_token", rejected, alice))
	p.waitForText(".belief", "“I hold the lease.”")
	p.waitForText(".truth", "Bob holds the lease.")
	p.waitForText(".strip text", "alice → bob")
	p.waitForText(".counter", "Counter "+c.readRegister(demoLease).Value)
	p.checkAccessibility("the rejected write")

	p.linger()
	p.click("Repeat without tokens")
	p.waitForText(".guide", "stale write is accepted")
	p.waitForText(".verdict", "overwrote Bob’s data")
	p.waitForText(".counter", " → "+c.readRegister(demoLease).Value)
	p.resize(375, 800)
	p.checkWidth("the accepted stale write")
	p.linger()
	p.click("Finish")
	p.waitForText(".belief", "No client is running.")
	if lease := waitForDemoLease(c, "", 0); lease.Last.How != "released" {
		t.Errorf("the last grant was %s, want it released", lease.Last.How)
	}
	p.waitFor("document.querySelector('.register [role=switch]').ariaChecked === 'true'")
}

func TestFreezeScenarioAvoidsABusyLeaseAndCleansUpWhenEnded(t *testing.T) {
	c := startCluster(t, 3, steady...)
	token := c.acquire(demoLease, "someone")
	p := open(t, c.leader().url+"/#fencing")
	// On a slow machine, Alice's stale write is rejected before the test ends the scenario.
	p.expectStatus(412, "/v1/registers/"+demoLease)
	p.waitForStatus("Leader")
	p.click("Freeze a client")
	p.waitForText(".truth", demoLease+"-2")
	p.waitForText(".guide", "Bob waits in the queue")
	p.click("End scenario")
	p.waitForText(".picks", "Freeze a client")

	if lease := c.readLease(demoLease + "-2"); lease.State != "free" || lease.Waiters != 0 {
		t.Errorf("the scenario left its lease as %+v", lease)
	}
	if lease := c.readLease(demoLease); lease.Token != token || lease.Waiters != 0 {
		t.Errorf("the scenario changed the busy lease to %+v", lease)
	}
}

func TestFencingClientsFreezeWakeAndSurviveAFailover(t *testing.T) {
	c := startCluster(t, 3, steady...)
	leader := c.leader()
	p := open(t, leader.url+"/#fencing")
	p.expectStatus(412, "/v1/registers/"+demoLease)
	p.waitForStatus("Leader")
	p.click("Add client")
	alice := waitForDemoLease(c, "alice", 0).Token
	p.click("Add client")
	waitForDemoLease(c, "alice", 1)

	p.click("Freeze Alice")
	bob := waitForDemoLease(c, "bob", 0).Token
	p.waitForText(".verdict", fmt.Sprint("Write accepted: token ", bob))
	p.waitForText(".belief", "She is frozen")
	p.click("Wake Alice")
	p.waitForText(".verdict", fmt.Sprintf("Write rejected: %d < %d", alice, bob))
	waitForDemoLease(c, "bob", 1)

	// The election may outlast the TTL, so either client can be the holder afterwards.
	p.expectDown(leader)
	p.expectStatus(503, "/v1/")
	leader.kill()
	p.click("Send tokens")
	p.waitForText(".write", "no token")
	p.waitForText(".strip text", "lead")
	eventually(t, func() error {
		if lease := c.readLease(demoLease); lease.State != "held" || lease.Waiters != 1 {
			return fmt.Errorf("the lease is %+v, want a holder and a waiter", lease)
		}
		return nil
	})

	p.click("Stop clients")
	if lease := waitForDemoLease(c, "", 0); lease.Last.How != "released" {
		t.Errorf("the last grant was %s, want it released", lease.Last.How)
	}
	p.waitForText(".truth", "Nobody holds the lease.")
}

// This test follows docs/labs/03-pause.md: a holder is stopped for longer than its TTL, and then resumes.
func TestFencingShowsWhatTheLogProvesAboutAPausedProcess(t *testing.T) {
	c := startCluster(t, 3, steady...)
	leader := c.leader()
	p := open(t, leader.url+"/#fencing&lease=jobs/count")
	p.waitForText(".truth", "Nobody holds the lease.")

	const name = "<b>ann"
	paused := startHolder(t, leader, name, "--work", "3s")
	// After this read, the process works for 3 s, which leaves time to stop it before it writes.
	paused.waitFor(`"event":"read"`)
	paused.signal(syscall.SIGSTOP)
	// The lease may have expired already, so the token comes from the log.
	log := leader.raftLog()
	token := log[slices.IndexFunc(log, func(e logEntry) bool { return e.Holder == name })].Index
	startHolder(t, leader, "bob", "--wait", "10m")
	p.waitForText(".truth", "bob holds the lease.")
	p.waitForText(".belief", "The log cannot tell.")
	p.waitForText(".verdict", "Write accepted")

	paused.signal(syscall.SIGCONT)
	p.waitForText(".verdict", fmt.Sprintf("Write rejected: %d <", token))
	p.waitForText(".belief", name+" still")
	p.waitFor("document.querySelector('.relation').ariaLabel === 'The belief is false'")
	p.waitForText(".chart .head", "Register pages")

	p.click("Watch…")
	p.submitDialog("Watch", fields{"Lease": "../status"})
	p.waitForText("dialog", "A name consists of")
	c.acquire("jobs/other", "carl")
	p.submitDialog("Watch", fields{"Lease": "jobs/other"})
	p.waitForText(".truth", "carl holds the lease.")
	p.waitForText(".truth", "of 10 min")
}

// A holderProcess runs `leasehold hold`. While it holds the lease jobs/count, it increments a counter in
// the register named "pages", a value that the cluster guards with fencing tokens. It ends with the test.
type holderProcess struct {
	t       *testing.T
	command *exec.Cmd
	lines   *bufio.Scanner
}

func startHolder(t *testing.T, leader *node, name string, flags ...string) *holderProcess {
	t.Helper()
	args := []string{"hold", "--json", "--server", leader.Address, "--holder", name, "--ttl", "3s", "--count", "pages"}
	ctx, cancel := context.WithTimeout(context.Background(), 3*patience)
	t.Cleanup(cancel)
	command := exec.CommandContext(ctx, program, slices.Concat(args, flags, []string{"jobs/count"})...)
	out, err := command.StdoutPipe()
	if err == nil {
		err = command.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = command.Wait() // reports the kill
	})
	return &holderProcess{t, command, bufio.NewScanner(out)}
}

// waitFor reads the output of the process up to a line that contains the text.
func (h *holderProcess) waitFor(text string) {
	h.t.Helper()
	for h.lines.Scan() {
		if strings.Contains(h.lines.Text(), text) {
			return
		}
	}
	h.t.Fatalf("the process ended without printing %s: %v", text, h.lines.Err())
}

func (h *holderProcess) signal(signal syscall.Signal) {
	h.t.Helper()
	if err := h.command.Process.Signal(signal); err != nil {
		h.t.Fatal(err)
	}
}

// The first click puts the button "Freeze Bob" under the pointer.
func TestFencingViewTakesADoubleClickForOneClick(t *testing.T) {
	c := startCluster(t, 3, steady...)
	p := open(t, c.leader().url+"/#fencing")
	p.waitForStatus("Leader")
	p.click("Add client")
	waitForDemoLease(c, "alice", 0)
	p.doubleClick("main", "Add client")
	waitForDemoLease(c, "alice", 1)
	if got := strings.Join(p.texts(".versus button"), ", "); !strings.Contains(got, "Freeze Bob") || strings.Contains(got, "Carol") {
		t.Errorf("after a double click on Add client, the buttons are %s, want only Alice and Bob, who is not frozen", got)
	}
}
