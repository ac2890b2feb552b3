package browser_test

import (
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

var tourSeed = flag.Uint64("tour-seed", 0, "the `seed` of the wrong turns in the tour")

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
	`document.querySelector('#terminal').textContent.includes('"code":"no_quorum"')`,
	"app.history.faults.length > 0 && app.current().faults.length === 0",
}

// A wanderer is a student who takes the tour, and clicks and types at random.
type wanderer struct {
	*page
	random *rand.Rand
	blocks []string // the commands of each block
	first  []int    // for each step, the position of its first block
	done   int      // number of blocks up to the last one that has shown "Done" on this cluster
}

func newWanderer(t *testing.T, seed uint64) *wanderer {
	t.Helper()
	w := &wanderer{page: openTour(t, "A tour of leasehold"), random: rand.New(rand.NewPCG(seed, 0))}
	for _, step := range tourSteps(t) {
		w.first = append(w.first, len(w.blocks))
		for _, block := range commandsAndOutput.FindAllStringSubmatch(step, -1) {
			w.blocks = append(w.blocks, strings.TrimSpace(block[1]))
		}
	}
	if len(w.blocks) != len(tourEffects) {
		t.Fatalf("the tour has %d blocks, but the test knows %d effects", len(w.blocks), len(tourEffects))
	}
	w.observe()
	return w
}

// observe gives checkClaims access to a page that has just been loaded.
func (w *wanderer) observe() {
	w.t.Helper()
	w.done = 0
	eval[bool](w.page, `import(new URL('../../web/main.js', document.querySelector('script[src]').src)).then(({ app }) => {
		window.app = app;
		return true;
	})`)
}

// clickIfShown clicks the first button of the tour or the terminal with each name, even if it looks disabled.
// No timer can run between two clicks.
func (w *wanderer) clickIfShown(names ...string) {
	w.t.Helper()
	eval[bool](w.page, `%s.forEach((name) => [...document.querySelectorAll('#tour button, #terminal button')].find((e) => e.textContent === name)?.click()), true`, names)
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

// browse reads up to two steps back or ahead, tries their Run buttons, and returns.
func (w *wanderer) browse(step int) {
	w.t.Helper()
	title := w.texts("#tour h3")[0]
	directions := []string{"Next", "Back"}
	if w.random.IntN(2) == 0 {
		slices.Reverse(directions)
	}
	for range w.random.IntN(3) {
		w.clickIfShown(directions[0], "Run")
		w.checkClaims()
		w.checkAddress(step)
	}
	w.turnTo(directions[1], title)
}

// runBlocks runs the next blocks of the step, and browses before each of them. The tour must not show the note.
func (w *wanderer) runBlocks(step, count int) {
	w.t.Helper()
	for range count {
		w.browse(step)
		w.runBlock()
		w.checkClaims()
		if note := w.note(); note != "" {
			w.t.Fatalf("after only Run, Next and Back, step %d has the note %q, want none", step, note)
		}
	}
}

// useMenu chooses an item in the menu of a node that is running. The tour's commands may have crashed other nodes.
func (w *wanderer) useMenu(items ...string) {
	w.t.Helper()
	w.showView("Cluster")
	running := eval[[]string](w.page, "app.current().nodes.filter(({ presence }) => presence === 'up').map(({ id }) => id)")
	w.clickOn(".node[data-node=" + running[w.random.IntN(5)%len(running)] + "]")
	w.waitFor("document.querySelector('.menu')")
	menu := w.texts(".menu")[0]
	w.clickIn(".menu", items[slices.IndexFunc(items, func(item string) bool { return strings.Contains(menu, item) })])
}

// A wrongTurn is something that a student does while the step has a block that can be run.
type wrongTurn struct {
	name string
	take func(w *wanderer, block int)
}

var wrongTurns = []wrongTurn{
	{"type another block", func(w *wanderer, block int) {
		w.typeText(w.blocks[(block+1+w.random.IntN(len(w.blocks)-1))%len(w.blocks)] + "\necho typed")
	}},
	{"edit the block", func(w *wanderer, block int) {
		w.clickIn("#tour", "Edit")
		w.typeText(strings.NewReplacer("alice", "carol", "bob", "dave", "n1", "n3", "heal", "status", "leader", "n1").Replace(w.blocks[block]))
	}},
	{"stop the block", func(w *wanderer, _ int) { w.clickIfShown("Run", "Stop") }},
	{"crash a node", func(w *wanderer, _ int) { w.useMenu("Crash") }},
	{"isolate a node", func(w *wanderer, _ int) { w.useMenu("Isolate", "Reconnect") }}, // A partition replaces the first item.
	{"switch to manual mode", func(w *wanderer, _ int) {
		w.clickOn("header .mode")
		w.submitDialog("Switch to manual mode", nil)
		w.waitFor("!document.querySelector('dialog:modal')")
	}},
}

// reset checks that the tour shows the note, and resets the step.
func (w *wanderer) reset(step int) {
	w.t.Helper()
	w.waitForText("#tour .warning", ownActions)
	w.waitForText("#tour .warning", "Reset this step")
	w.clickReset()
	w.awaitStep(step)
	w.observe()
}

func TestPlayground_ResetUndoesRandomWrongTurns(t *testing.T) {
	w := newWanderer(t, *tourSeed)
	turns := w.random.Perm(len(w.first) - 2) // for each step with blocks; a high number means no wrong turn
	var predictions []string
	for i, turn := range turns {
		step, first := i+2, w.first[i+1]
		count := w.first[i+2] - first
		w.clickIn("#tour", "Next")
		if choices := w.texts(".question .btn"); len(choices) > 0 {
			predictions = append(predictions, choices[w.random.IntN(len(choices))])
			w.clickIn("#tour", predictions[len(predictions)-1])
		}
		if turn < len(wrongTurns) {
			before := w.random.IntN(count)
			w.runBlocks(step, before)
			t.Logf("step %d, after %d blocks: %s", step, before, wrongTurns[turn].name)
			wrongTurns[turn].take(w, first+before)
			w.reset(step)
		}
		w.runBlocks(step, count)
	}

	var kept []string
	for range turns {
		kept = slices.Concat(w.texts(".question [aria-pressed=true]"), kept)
		w.clickIn("#tour", "Back")
	}
	if !slices.Equal(kept, predictions) {
		t.Errorf("after the resets, the predictions are %q, want %q", kept, predictions)
	}
}
