package browser_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

var commandsAndOutput = regexp.MustCompile("(?s)```sh\n(.*?)```\n(?:```text\n(.*?)```)?")

var anyNumber = regexp.MustCompile(`[0-9]+`)

// lostLeader matches the errors of a request that arrives during a change of leader.
var lostLeader = regexp.MustCompile(`not?_leader|no_quorum|outcome_unknown|outcome is unknown|no server can serve|unreachable:`)

// outline returns a text without the parts that differ between runs: numbers and white space.
func outline(text string) string {
	return anyNumber.ReplaceAllString(strings.Join(strings.Fields(text), " "), "0")
}

// section returns the Markdown between two headings of a file.
func section(t *testing.T, file, from, before string) string {
	t.Helper()
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), from)
	text, _, _ = strings.Cut(text, before)
	return text
}

// latestOutput waits until the terminal is idle, and returns the output of its latest input.
func (p *page) latestOutput() string {
	p.t.Helper()
	p.waitForNoText("#terminal .head", "Stop")
	return strings.Join(p.texts("#terminal pre:not(.typed, :has(~ .typed))"), " ")
}

// compareOutput compares an output with a text in which "…" matches anything.
func compareOutput(got, want string) error {
	rest, found := outline(got), false
	for part := range strings.SplitSeq(want, "…") {
		if _, rest, found = strings.Cut(rest, outline(part)); !found {
			return fmt.Errorf("the manual shows:\n%s\nbut the output is: %s", want, got)
		}
	}
	return nil
}

// mayRepeat reports whether a busy machine explains a mismatch, and the commands have changed nothing. A watch
// can be killed before it prints, and a follower's log can lag.
func mayRepeat(commands string) bool {
	return strings.Contains(commands, "watch") || strings.Contains(commands, "/v1/log")
}

func TestPlayground_TourPrintsWhatTheManualShows(t *testing.T) {
	const attempts = 4
	p := visitPlayground(t, "")
	p.resize(1366, 768)
	// A request that an election has interrupted may have taken effect, so each attempt needs a new cluster.
	for attempt := 1; !p.takeTour(t); attempt++ {
		if attempt == attempts {
			t.Fatalf("the leader was lost in all %d attempts", attempts)
		}
		p.clickIn("#tour", "Close the tour")
		p.navigate(eval[string](p, "location.origin + location.pathname"))
		p.waitForText("#bar", "Playground")
	}
	p.checkAccessibility("the tour")
	p.clickIn("#tour", "Finish")
	p.waitForText(".picks", "The paper’s cases")
}

// takeTour runs all steps and checks their outputs. It returns false if an unplanned election interrupts a step.
func (p *page) takeTour(t *testing.T) bool {
	t.Helper()
	// The welcome disappears permanently if a node is slow to respond.
	p.clickElement("Take the tour", "document.querySelector('.welcome button') ?? document.querySelector('#bar .tour')")
	text := section(t, "../../docs/tour.md", "## Acquire a lease", "## Clean up") + section(t, "../../README.md", "## Break it", "## Where to go")
	for _, block := range commandsAndOutput.FindAllStringSubmatch(text, -1) {
		commands, want := strings.Join(strings.Fields(block[1]), " "), block[2]
		if len(p.texts(".commands .main")) == 0 {
			p.clickIn("#tour", "Next")
		}
		eval[bool](p, "window.runButton = document.querySelector('.commands .main'), true")
		var got string
		eventually(t, func() error {
			p.clickElement("Run", "runButton")
			p.waitForText("#terminal .typed", commands)
			got = p.latestOutput()
			if lostLeader.MatchString(got) {
				return nil
			}
			err := compareOutput(got, want)
			if err != nil && !mayRepeat(commands) {
				t.Fatalf("%s: %v", commands, err)
			}
			return err
		})
		if lostLeader.MatchString(got) {
			t.Logf("%s: %s", commands, got)
			return false
		}
	}
	return true
}

func TestPlayground_LetsAStudentEditAndSkipSteps(t *testing.T) {
	p := visitPlayground(t, "?tour")
	p.clickOn(".commands button:last-child")
	p.waitFor("document.activeElement.value.startsWith('curl')")
	p.waitForNoText("#tour", "Run again")
	p.press("; echo '<b>edited</b>'\r")
	p.waitForText("#terminal .output", "<b>edited</b>")
	p.waitForText("#tour", "Run again")
	p.clickIn("#tour", "Next")
	p.waitForText("#tour", "You have skipped a command in step 1")
	p.clickIn("#tour", "Next")
	p.clickOn(".commands button")
	p.waitForText("#terminal", "ALICE is not set")
	p.waitForNoText("#tour", "Run again")
	for _, size := range [][2]int64{{1024, 768}, {768, 1024}, {390, 800}} {
		p.resize(size[0], size[1])
		p.checkWidth(fmt.Sprint("the tour at ", size))
	}
}

func TestPlayground_TourRemembersStepsOutOfOrder(t *testing.T) {
	p := visitPlayground(t, "?tour")
	for _, turn := range []string{"Next", "Back"} {
		p.clickIn("#tour", turn)
		p.clickOn(".commands button:last-child")
		p.waitFor("document.activeElement.matches('textarea')")
		eval[bool](p, "document.activeElement.select(), true")
		p.press("echo\r")
		p.waitForText("#tour", "Run again")
	}
	p.clickIn("#tour", "Next")
	p.waitForText("#tour", "out of order")
}
