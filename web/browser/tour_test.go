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

// compareOutput waits until the terminal is idle, and compares its latest output with a text in which "…"
// matches anything.
func (p *page) compareOutput(want string) error {
	p.t.Helper()
	p.waitForNoText("#terminal .head", "Stop")
	got := strings.Join(p.texts("#terminal pre:not(.typed, :has(~ .typed))"), " ")
	rest, found := outline(got), false
	for part := range strings.SplitSeq(want, "…") {
		if _, rest, found = strings.Cut(rest, outline(part)); !found {
			return fmt.Errorf("the manual shows:\n%s\nbut the output is: %s", want, got)
		}
	}
	return nil
}

// mayRepeat reports whether a busy machine explains a mismatch, and the commands have changed nothing. A watch
// can be killed before it prints, a follower's log can lag, and curl can arrive during an unplanned election.
func mayRepeat(commands string, mismatch error) bool {
	isRead := strings.Contains(commands, "watch") || strings.Contains(commands, "/v1/log")
	return isRead || strings.Contains(mismatch.Error(), `"code":"no_leader"`)
}

func TestPlayground_TourPrintsWhatTheManualShows(t *testing.T) {
	p := visitPlayground(t, "")
	p.resize(1366, 768)
	// The welcome disappears permanently if a node is slow to respond.
	p.clickElement("Take the tour", "document.querySelector('.welcome button') ?? document.querySelector('#bar .tour')")
	text := section(t, "../../docs/tour.md", "## Acquire a lease", "## Clean up") + section(t, "../../README.md", "## Break it", "## Where to go")
	for _, block := range commandsAndOutput.FindAllStringSubmatch(text, -1) {
		commands, want := strings.Join(strings.Fields(block[1]), " "), block[2]
		if len(p.texts(".commands .main")) == 0 {
			p.clickIn("#tour", "Next")
		}
		eval[bool](p, "window.runButton = document.querySelector('.commands .main'), true")
		eventually(t, func() error {
			p.clickElement("Run", "runButton")
			p.waitForText("#terminal .typed", commands)
			err := p.compareOutput(want)
			if err != nil && !mayRepeat(commands, err) {
				t.Fatalf("%s: %v", commands, err)
			}
			return err
		})
	}
	p.checkAccessibility("the tour")
	p.clickIn("#tour", "Finish")
	p.waitForText(".picks", "The paper’s cases")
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
