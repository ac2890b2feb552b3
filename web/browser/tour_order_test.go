package browser_test

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// These tests try to take the tour out of order.

const movedOn = "The picture may have moved on"

// checkReadOnly checks that the step has no control that runs commands or answers a question.
func (p *page) checkReadOnly() {
	p.t.Helper()
	if controls := p.texts("#tour article button:not([aria-disabled=true])"); len(controls) > 0 {
		p.t.Errorf("the step %q offers %q, want no controls", p.texts("#tour h3")[0], controls)
	}
}

func TestPlayground_TourLetsAPassedStepOnlyBeRead(t *testing.T) {
	p := openTourAt(t, "Let the lease expire")
	p.runBlock()
	p.checkReadOnly()
	p.waitForNoText("#tour .warning", movedOn)

	// The commands of "Find the token" would now save bob's token as alice's.
	for _, title := range []string{"Find the token", "Acquire a lease"} {
		p.turnTo("Back", title)
		p.checkReadOnly()
		p.waitForText("#tour .warning", "You have passed this step. "+movedOn)
	}

	// The terminal still accepts those commands, but the write that follows is not stale.
	p.enter("ALICE=$BOB")
	p.completeStepsBefore("Write with a token")
	p.waitForText("#tour .warning", "This step needs alice’s old token")
	p.clickIn("#tour", "Run")
	p.waitForText("#terminal", "accepted")
	p.waitForNoText(".commands", "Running")
	p.waitForNoText("#tour article", "is right")

	p.turnTo("Next", "Reject a stale write")
	p.waitForText("#tour .warning", "Step 6, “Write with a token”, comes first.")
	if red := p.texts("#tour .bad"); len(red) > 0 {
		t.Errorf("a later step repeats the warning %q", red)
	}
}

func TestPlayground_TourRunsOnlyTheFirstOpenBlock(t *testing.T) {
	p := openTour(t, "Write without a token")
	p.waitForText("#tour .warning", "Step 2, “Acquire a lease”, comes first.")
	p.checkReadOnly()
	p.checkAccessibility("a later step of the tour")
	p.typeLines(tourSteps(t)[4])
	p.waitForText("#terminal", "by alice, too late")
	p.waitForNoText(".commands", "Done")

	p.clickOn("#tour .warning a")
	p.waitForText("#tour h3", "Acquire a lease")
	p.completeStepsBefore("Write without a token")
	p.waitForText(".commands .main", "Run") // The early writes did not follow bob's grant.

	// The commands of the current block count whichever step is shown.
	p.turnTo("Next", "Heal the network")
	p.typeLines(tourSteps(t)[4])
	p.waitForText("#tour .warning", "Step 6, “Write with a token”, comes first.")
}

func TestPlayground_TourWaitsForAnEarlierStep(t *testing.T) {
	p := openTourAt(t, "Find the token")
	p.clickIn("#tour", "Edit")
	p.waitFor("document.activeElement.matches('textarea')")
	p.press("; sleep 9999\r")
	p.waitForText("#terminal .output", "alice has token") // From now on, Stop interrupts only the sleep.
	p.waitForText(".commands", "Running")
	p.clickIn("#tour", "Next")
	p.waitForText("#tour .warning", "Step 3, “Find the token”, comes first.")
	p.clickIn("#terminal", "Stop")
	p.waitForNoText("#tour .warning", "comes first")
}

// tourEffects has a JavaScript condition for each block of the tour, in order. It holds once the block's effect has happened.
var tourEffects = []string{
	"find('granted', { name: 'jobs/nightly', holder: 'alice' })",
	"find('refused', { name: 'jobs/nightly', holder: 'bob' })",
	"Number(app.tour.terminal.session.variables.get('ALICE')) > 0",
	"bob",
	"events.filter(({ kind, register, index }) => kind === 'written' && register === 'draft' && index > bob.index).length >= 2",
	"find('written', { register: 'report' }, bob) && find('written', { register: 'report' }).token < bob.token",
	"find('written', { register: 'report', token: bob.token }) && find('refused', { register: 'report' })",
	"find('leader', {}, find('refused', { register: 'report' }))",
	"find('renewed', { holder: 'bob' }) && [...app.history.nodes.values()].filter(({ outages }) => outages.length > 0).length >= 3",
	"find('renewed', { holder: 'bob' }, find('leader', {}, find('renewed', { holder: 'bob' })))",
	"app.history.faults.length > 0",
	"find('granted', { name: 'jobs/weekly', holder: 'bob' })",
	`window.printed.includes('"code":"no_quorum"')`,
	"app.history.faults.length > 0 && app.current().faults.length === 0",
}

// A wanderer is a student who clicks and types at random.
type wanderer struct {
	*page
	random *rand.Rand
	steps  []string
	blocks []string // the commands of each block
	first  []int    // for each step, the position of its first block
	done   int      // number of blocks up to the last one that has shown "Done"
}

func newWanderer(t *testing.T, seed uint64) *wanderer {
	t.Helper()
	w := &wanderer{page: openTour(t, "Acquire a lease"), random: rand.New(rand.NewPCG(seed, 0)), steps: tourSteps(t)}
	for _, step := range w.steps {
		w.first = append(w.first, len(w.blocks))
		for _, block := range commandsAndOutput.FindAllStringSubmatch(step, -1) {
			w.blocks = append(w.blocks, strings.TrimSpace(block[1]))
		}
	}
	if len(w.blocks) != len(tourEffects) {
		t.Fatalf("the tour has %d blocks, but the test knows %d effects", len(w.blocks), len(tourEffects))
	}
	eval[bool](w.page, `import(new URL('../../web/main.js', document.querySelector('script[src]').src)).then(({ app }) => {
		Object.assign(window, { app, printed: '' });
		app.tour.terminal.addEventListener('change', () => { window.printed += app.tour.terminal.latestOutput; });
		return true;
	})`)
	return w
}

