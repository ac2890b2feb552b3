package browser_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	cdppage "github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"
)

// These tests begin the tour at a later step, by a link, a reload or a reset.

// ownActions is the note about a student's own commands and actions.
const ownActions = "the picture may differ from the text"

func (p *page) note() string { return p.texts("#tour .warning")[0] }

// checkAddress waits until the address names a step.
func (p *page) checkAddress(step int) {
	p.t.Helper()
	p.waitFor("location.search === %s", fmt.Sprint("?tour=", step))
}

// awaitCatchUp waits until the tour has stopped running earlier steps, and returns its note. Each block has its own deadline.
func (p *page) awaitCatchUp() string {
	p.t.Helper()
	p.waitForText("#tour .head", "Step ")
	for {
		note := p.note()
		if !strings.Contains(note, "Preparing") {
			return note
		}
		p.waitForNoText("#tour .warning", note)
	}
}

// awaitStep waits until the tour has arrived at a step, and checks that it shows no note.
func (p *page) awaitStep(step int) {
	p.t.Helper()
	note := p.awaitCatchUp()
	// On a busy machine, curl can arrive during an unplanned election.
	if strings.Contains(note, "has failed") && strings.Contains(p.latestOutput(), `"code":"no_leader"`) {
		p.clickReset()
		note = p.awaitCatchUp()
	}
	if note != "" {
		p.t.Fatalf("step %d begins with the note %q, want none; the last output is: %s", step, note, p.latestOutput())
	}
	p.waitForText("#tour .head", fmt.Sprintf("Step %d of", step))
	p.waitForNoText(".commands", "Done")
	p.checkAddress(step)
}

// reloadBy waits until an action has reloaded the page.
func (p *page) reloadBy(action func()) {
	p.t.Helper()
	eval[bool](p, "window.isOld = true")
	action()
	p.waitFor("!window.isOld && document.querySelector('#tour .head')")
}

func (p *page) clickReset() {
	p.t.Helper()
	p.reloadBy(func() { p.clickIn("#tour .warning", "Reset") })
}

// openTourAt follows a link to the step with the title, and skips that step's question.
func openTourAt(t *testing.T, title string) *page {
	t.Helper()
	step := 1 + slices.IndexFunc(tourSteps(t), func(text string) bool { return strings.HasPrefix(text, title+"\n") })
	p := visitPlayground(t, fmt.Sprint("?tour=", step))
	p.resize(1366, 680)
	p.awaitStep(step)
	p.completeStepsBefore(title)
	return p
}

func TestPlayground_LinkArrivesAtEachStepOfTheTour(t *testing.T) {
	steps := tourSteps(t)
	p := visitPlayground(t, "?tour=13") // This number names no step.
	p.awaitStep(1)
	address := eval[string](p, "location.origin + location.pathname")
	for step := 1; step <= len(steps); step++ {
		began := time.Now()
		p.navigate(fmt.Sprint(address, "?tour=", step))
		p.awaitStep(step)
		t.Logf("step %d was ready after %.1f s", step, time.Since(began).Seconds())

		var want []string
		for _, block := range commandsAndOutput.FindAllStringSubmatch(strings.Join(steps[:step-1], "\n"), -1) {
			want = append(want, "$ "+collapseSpaces(block[1]))
		}
		if got := p.texts("#terminal .typed"); !slices.Equal(got, want) {
			t.Errorf("the link to step %d has run %q, want %q", step, got, want)
		}
		if slices.Contains([]int{9, 10, 11}, step) {
			p.completeStepsBefore("What you have seen")
			p.checkAddress(len(steps))
			p.clickIn("#tour", "Finish")
			p.waitFor("location.search === ''")
		}
	}
}

func TestPlayground_TourKeepsItsPlaceInTheAddress(t *testing.T) {
	p := openTourAt(t, "Find the token")
	lines := p.texts(".commands code") // A line that is typed as printed is not the student's own command.
	p.typeText(lines[0])
	p.waitFor("document.querySelector('#tour .warning').textContent === 'This block counts when it has run as printed. Reset this step'")
	p.typeText(lines[1])
	p.waitForText("#terminal .output", "alice has token")
	p.waitForText(".commands", "Done")
	if note := p.note(); note != "" {
		t.Errorf("after the printed lines, the tour says %q, want no note", note)
	}
	p.checkAddress(3) // The student is still reading this step.

	// The browser's own button returns to the earlier view, but not to the earlier place.
	p.showView("Leases")
	p.clickIn("#tour", "Next")
	p.waitFor("document.querySelector('main.view-cluster')")
	eval[bool](p, "history.back(), true")
	p.waitFor("document.querySelector('main.view-leases')")
	p.checkAddress(4)

	p.clickOn(".question .btn")
	p.turnTo("Next", "Reject a stale write")
	p.turnTo("Back", "Acquire a lease")
	p.checkAddress(4)

	p.typeText("sleep 0.1")
	p.waitForText("#tour .warning", "Reset step 4")
	p.clickIn("#tour", "Close the tour")
	p.reloadBy(func() { eval[bool](p, "location.reload(), true") })
	p.awaitStep(4)
	p.waitForText(".question [aria-pressed=true]", "1. ")

	p.clickIn("#tour", "Start over")
	p.waitForText("dialog", "This discards the nodes")
	p.reloadBy(func() { p.submitDialog("Start over", nil) })
	p.awaitStep(1)
	p.reloadBy(func() { eval[bool](p, "location.reload(), true") })
	p.turnTo("Next", "Let the lease expire")
	p.waitForText(".question", "Skip the question")
}

