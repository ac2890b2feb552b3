package browser_test

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

var (
	localPart         = regexp.MustCompile(`(?s)<!-- local -->.*?<!-- /local -->`)
	commandsAndOutput = regexp.MustCompile("(?s)```sh\n(.*?)```\n(?:\n<details>[^\n]*\n\n)?(?:```text\n(.*?)```)?")
	viewLink          = regexp.MustCompile(`8100/#(\w+)`)
)

func collapseSpaces(text string) string { return strings.Join(strings.Fields(text), " ") }

// tourSteps returns the Markdown of each step that the playground shows.
func tourSteps(t *testing.T) []string {
	t.Helper()
	page, err := os.ReadFile("../../docs/tour.md")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(localPart.ReplaceAllString(string(page), ""), "\n## ")
}

// openTour opens the tour in the page of a small laptop, and turns to the step with the title.
func openTour(t *testing.T, title string) *page {
	t.Helper()
	p := visitPlayground(t, "?tour")
	p.resize(1366, 680)
	p.turnTo("Next", title)
	return p
}

// turnTo clicks Next or Back until the tour shows the step with the title.
func (p *page) turnTo(button, title string) {
	p.t.Helper()
	for p.texts("#tour h3")[0] != title {
		p.clickIn("#tour", button)
	}
}

// runInstead edits the only block of the step, and runs another line in its place.
func (p *page) runInstead(line string) {
	p.t.Helper()
	p.clickIn("#tour", "Edit")
	p.waitFor("document.activeElement.matches('textarea')")
	eval[bool](p, "document.activeElement.select(), true")
	p.press(line + "\r")
}

// typeText replaces the text in the terminal's field, and starts it.
func (p *page) typeText(text string) {
	p.t.Helper()
	p.clickIn("#terminal", "Command")
	eval[bool](p, "document.activeElement.select(), document.execCommand('insertText', false, %s)", text)
	p.press(kb.Enter)
}

// checkUncovered waits until the elements that match a selector lie between the top of the page and the terminal.
func (p *page) checkUncovered(selector string) {
	p.t.Helper()
	p.waitFor(`((boxes, terminal) => boxes.length > 0 && boxes.every(({ top, bottom }) => top >= 0 && bottom <= terminal.top + 1))(
		[...document.querySelectorAll(%s)].map((e) => e.getBoundingClientRect()), document.querySelector('#terminal section').getBoundingClientRect())`, selector)
}

func (p *page) saveTourPicture(step int, moment string) {
	p.t.Helper()
	if *screenshots != "" {
		p.waitForFrame()
		p.screenshot(filepath.Join(*screenshots, fmt.Sprintf("tour-%02d-%s.png", step, moment)))
	}
}

// pressButton reaches a button with the Tab key, and presses Enter.
func (p *page) pressButton(selector string) {
	p.t.Helper()
	p.tabTo(selector)
	p.press(kb.Enter)
}

// latestOutput returns what the terminal has printed since its latest input.
func (p *page) latestOutput() string {
	return strings.Join(p.texts("#terminal pre:not(.typed, :has(~ .typed))"), " ")
}

// takeStep runs the commands of a step with the keyboard alone, and always predicts the first answer.
func (p *page) takeStep(step string) {
	p.t.Helper()
	for _, block := range commandsAndOutput.FindAllStringSubmatch(step, -1) {
		commands, want := collapseSpaces(block[1]), block[2]
		if len(p.texts(".question .skip")) > 0 {
			p.pressButton(".question .btn")
		}
		p.waitFor("document.querySelector('.commands .main').closest('.commands') === document.querySelector('#tour article').lastElementChild")
		eval[bool](p, "document.querySelector('.commands .main').id = 'run', true")
		eventually(p.t, func() error {
			p.pressButton("#run")
			p.waitForText("#terminal .typed", commands)
			p.waitForNoText("#run", "Running")
			if len(p.texts("#tour .warning .bad")) == 0 { // The tour compares the output with the manual.
				return nil
			}
			got := p.latestOutput()
			err := fmt.Errorf("%s\nprinted %s\nbut the manual shows:\n%s", commands, got, want)
			// On a busy machine, curl can arrive during an unplanned election. It has then changed nothing.
			if !strings.Contains(got, `"code":"no_leader"`) {
				p.t.Fatal(err)
			}
			return err
		})
		eval[bool](p, "document.getElementById('run').id = '', true")
		p.waitForText("#tour article", collapseSpaces(want))
	}
	// The choices may have scrolled away, so words must follow each number.
	if strings.Contains(step, "**If you chose 1") {
		p.waitForText("#tour", " is right: ")
		p.waitForText(".explanation", "If you chose 1 (")
	} else if strings.Contains(step, "**Predict:**") {
		p.waitForText("#tour", "Your prediction was right: ")
	}
	p.waitForNoText("#tour", "If you chose 2")
	p.waitForNoText("#tour", "If you chose 3")
}