// clickIfShown clicks a button or a link of the tour or the terminal, even if it looks disabled.
func (w *wanderer) clickIfShown(name string) bool {
	w.t.Helper()
	return eval[bool](w.page, `[...document.querySelectorAll('#tour button, #tour .warning a, #terminal button')]
		.filter((e) => new RegExp(%s).test(e.textContent)).slice(0, 1).map((e) => e.click()).length > 0`, "^"+name+"$")
}

// settle waits until nothing runs, and reports whether that has happened within the longest block's usual time.
func (w *wanderer) settle() bool {
	w.t.Helper()
	return eval[bool](w.page, `new Promise((resolve) => {
		const isIdle = () => !app.tour.terminal.session.isBusy && !document.querySelector('#tour article').textContent.includes('Running…');
		const poll = setInterval(() => isIdle() && (clearInterval(poll), resolve(true)), 50);
		setTimeout(() => resolve(false), 30000);
	})`)
}

// checkClaims checks that each block that shows "Done" has had its effect, and so have all blocks before it.
func (w *wanderer) checkClaims() {
	w.t.Helper()
	shown := eval[struct{ Step, Done int }](w.page, `({
		Step: parseInt(document.querySelector('#tour .subtitle').textContent.slice('Step '.length)) - 1,
		Done: [...document.querySelectorAll('.commands')].findLastIndex((e) => e.textContent.endsWith('Done')) + 1,
	})`)
	for ; shown.Done > 0 && w.done < w.first[shown.Step]+shown.Done; w.done++ {
		w.waitFor(`((events) => {
			const find = (kind, fields, after = { index: 0 }) =>
				events.find((e) => e.kind === kind && e.index > after.index && Object.entries(fields).every(([name, value]) => e[name] === value));
			const bob = find('granted', { name: 'jobs/nightly', holder: 'bob' });
			return ` + tourEffects[w.done] + `;
		})(app.events.recent.all())`)
	}
}

// act performs one random action, and returns its name.
func (w *wanderer) act() string {
	w.t.Helper()
	actions := []string{"Next", "Next", "Next", "Back", "Back", "Run", "Run", "Run", "Run", "Run", "Stop", "link", "link", "type"}
	action := actions[w.random.IntN(len(actions))]
	early, interrupts := w.random.IntN(len(w.blocks)), w.random.IntN(5) == 0
	switch action {
	case "link":
		w.clickIfShown("Step .*")
	case "Run":
		w.clickIfShown("Skip the question")
		w.clickIfShown("Run")
	case "type":
		if early <= w.done {
			return "nothing"
		}
		w.clickIfShown("Stop")
		w.settle()
		w.clickIn("#terminal", "Command")
		eval[bool](w.page, "document.execCommand('insertText', false, %s)", w.blocks[early])
		w.press("\r")
		action = fmt.Sprintf("type %q", w.blocks[early])
	default:
		w.clickIfShown(action)
	}
	if !interrupts && !w.settle() {
		w.clickIfShown("Stop")
	}
	return action
}

var (
	tourRemedy   = regexp.MustCompile(`type “(.*?)”, and try again`)
	mustStartNew = regexp.MustCompile(`^This step needs .*, but .*\. To see its result, click “Start over”\.$`)
)

// finish follows the tour's advice to its end. It returns the tour's reason to start over, or "" after the last block.
func (w *wanderer) finish() string {
	w.t.Helper()
	w.clickIfShown("Stop")
	w.turnTo("Back", "A tour of leasehold")
	for runs := 0; w.done < len(w.blocks); {
		for attempt := 0; !w.settle(); attempt++ {
			// Without a quorum, a block can wait for several minutes.
			if attempt > 2 || slices.ContainsFunc(w.texts("header .status"), regexp.MustCompile("No quorum|cut off").MatchString) {
				w.clickIfShown("Stop")
			}
		}
		w.checkClaims()
		w.clickIfShown("Skip the question")
		warning := w.texts("#tour .warning")[0]
		if mustStartNew.MatchString(warning) {
			return warning
		}
		if remedy := tourRemedy.FindStringSubmatch(warning); remedy != nil {
			w.enter(remedy[1])
		}
		if !w.clickIfShown("Run") {
			w.checkClaims()
			w.clickIfShown("Next")
			runs = 0
		} else if runs++; runs > 8 {
			w.t.Fatalf("the step %q neither ends nor says why the tour must start over; its warning is %q", w.texts("#tour h3")[0], warning)
		}
	}
	return ""
}

func TestPlayground_RandomClicksDoNotMisleadTheTour(t *testing.T) {
	// Random clicks complete only a few blocks, so each seed begins at another step.
	for seed, title := range []string{"Acquire a lease", "Find the token", "Write without a token", "Kill the leader", "Split the network"} {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w := newWanderer(t, uint64(seed))
			w.completeStepsBefore(title)
			for range 60 {
				t.Log(w.act())
				w.checkClaims()
			}
			reason := w.finish()
			t.Logf("%d of %d blocks are done. %s", w.done, len(w.blocks), reason)
		})
	}
}
