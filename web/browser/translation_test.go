package browser_test

import (
	"fmt"
	"strings"
	"testing"
)

// translatePage imitates Chrome's translator, because the real one needs Google's servers. It replaces each
// text outside drawings and code with <font><font>text</font></font>, now and whenever the page changes.
// It keeps the words, so that the tests can still find them, and marks only the title.
const translatePage = `{
	const translate = () => {
		const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT), texts = [];
		while (walker.nextNode()) texts.push(walker.currentNode);
		for (const text of texts.filter((text) => text.data.trim() && !text.parentElement.closest('font, svg, code, [translate=no]'))) {
			const outer = document.createElement('font');
			outer.appendChild(document.createElement('font')).textContent = text.data;
			text.replaceWith(outer);
		}
	};
	translate();
	new MutationObserver(translate).observe(document.body, { subtree: true, childList: true, characterData: true });
	document.title = 'translated';
	true;
}`

func TestUI_ReportsAFailoverOnATranslatedPage(t *testing.T) {
	c := startCluster(t, 3, steady...)
	old := c.leader()
	p := open(t, c.others(old)[0].url)
	p.waitForStatus("Leader: "+old.ID, "3 of 3 nodes up")
	eval[bool](p, translatePage)
	eval[bool](p, "window.tab = document.querySelector('nav font'), true")

	p.expectDown(old)
	old.kill()
	p.waitForStatus("2 of 3 nodes up")
	p.waitForLeader(c)
	p.waitFor("document.querySelector('header .status font') && document.title.startsWith('Leader: ')")
	checkLeases(p, c, "after-")
	if !eval[bool](p, "tab.isConnected") {
		t.Error("the name of a tab lost its translation, although it did not change")
	}

	eventually(t, func() error { // An unplanned election changes the title.
		const redraw = "new Promise((resolve) => { dispatchEvent(new Event('resize')); requestAnimationFrame(resolve); })"
		if got := eval[string](p, "document.title = 'translated', "+redraw+".then(() => document.title)"); got != "translated" {
			return fmt.Errorf("a frame replaced the translated title with %q", got)
		}
		return nil
	})
}

func TestPlayground_TourContinuesOnATranslatedPage(t *testing.T) {
	p := visitPlayground(t, "?tour")
	steps := tourSteps(t)
	p.waitForText("#tour .head", "Step 1 of")
	eval[bool](p, translatePage)
	for i, step := range steps[1:3] {
		p.clickIn("#tour", "Next")
		p.waitForText("#tour .head", fmt.Sprintf("Step %d of", i+2))
		p.takeStep(step)
		p.waitForText("#tour .commands", "Done")
		p.waitFor("document.querySelector('#tour .head font') && document.querySelector('#tour article font')")
	}
}

// editSentence draws a sentence, lets a translator edit it, and then draws the same sentence and a changed one.
// Its arguments are the translator's statements and the changed children. Translations are in upper case.
const editSentence = `(async () => {
	const { h, render } = await import(new URL('view/dom.mjs', document.querySelector('script[type=module]').src));
	const bold = (text, props) => h('b', { onclick() {}, ...props }, text), field = h('input');
	const original = () => ['n1', ' leads ', bold('term two'), ' with ', field, h('i', null, ' votes')];
	const p = document.body.appendChild(document.createElement('p'));
	render(p, original());
	const [n1, leads, b, with_, input, i] = p.childNodes;
	const font = (...children) => { const e = document.createElement('font'); e.append(...children); return e; };
	const copy = (element, text) => Object.assign(element.cloneNode(), { textContent: text });
	i.replaceChildren(font(' VOTES'));
	%s;
	input.focus();
	input.value = 'typed';
	input.setSelectionRange(2, 2);

	const observer = new MutationObserver(() => {});
	observer.observe(p, { subtree: true, childList: true, characterData: true });
	render(p, original());
	const mutations = observer.takeRecords().length;
	render(p, %s);
	const text = p.textContent, marked = p.querySelectorAll('b.marked').length, bolds = p.querySelectorAll('b').length;
	const keepsInput = document.activeElement === input && input.value === 'typed' && input.selectionStart === 2;
	p.remove();
	return { mutations, text, marked, bolds, keepsInput };
})()`

