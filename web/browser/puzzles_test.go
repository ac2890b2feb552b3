package browser_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp/kb"
)

// effect is what a command line does to n1.
type effect int

const (
	nothing effect = iota
	cuts
	heals
)

// commandLines must mean the same on a local cluster, in the playground and in the check of the Raft puzzles.
var commandLines = []struct {
	line   string
	effect effect
	prints string
}{
	{"bin/leasehold fault --server 127.0.0.1:8001 cut --for 1h", cuts, "all nodes"},
	{"bin/leasehold fault cut --json --for=1h --server=127.0.0.1:8001", cuts, `"fault":"cut"`},
	{"bin/leasehold fault -for 1h --peers 'n2, n3' cut --peers n4,n5 -server 127.0.0.1:8001 --timeout 1m --no-discovery", cuts, "n2,n3,n4,n5"},
	{"bin/leasehold fault --json heal --server 127.0.0.1:8002,127.0.0.1:8001", heals, `"node":"n1"`},
	{"bin/leasehold fault --json list", nothing, `"faults":[]`},
	{"bin/leasehold fault cut --server 127.0.0.1:8001", nothing, "--for"},
	{"bin/leasehold fault cut --for 1h --server 127.0.0.1:8001 -h", nothing, "USAGE"},
	{"bin/leasehold fault cut --for 1h --server 127.0.0.1:8001 --timeout 5", nothing, "must be a duration"},
	{"bin/leasehold --json get jobs/a", nothing, "--json goes after the command"},
	{"bin/leasehold --server 127.0.0.1:8001 fault cut --for 1h", nothing, "--server goes after the command"},
	{"scripts/cluster.sh kill n1 --help", nothing, "partition"},
}

const cutN1 = "bin/leasehold fault cut --for 1h --server 127.0.0.1:8001"

func TestCommandLines_HaveTheirEffectOnALocalCluster(t *testing.T) {
	c := startScriptCluster(t, 5)
	local := strings.NewReplacer("bin/leasehold", `"$LEASEHOLD"`, "127.0.0.1:8001", c.nodes[0].Address, "127.0.0.1:8002", c.nodes[1].Address)
	shell := func(line string) string {
		command := exec.CommandContext(t.Context(), "sh", "-c", local.Replace(line))
		command.Dir, command.Env = "../..", c.scriptEnv
		out, _ := command.CombinedOutput() // some of the lines are invalid
		return string(out)
	}
	for _, tt := range commandLines {
		if c.script("heal"); tt.effect == heals {
			shell(cutN1)
		}
		out, faults := shell(tt.line), shell("bin/leasehold fault list")
		if strings.Contains(faults, " cut ") != (tt.effect == cuts) || !strings.Contains(out, tt.prints) {
			t.Errorf("%s\nprinted %s, want %q\nand left these faults:\n%s", tt.line, out, tt.prints, faults)
		}
	}
}

func TestCommandLines_AreRecordedByThePlayground(t *testing.T) {
	p := openPlayground(t, "?manual")
	for i, tt := range commandLines {
		if p.enter("heal"); tt.effect == heals {
			p.enter(cutN1)
		}
		p.waitForFrame()
		before := len(p.texts(".transcript code"))
		p.enter(tt.line, tt.prints)
		if p.enter("leasehold fault list"); strings.Contains(p.terminalOutput(), " cut ") != (tt.effect == cuts) {
			t.Errorf("%s\nleft these faults: %s", tt.line, p.terminalOutput())
		}
		marker := fmt.Sprint("limit n5 ", i+1)
		p.enter(marker)
		p.waitForText(".transcript code:last-child", marker)
		var want []string
		if tt.effect != nothing {
			want = []string{tt.line}
		}
		got := slices.DeleteFunc(p.texts(".transcript code")[before:], func(line string) bool { return line == "sleep 1" || strings.HasSuffix(line, marker) })
		if !slices.Equal(got, want) {
			t.Errorf("%s\nwas recorded as %q, want %q", tt.line, got, want)
		}
	}
	p.enter("sleep 0.25")
	p.waitForText(".transcript code:last-child", "sleep 0.25")
	p.press("sleep 9999\r")
	p.clickIn("#terminal", "Stop")
	p.waitFor(`/^sleep \d+\.\d$/.test(document.querySelector('.transcript code:last-child').textContent)`)
	p.enter("pause n1; "+cutN1+" --timeout 1s; resume n1", "outcome_unknown")
	p.waitForText(".transcript", "# Incomplete: an action got no response")
	p.enter("leasehold fault --delay 1ms delay --for 1h --server 127.0.0.1:8001")
	p.waitForText(".transcript", "cannot replay a leasehold command")
}

// Two nodes lead in the end only if n1 is cut off before the second election.
func TestCommandLines_AreReplayedByTheCheck(t *testing.T) {
	for _, tt := range commandLines {
		lines := []string{"timeout n1", tt.line, "timeout n2"}
		if tt.effect == heals {
			lines = slices.Insert(lines, 1, cutN1)
		}
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "1-two-leaders.txt"), []byte(strings.Join(lines, "\n")), 0o644); err != nil {
			t.Fatal(err)
		}
		out, err := exec.CommandContext(t.Context(), program, "exercise", "--stage", "two-leaders", "5", dir).CombinedOutput()
		if passed := err == nil; passed != (tt.effect == cuts) || !passed && !strings.Contains(string(out), ": timeout n2") {
			t.Errorf("%s\nThe check should replay all lines, and pass only after a cut, but it printed:\n%s", tt.line, out)
		}
	}
}

func TestPlayground_StatesTheChosenPuzzle(t *testing.T) {
	p := visitPlayground(t, "?manual")
	p.waitForText("#bar", "Goal: Two nodes believe at the same time that they lead. Question: Which rule keeps the two leaders")
	p.tabTo("#bar select")
	p.press(kb.ArrowDown)
	const second = "Question: Which rule keeps a later leader from undoing this grant?"
	p.waitForText("#bar", second)
	p.navigate(eval[string](p, "location.href"))
	p.waitForText("#bar", second)
	p.checkAccessibility("the playground with a puzzle")
	p.resize(390, 720)
	p.checkWidth("the playground with a puzzle")
}