func TestPlayground_TourPrintsWhatTheManualShows(t *testing.T) {
	p := visitPlayground(t, "")
	p.resize(1366, 680)
	// The welcome disappears permanently if a node is slow to respond.
	p.clickElement("Take the tour", "document.querySelector('.welcome button') ?? document.querySelector('#bar .tour')")
	pictures := map[string]string{"cluster": ".map, .logs, .list, .time .head", "fencing": ".versus, .register, .chart"}
	steps := tourSteps(t)
	for i, step := range steps {
		if i > 0 {
			p.pressButton("#tour .turn .main")
		}
		p.waitForText("#tour .head", fmt.Sprintf("Step %d of %d", i+1, len(steps)))
		view := viewLink.FindStringSubmatch(step)[1]
		p.waitFor("document.querySelector(%s)", "main.view-"+view)
		p.saveTourPicture(i+1, "before")
		p.takeStep(step)
		p.checkUncovered(pictures[view])
		if strings.Contains(step, "stale_token") {
			p.waitFor(`/accepted \d+ \d+ rejected/.test([...document.querySelectorAll('.chart svg > g:last-child text')]
				.sort((a, b) => Math.round(a.getBoundingClientRect().x - b.getBoundingClientRect().x)).map((e) => e.textContent).join(' '))`)
		}
		p.saveTourPicture(i+1, "done")
		if strings.Contains(step, "**Replay last election**") {
			p.checkAccessibility("the tour")
			p.click("Replay last election")
			p.checkUncovered(".replay .map, .replay .time")
			p.saveTourPicture(i+1, "replay")
			p.enter("echo typed during a replay")
			p.waitFor(visibleHeight + "(document.querySelector('.scrollback')) >= 60")
			p.clickOn("#tour h3") // From the terminal, the Tab key would scroll through the whole web UI.
		}
	}
	p.turnTo("Back", "Reject a stale write") // Later steps have added to its picture.
	p.waitForText("#tour .warning", movedOn)
	p.saveTourPicture(7, "passed")
	p.turnTo("Next", "What you have seen")
	p.clickIn("#tour", "Freeze a client")
	p.waitForText(".guide", "Freeze a client")
	p.click("Tour")
	p.clickIn("#tour", "Figure 8")
	p.waitForText("dialog", "“Freeze a client” is still open")
}

func TestPlayground_TourAcceptsAnEditedBlockOnlyWithAllItsCommands(t *testing.T) {
	p := openTourAt(t, "Write without a token")
	for _, size := range [][2]int64{{1024, 768}, {768, 1024}, {390, 800}, {1366, 680}} {
		p.resize(size[0], size[1])
		p.checkWidth(fmt.Sprint("the tour at ", size))
	}
	p.runInstead("leasehold register put draft 'by alice, too late'; leasehold register get draft")
	p.waitForText("#terminal .output", "value by alice, too late")
	p.waitForText("#tour .warning", ownActions+". This block counts when it has run as printed. Reset this step")
	p.clickIn("#tour", "Edit")
	p.waitFor("document.activeElement.value.endsWith('get draft')")
	p.press("; leasehold renew; echo '<b>edited</b>'\r") // A block continues after a failure.
	p.waitForText("#terminal .output", "<b>edited</b>")
	p.waitForText(".commands", "Done")
}

// typeLines types the commands of a step into the terminal, one line at a time, in another spelling.
func (p *page) typeLines(step string) {
	p.t.Helper()
	for _, block := range commandsAndOutput.FindAllStringSubmatch(step, -1) {
		for line := range strings.Lines(strings.NewReplacer("bin/", "", `--token "$BOB" report`, "report --token=$BOB").Replace(block[1])) {
			p.enter(strings.TrimSpace(line))
		}
	}
}

func TestPlayground_TourAcceptsTypedCommands(t *testing.T) {
	p := openTour(t, "Acquire a lease")
	p.enter("leasehold acquire jobs/nightly --ttl 2h --holder alice") // The log shows that this has the effect of the curl line.
	p.enter("leasehold acquire --holder bob jobs/nightly", "held")
	p.waitForText("#tour", "The refused request has entered the log")
	for _, step := range tourSteps(t)[2:7] {
		p.clickIn("#tour", "Next")
		p.typeLines(step)
		p.waitForText(".commands", "Done")
		p.waitForText("#tour .warning", ownActions+". Reset this step")
		if strings.Contains(step, "`expire`") {
			p.waitFor(`/expire entry at index|which was already free/.test(document.querySelector('#tour article').innerText)`)
		}
	}
}