func TestUI_ReportsChangesInATranslatedSentence(t *testing.T) {
	translators := []struct {
		name, edit string
		keepsBold  bool // whether the bold element is still the only one that shows its words
	}{
		{"replaces", `for (const text of [n1, leads, with_, b.firstChild]) text.replaceWith(font(font(text.data.toUpperCase())))`, true},
		{"rewrites in place", `n1.data = 'LEADS ', leads.data = 'N1 ', with_.data = ' WITH ', b.firstChild.data = 'TERM TWO'`, true},
		{"merges and reorders", `b.textContent = 'TERM TWO', p.replaceChildren(i, input, b, font('N1 LEADS WITH'))`, true},
		{"wraps", `b.textContent = 'TERM TWO', p.replaceChildren(font('N1 LEADS ', b, ' WITH ', input, i))`, true},
		{"clones", `b.textContent = '', p.replaceChildren(font('N1 LEADS '), copy(b, 'TERM TWO'), font(' WITH '), input, i)`, false},
		{"splits", `b.textContent = 'TERM', p.replaceChildren(b, font('N1 LEADS WITH'), copy(b, 'TWO'), input, i)`, false},
	}
	// The italic and the bold words do not change, so they stay translated unless their element was copied.
	changes := []struct{ name, children, want string }{
		{"text", `original().with(0, 'n2')`, "n2 leads %s with  VOTES"},
		{"insertion", `['now ', ...original()]`, "now n1 leads %s with  VOTES"},
		{"removal", `original().slice(2)`, "%s with  VOTES"},
		{"order", `[bold('term two'), ' leads ', 'n1', ...original().slice(3)]`, "%s leads n1 with  VOTES"},
	}
	type result struct {
		Mutations, Marked, Bolds int
		Text                     string
		KeepsInput               bool
	}
	p := open(t, startCluster(t, 1, steady...).leader().url)
	for _, translator := range translators {
		draw := func(change, children string) result {
			got := eval[result](p, fmt.Sprintf(editSentence, translator.edit, children))
			if got.Mutations != 0 || !got.KeepsInput || got.Bolds != 1 {
				t.Errorf("the translator %s, change of %s: got %+v, want no mutation before the change, the input kept, and one bold element",
					translator.name, change, got)
			}
			return got
		}
		bold := "term two"
		if translator.keepsBold {
			bold = "TERM TWO"
		}
		for _, change := range changes {
			if got, want := draw(change.name, change.children).Text, fmt.Sprintf(change.want, bold); got != want {
				t.Errorf("the translator %s, change of %s: the sentence is %q, want %q", translator.name, change.name, got, want)
			}
		}
		if got := draw("a child's class", `original().with(2, bold('term two', { class: 'marked' }))`); got.Marked != 1 {
			t.Errorf("the translator %s: %d elements have the new class, want 1", translator.name, got.Marked)
		}
		got := draw("a child's text", `original().with(2, bold('term three'))`).Text
		if !strings.Contains(got, "term three") || strings.Contains(got, "TWO") || strings.Contains(got, "LEADS") != translator.keepsBold {
			t.Errorf("the translator %s, change of a child's text: the sentence is %q, want only the new term (the rest translated: %t)",
				translator.name, got, translator.keepsBold)
		}
	}

	// The elements of a browser extension are not a translation, so they stay when the children change.
	const extension = `p.append(input.cloneNode(), Object.assign(copy(b, ' HELP'), { className: 'marked' }))`
	if got := eval[result](p, fmt.Sprintf(editSentence, extension, `['now ', ...original()]`)); got.Marked != 1 || !got.KeepsInput {
		t.Errorf("after an extension added elements and the sentence changed: got %+v, want its element and the input kept", got)
	}

	// "Show original" puts back either the original nodes or equal ones.
	const showOriginal = `p.replaceChildren(font('N1 LEADS'), b, input, i), render(p, original()), p.replaceChildren(n1, ' leads ', b, with_, input, i)`
	got := eval[result](p, fmt.Sprintf(editSentence, showOriginal, `original().with(0, 'n2').with(1, ' won ')`))
	if want := "n2 won term two with  VOTES"; got.Text != want {
		t.Errorf("after the original was put back, the changed sentence is %q, want %q", got.Text, want)
	}
}