// typeBetweenBlocks presses Enter in the terminal as soon as the running input has ended.
const typeBetweenBlocks = `new MutationObserver((_, observer) => {
	observer.disconnect();
	setTimeout(() => document.querySelector('.prompt textarea').dispatchEvent(new KeyboardEvent('keydown', { key: 'Enter' })));
}).observe(document.querySelector('.prompt span'), { subtree: true, characterData: true }), true`

func TestPlayground_TourSurvivesInterruptionsOfItsCatchUp(t *testing.T) {
	const bobWaits = "Preparing step 6: block 4 of 5 is running."
	p := visitPlayground(t, "?tour=6")
	p.waitForText("#tour .warning", bobWaits)
	p.reloadBy(func() { eval[bool](p, "location.reload(), true") })

	p.clickIn("#terminal", "Command")
	p.press("echo typed; sleep 0.5")
	p.waitForText("#terminal .typed", "--ttl 5s")
	eval[bool](p, typeBetweenBlocks)
	p.press("\r")
	p.waitForText("#terminal .bad", "A command is still running")
	if note := p.awaitCatchUp(); note != "After your own actions, "+ownActions+". Reset this step" {
		t.Fatalf("after a command between two blocks, the tour says %q, want only the note", note)
	}
	p.waitForText("#terminal .output", "typed")
	p.waitForText("#terminal .output", "value by alice, too late")

	p.clickReset()
	p.waitForText("#terminal .output", "ttl 5s")
	p.clickIn("#terminal", "Stop")
	p.waitForText("#tour .warning", "Step 4, “Let the lease expire”: block 1 was stopped. Reset this step")
	p.clickOn("#tour .warning a")
	p.waitForText("#tour .warning", "These commands were stopped. Reset step 6")
	p.checkAddress(6)
	p.completeStepsBefore("Write with a token")
	p.waitForNoText("#tour .warning", "stopped")
	p.runBlock()
}

func TestPlayground_TourNamesTheBlockThatFailsItsCatchUp(t *testing.T) {
	p := visitPlayground(t, "?tour=3&manual") // No leader is elected.
	eval[bool](p, "window.isFirst = true")
	p.waitForText("#tour .warning", "Step 2, “Acquire a lease”: block 1 has failed. Reset this step")
	p.checkAccessibility("a failed catch-up")
	if inputs := p.texts("#terminal .typed"); len(inputs) != 1 || !eval[bool](p, "window.isFirst === true") {
		t.Errorf("after the failure, the page has reloaded or has run %q, want only the first block", inputs)
	}
	p.clickOn("#tour .warning a")
	p.waitFor("document.querySelector('#tour .warning').textContent === 'The tour needs a cluster in automatic mode. Reset step 3'")

	// In manual mode, "Your commands" may be the solution of a puzzle.
	if eval[bool](p, "dispatchEvent(new Event('beforeunload', { cancelable: true }))") {
		t.Error("the reset would discard the commands of manual mode without asking")
	}
	eval[bool](p, "onbeforeunload = null, true")
	p.clickReset()
	p.awaitStep(3)

	p.typeText(strings.Join(slices.Repeat(p.texts(".commands code")[:1], 2), "\n")) // The block prints this line only once.
	p.waitForText("#tour .warning", ownActions)
}

// hiddenTab imitates a tab in the background, which draws no frames, and runs its timers only once per second.
const hiddenTab = `{
	const [timeout, interval] = [setTimeout, setInterval];
	window.setTimeout = (task, ms = 0) => timeout(task, ms + 1000 - (Date.now() + ms) % 1000);
	window.setInterval = (task, ms) => interval(task, Math.max(ms, 1000));
	window.requestAnimationFrame = () => 0;
	Object.defineProperty(document, 'hidden', { value: true });
}`

func TestPlayground_LinkToTheTourWorksInAHiddenTab(t *testing.T) {
	p := visitPlayground(t, "?manual")
	if _, err := chromedp.Call(p.ctx, cdppage.AddScriptToEvaluateOnNewDocument, cdppage.AddScriptToEvaluateOnNewDocumentParams{Source: hiddenTab}); err != nil {
		t.Fatal(err)
	}
	p.navigate(eval[string](p, "location.origin + location.pathname") + "?tour=7")
	p.awaitStep(7)
}
