package scripts_test

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func TestStatus_AdviceAboutTheQuorumNamesNoStateOrRole(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	row := regexp.MustCompile(`^n\d +127\.`)
	word := regexp.MustCompile(`running|paused|dead|stopped|starting|leader|follower|candidate`)
	c := newCluster(t)
	for _, step := range []struct{ command, advice string }{
		{"start --manual", "start an election"},
		{"timeout n1", "manual mode is on"},
		{"isolate n1", "cannot reach a majority"},
		{"kill n3", "no quorum: links are cut"},
		{"pause n2", "resume n2"},
		{"pause n1", "resume n1 n2"},
		{"stop", "start the cluster"},
	} {
		c.do(t, strings.Fields(step.command)...).expect(t, 0)
		if step.command == "timeout n1" {
			await(t, "n1 to lead", func() bool { return c.send(t, "n1", "GET", "/readyz", "").status == 200 })
		}
		status := c.do(t, "status")
		status.expect(t, 0, step.advice)
		for line := range strings.Lines(status.text) {
			if !row.MatchString(line) && word.MatchString(line) {
				t.Errorf("after %q, status printed %q, want %q only in the table", step.command, line, word.FindString(line))
			}
		}
	}
}

func TestStatus_DoesNotCountVotersThatWereStartedByHandAsDead(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.do(t, "start").expect(t, 0)
	c.joinByHand(t)
	c.do(t, "kill", "n3").expect(t, 0)
	c.commit(t, "a", "n1", "n2", "n4", "n5")
	if status := c.do(t, "status"); status.code != 0 || strings.Contains(status.text, "no quorum") {
		t.Errorf("with four of five voters, status exited with %d, want 0 and no verdict on the quorum:\n%s", status.code, status.text)
	}
}

func TestStatus_InManualMode_AllowsForALeaderThatWasStartedByHand(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	c.do(t, "start", "--manual").expect(t, 0)
	c.elect(t, "n1", "n2", "n3")
	c.joinByHand(t, "--lab", "--lab-manual")
	await(t, "n4 to catch up", func() bool { return c.status(t, "n4").CommitIndex == c.status(t, "n1").LastIndex })
	c.send(t, "n4", "POST", "/v1/timeout", "")
	await(t, "n4 to lead", func() bool { return c.status(t, "n4").Role == "leader" })
	await(t, "n1 to follow", func() bool { return c.status(t, "n1").Role == "follower" })
	if status := c.do(t, "status"); status.code != 0 || strings.Contains(status.text, "lead") {
		t.Errorf("while n4 leads, status exited with %d, want 0 and no statement about a leader:\n%s", status.code, status.text)
	}
}

// joinByHand starts n4 and n5 without the script, and waits until they are voters.
func (c *cluster) joinByHand(t *testing.T, flags ...string) {
	t.Helper()
	for _, node := range []string{"n4", "n5"} {
		args := []string{"serve", "--id", node, "--address", c.address(node), "--data", t.TempDir(), "--join", c.address("n1")}
		serve := exec.CommandContext(t.Context(), program, append(args, flags...)...)
		serve.Env = c.environment()
		if err := serve.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = serve.Wait() }) // the end of the test kills it
	}
	await(t, "five voters", func() bool { return strings.Contains(c.send(t, "n1", "GET", "/v1/cluster", "").body, `"voters":5`) })
}