// runBlock clicks Run, and waits until the tour has accepted the result.
func (p *page) runBlock() {
	p.t.Helper()
	done := len(p.texts(".commands:not(:has(.main))"))
	p.clickOn(".commands .main")
	p.waitFor("document.querySelectorAll('.commands:not(:has(.main))').length > %s", done)
}

// completeStepsBefore runs all open blocks up to the step with the title, and skips all questions including that step's.
func (p *page) completeStepsBefore(title string) {
	p.t.Helper()
	for {
		if len(p.texts(".question .skip")) > 0 {
			p.click("Skip the question")
		}
		switch {
		case p.texts("#tour h3")[0] == title:
			return
		case len(p.texts(".commands .main")) > 0:
			p.runBlock()
		default:
			p.clickIn("#tour", "Next")
		}
	}
}

func TestPlayground_TourNamesTheEntryThatGaveBobTheLease(t *testing.T) {
	t.Run("expire", func(t *testing.T) {
		p := openTourAt(t, "Let the lease expire")
		p.enter("leasehold acquire --holder bob --ttl 1h --wait 5m jobs/nightly &")
		p.waitForText(".list", "bob")
		p.enter(`leasehold renew --holder alice --token $ALICE --ttl 5s jobs/nightly`)
		p.waitForText("#terminal .output", "holder bob")
		p.enter(`BOB=$(leasehold get jobs/nightly | awk '$1 == "token" { print $2 }'); echo $BOB`)
		p.waitForText("#tour article", "an expire entry at index "+p.terminalOutput()+".")
	})
	t.Run("acquire", func(t *testing.T) {
		p := openTourAt(t, "Let the lease expire")
		p.clickIn("#tour", "Edit")
		p.waitFor("document.activeElement.matches('textarea')")
		eval[bool](p, "document.activeElement.setSelectionRange(0, 0), true")
		p.press("leasehold renew --holder alice --token $ALICE --ttl 5s jobs/nightly; echo renewed; sleep 9999; \r")
		p.waitForText("#terminal .output", "renewed")
		p.clickIn("#terminal", "Stop")
		p.waitForText("#tour .warning", "This block counts when it has run as printed.")
		eventually(t, func() error {
			if p.enter("leasehold list"); strings.Contains(p.terminalOutput(), "alice") {
				return errors.New("alice still holds the lease")
			}
			return nil
		})
		p.runBlock()
		bob := match(t, `bob has token (\d+)`, p.terminalOutput())[1]
		p.waitForText("#tour article", "Entry "+bob+" gave bob the lease, which was already free.")
		p.waitForNoText("#tour article", "expire entry")
	})
}

func TestPlayground_TourTakesADoubleClickForOneClick(t *testing.T) {
	p := visitPlayground(t, "?tour")
	p.doubleClick("#tour", "Next")
	if got := p.texts("#tour .subtitle")[0]; !strings.HasPrefix(got, "Step 2 of") {
		t.Errorf("after a double click on Next, the tour shows %q, want step 2", got)
	}
	eventually(t, func() error { // The browser keeps counting while a student clicks through the steps.
		point := eval[[]float64](p, "clickedAt")
		p.do(chromedp.MouseClickXY(point[0], point[1], chromedp.ClickCount(3)))
		if strings.HasPrefix(p.texts("#tour .subtitle")[0], "Step 2 of") {
			return errors.New("further clicks on Next have no effect")
		}
		return nil
	})
}

// visibleHeight is a JavaScript function that returns how many pixels of an element's height the user can see.
const visibleHeight = `((element) => {
  const { left, width } = element.getBoundingClientRect();
  return Array.from({ length: innerHeight }, (_, y) => document.elementFromPoint(left + width / 2, y)).filter((e) => element.contains(e)).length;
})`

func TestPlayground_TourCanBeReadOnAPhone(t *testing.T) {
	cardOfStep := regexp.MustCompile(`8100/#[^ )]+(?: "(.*?)")?\)`)
	for _, size := range [][2]int64{{390, 720}, {844, 340}, {932, 380}} {
		t.Run(fmt.Sprint(size[0], "x", size[1]), func(t *testing.T) {
			p := visitPlayground(t, "?tour")
			p.resize(size[0], size[1])
			for i, step := range tourSteps(t) {
				if i > 0 {
					p.clickIn("#tour", "Next")
					card := cmp.Or(cardOfStep.FindStringSubmatch(step)[1], "Nodes")
					p.waitFor("((card) => "+visibleHeight+"(card) >= Math.min(200, card.offsetHeight - 2))(document.querySelector(%s))", fmt.Sprintf("main .card[aria-label=%q]", card))
				}
				p.waitFor(visibleHeight + "(document.querySelector('#tour article')) >= 130")
				p.waitFor(visibleHeight + "(document.querySelector('#tour h3')) >= 20")
				p.checkWidth(fmt.Sprint("step ", i+1))
				if strings.Contains(step, "**Predict:**") {
					p.waitFor("document.querySelector('.question').getBoundingClientRect().bottom <= document.querySelector('.turn').getBoundingClientRect().top")
				}
			}
		})
	}
}

func TestPlayground_TourKeepsItsWarningAndTheOutputInView(t *testing.T) {
	p := openTour(t, "Acquire a lease")
	p.enter("leasehold acquire --holder carol --ttl 1h jobs/nightly")
	p.waitForText("#tour .warning", "This step needs")
	match(t, ownActions+`. This step needs alice to hold jobs/nightly, but it was granted to carol in log entry \d+. Reset this step$`, p.note())
	for _, size := range [][2]int64{{390, 720}, {360, 560}, {844, 340}, {1024, 768}} {
		p.resize(size[0], size[1])
		eval[bool](p, "document.querySelector('#tour .sheet').scrollTo(0, 0), true")
		if hidden := eval[int](p, "((e) => Math.floor(e.getBoundingClientRect().height) - "+visibleHeight+"(e))(document.querySelector('#tour .warning'))"); hidden > 2 {
			t.Errorf("at %d, %d pixels of the warning are out of view, want none", size, hidden)
		}
		p.enter("help")
		if got := eval[int](p, visibleHeight+"(document.querySelector('.scrollback'))"); got < 60 {
			t.Errorf("at %d, the output has %d pixels after a typed command, want at least 60", size, got)
		}
		p.saveTourPicture(2, fmt.Sprint(size[0], "x", size[1]))
		p.clickIn("#tour", "Edit") // The warning must not cover it permanently.
		p.press(kb.Enter)
		p.waitForText("#terminal .output", `"held"`)
		p.waitForText("#tour .warning", "This step needs")
	}
}

func TestPlayground_TourCoversNoFocusedControl(t *testing.T) {
	p := openTourAt(t, "Find the token")
	for _, size := range [][2]int64{{1366, 680}, {1180, 820}, {390, 720}, {844, 340}} {
		p.resize(size[0], size[1])
		eval[bool](p, "scrollTo(0, 0), document.querySelector('#tour .head button').focus(), true")
		controls := 0
		for ; ; controls++ {
			p.do(chromedp.KeyEvent(kb.Tab, chromedp.KeyModifiers(kb.ModifierShift)))
			if !eval[bool](p, "document.activeElement.matches('#app *')") {
				break
			}
			if eval[int](p, visibleHeight+"(document.activeElement)") == 0 {
				t.Errorf("at %d, the focused control %.60q is out of view", size, eval[string](p, "document.activeElement.ariaLabel ?? document.activeElement.textContent"))
			}
		}
		if controls < 10 {
			t.Errorf("at %d, Shift+Tab has reached %d controls of the web UI, want at least 10", size, controls)
		}
	}
}

func TestPlayground_TourLeadsToThePuzzles(t *testing.T) {
	p := openTour(t, "What you have seen")
	link := format(findControl, "#tour", "new cluster in manual mode")
	if target := eval[string](p, link+".target"); target != "_blank" {
		t.Errorf("the link has the target %q, want _blank, which keeps the tour's cluster", target)
	}
	p.navigate(eval[string](p, link+".href"))
	p.waitForText("#bar", "Goal: ")
}

func TestPlayground_TourShowsItsFocusAndKeepsColumnsOnAPhone(t *testing.T) {
	p := openTourAt(t, "Find the token")
	p.resize(390, 720)
	p.pressButton("#tour .turn .push") // Back
	p.waitFor("document.activeElement.matches('#tour article')")
	if style := eval[string](p, "getComputedStyle(document.activeElement).outline"); !strings.Contains(style, "solid 2px") {
		t.Errorf("the focused text has the outline %q, want a ring", style)
	}

	p.enter("leasehold list", "REMAINING")
	p.saveTourPicture(3, "list")
	const boxOf = `((pattern) => {
		const text = document.querySelector('#terminal .output').firstChild, found = pattern.exec(text.data), range = new Range();
		range.setStart(text, found.index);
		range.setEnd(text, found.index + found[0].length);
		return range.getBoundingClientRect();
	})`
	p.waitFor(`((head, cell) => Math.abs(head.left - cell.left) < 1 && cell.top - head.top < 20 && head.right <= innerWidth)(` +
		boxOf + `(/REMAINING/), ` + boxOf + `(/59m\d+/))`)
	p.checkWidth("the list")
}
