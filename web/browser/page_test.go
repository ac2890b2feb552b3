package browser_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

var screenshots = flag.String("screenshots", "", "save a screenshot of each failed test, and of each step of the tour and of a scenario in manual mode, in this `directory`")

// A page is a tab of a browser. Its methods fail the test if they do not succeed.
//
// Methods that take a JavaScript expression replace each %s in it with a value, encoded as JSON.
type page struct {
	t       testing.TB
	ctx     context.Context
	console console
}

// needChromium returns the path of the browser, or skips the test.
func needChromium(t testing.TB) string {
	t.Helper()
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	skipWithout(t, "Chromium")
	return ""
}

// open opens a URL in a new browser, in a window of 1440×900. When the test ends, any message on the browser's console that
// the test has not declared as expected fails the test (see checks_test.go).
func open(t testing.TB, url string, options ...chromedp.ExecAllocatorOption) *page {
	t.Helper()
	options = slices.Concat(chromedp.DefaultExecAllocatorOptions[:], []chromedp.ExecAllocatorOption{
		chromedp.ExecPath(needChromium(t)),
		chromedp.WSURLReadTimeout(patience),
		chromedp.Flag("disable-quic", true),
		chromedp.Flag("disable-component-update", true),
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"), // the UI works offline
	}, options)
	ctx, stopBrowser := chromedp.NewExecAllocator(context.Background(), options...)
	t.Cleanup(stopBrowser)
	return openTab(ctx, t, url)
}

// openTab is like open. If ctx belongs to a page, the new tab shares that page's browser.
func openTab(ctx context.Context, t testing.TB, url string) *page {
	t.Helper()
	ctx, closeTab := chromedp.NewContext(ctx)
	if err := chromedp.Do(ctx); err != nil {
		t.Fatalf("start Chromium: %v", err)
	}
	p := &page{t: t, ctx: ctx}
	collected := p.console.collect(ctx)
	t.Cleanup(func() {
		if t.Failed() {
			p.describe()
		}
		_, _ = evaluate[int](p, "0") // this round trip lets the console messages in flight arrive
		closeTab()
		<-collected
		p.console.check(t)
	})
	p.resize(1440, 900)
	p.navigate(url)
	return p
}

// describe logs what the page shows, to explain a failure.
func (p *page) describe() {
	text, _ := evaluate[string](p, "document.body.innerText")
	p.t.Logf("the page shows: %.3000s", strings.Join(strings.Fields(text), " "))
	if *screenshots != "" {
		p.screenshot(filepath.Join(*screenshots, strings.ReplaceAll(p.t.Name(), "/", "-")+".png"))
	}
}

// screenshot saves the window as a PNG file.
func (p *page) screenshot(file string) {
	p.t.Helper()
	picture, err := perform(p, chromedp.CaptureScreenshot())
	if err == nil {
		err = os.WriteFile(file, picture, 0o644)
	}
	if err != nil {
		p.t.Errorf("save a screenshot: %v", err)
	}
}

// perform runs an action with a deadline.
func perform[T any](p *page, action chromedp.Action[T]) (T, error) {
	ctx, cancel := context.WithTimeout(p.ctx, patience)
	defer cancel()
	return chromedp.Run(ctx, action)
}

func (p *page) do(actions ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	for _, action := range actions {
		if _, err := perform(p, action); err != nil {
			p.t.Fatal(err)
		}
	}
}

func (p *page) navigate(url string) {
	p.t.Helper()
	p.do(chromedp.Navigate(url))
}

// resize changes the size of the window, and waits until the UI has been drawn at that size.
func (p *page) resize(width, height int64) {
	p.t.Helper()
	p.do(chromedp.EmulateViewport(width, height))
	p.waitFor("innerWidth === %s", width)
	p.waitForFrame()
}

// waitForFrame waits until the browser has drawn a complete frame.
func (p *page) waitForFrame() {
	p.t.Helper()
	eval[bool](p, "new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(() => resolve(true))))")
}

// ---- Reading the page ----

func format(expression string, values ...any) string {
	if len(values) == 0 {
		return expression
	}
	encoded := make([]any, len(values))
	for i, value := range values {
		text, err := json.Marshal(value)
		if err != nil {
			panic(err)
		}
		encoded[i] = text
	}
	return fmt.Sprintf(expression, encoded...)
}

func evaluate[T any](p *page, expression string, values ...any) (T, error) {
	return perform(p, chromedp.Evaluate[T](format(expression, values...), chromedp.EvalAwaitPromise))
}

// eval returns the value of an expression. If the value is a promise, eval waits for it.
func eval[T any](p *page, expression string, values ...any) T {
	p.t.Helper()
	value, err := evaluate[T](p, expression, values...)
	if err != nil {
		p.t.Fatalf("%.300s: %v", format(expression, values...), err)
	}
	return value
}

// waitFor waits until an expression is truthy. An exception counts as false.
func (p *page) waitFor(expression string, values ...any) {
	p.t.Helper()
	expression = format(expression, values...)
	eventually(p.t, func() error {
		ok, err := evaluate[bool](p, "Boolean("+expression+")")
		if !ok {
			return errors.Join(errors.New("not true: "+expression), err)
		}
		return nil
	})
}

// textsOf is a JavaScript expression for the text of each HTML or SVG element that matches a selector,
// with its white space collapsed.
const textsOf = `[...document.querySelectorAll(%s)].map((e) => (e.innerText ?? e.textContent).replace(/\s+/g, ' ').trim())`

// texts returns the text of each element that matches the selector now.
func (p *page) texts(selector string) []string {
	p.t.Helper()
	return eval[[]string](p, textsOf, selector)
}

// waitForText waits until an element that matches the selector contains the text.
func (p *page) waitForText(selector, text string) {
	p.t.Helper()
	p.waitUntilShown(selector, text, true)
}

// waitForNoText waits until no element that matches the selector contains the text.
func (p *page) waitForNoText(selector, text string) {
	p.t.Helper()
	p.waitUntilShown(selector, text, false)
}

func (p *page) waitUntilShown(selector, text string, want bool) {
	p.t.Helper()
	eventually(p.t, func() error {
		texts, err := evaluate[[]string](p, textsOf, selector)
		if shown := slices.ContainsFunc(texts, func(s string) bool { return strings.Contains(s, text) }); err == nil && shown != want {
			return fmt.Errorf("%s contains %q: got %t, want %t; its text is %.500q", selector, text, shown, want, texts)
		}
		return err
	})
}

// waitForStatus waits until the summary in the header contains each of the texts in turn.
func (p *page) waitForStatus(texts ...string) {
	p.t.Helper()
	for _, text := range texts {
		p.waitForText("header .status", text)
	}
}

// waitForLeader waits until the header names the cluster's current leader. It looks up that leader for each
// attempt, because a second election may follow the first.
func (p *page) waitForLeader(c *cluster) {
	p.t.Helper()
	eventually(p.t, func() error {
		leader, err := c.findLeader()
		if err != nil {
			return err
		}
		header, err := evaluate[[]string](p, textsOf, "header .status")
		if err == nil && !strings.Contains(strings.Join(header, " "), "Leader: "+leader.ID) {
			return fmt.Errorf("the header shows %q, want the leader %s", header, leader.ID)
		}
		return err
	})
}

// ---- What the user does ----

// findControl finds the only enabled control with a name inside a scope. The name is the control's
// aria-label, the text of its label, or its own text. If no name is equal, a prefix is enough.
const findControl = `((scope, name) => {
  const nameOf = (e) => (e.ariaLabel ?? (e.labels?.[0] ?? e).textContent).replace(/\s+/g, ' ').trim();
  const kinds = 'button, a[href], input, select, textarea, summary, [role=button], [role=menuitem], [role=option], [role=slider]';
  const modal = [...document.querySelectorAll('dialog:modal')].at(-1);
  const controls = [...(modal ?? document).querySelectorAll(kinds)].filter((e) => e.closest(scope) && e.checkVisibility());
  const equal = controls.filter((e) => nameOf(e) === name);
  const found = equal.length > 0 ? equal : controls.filter((e) => nameOf(e).startsWith(name));
  if (found.length !== 1) throw new Error(found.length + ' controls match; the names are ' + JSON.stringify(controls.map(nameOf)));
  if (found[0].disabled || found[0].ariaDisabled === 'true') throw new Error('the control is disabled');
  return found[0];
})(%s, %s)`

// aim is a JavaScript function that returns a point at which the mouse hits an element. The layout can
// change before the click arrives, so aim also installs a listener that discards a click on any other
// element.
const aim = `((element) => {
  if (!element) throw new Error('no element matches');
  element.scrollIntoView({ block: 'nearest', inline: 'nearest' });
  const box = element.getBoundingClientRect();
  const point = [0.5, 0.25, 0.75].flatMap((y) => [0.5, 0.25, 0.75].map((x) => [box.x + x * box.width, box.y + y * box.height]))
    .find(([x, y]) => element.contains(document.elementFromPoint(x, y)));
  if (!point) throw new Error('the element is covered or outside the window');
  window.clickMissed = true;
  window.clickGuard = (event) => {
    window.clickMissed = !element.contains(event.target);
    if (!window.clickMissed) return;
    event.preventDefault();
    event.stopImmediatePropagation();
  };
  addEventListener('click', window.clickGuard, { capture: true, once: true });
  return point;
})`

// click waits for the button, link or field with the given name, and clicks it with the mouse.
func (p *page) click(name string) {
	p.t.Helper()
	p.clickIn("body", name)
}

// clickIn is like click, but looks only inside the elements that match a selector.
func (p *page) clickIn(scope, name string) {
	p.t.Helper()
	p.clickElement(name, format(findControl, scope, name))
}

// clickOn clicks the first element that matches a selector.
func (p *page) clickOn(selector string) {
	p.t.Helper()
	p.clickElement(selector, format("document.querySelector(%s)", selector))
}

func (p *page) clickElement(description, expression string) {
	p.t.Helper()
	eventually(p.t, func() error {
		point, err := evaluate[[]float64](p, aim+"("+expression+")")
		if err != nil {
			return fmt.Errorf("click %q: %w", description, err)
		}
		p.checkDialog()
		p.do(chromedp.MouseEvent(input.DispatchMouseEventTypeMouseMoved, point[0], point[1]), chromedp.MouseClickXY(point[0], point[1]))
		// The evaluation fails if the click has followed a link to another page.
		if missed, _ := evaluate[bool](p, "removeEventListener('click', window.clickGuard, true), window.clickMissed === true"); missed {
			return fmt.Errorf("click %q: the element moved or was replaced", description)
		}
		return nil
	})
}

// doubleClick is like clickIn, but clicks the same point again after the UI has been drawn.
func (p *page) doubleClick(scope, name string) {
	p.t.Helper()
	eval[bool](p, "addEventListener('mouseup', ({ x, y }) => { window.clickedAt = [x, y]; }, true), true")
	p.clickIn(scope, name)
	p.waitForFrame()
	point := eval[[]float64](p, "clickedAt")
	p.do(chromedp.MouseClickXY(point[0], point[1], chromedp.ClickCount(2)))
	p.waitForFrame()
}

// showView clicks the tab of a view, such as "Leases", and waits until the view is drawn.
func (p *page) showView(name string) {
	p.t.Helper()
	p.clickIn("header nav", name)
	p.waitFor("document.querySelector(%s)", "main.view-"+strings.ToLower(name))
}

// press presses keys. Each argument is text to type, or a constant such as kb.Enter.
func (p *page) press(keys ...string) {
	p.t.Helper()
	for _, key := range keys {
		p.do(chromedp.KeyEvent(key))
	}
}

// tabTo presses Tab until the focus is on an element that matches the selector.
func (p *page) tabTo(selector string) {
	p.t.Helper()
	p.waitFor("document.querySelector(%s)", selector)
	for range 200 {
		if eval[bool](p, "document.activeElement.matches(%s)", selector) {
			return
		}
		p.press(kb.Tab)
	}
	p.t.Fatalf("the Tab key does not reach %s", selector)
}

// fill clicks the field with the given label and replaces its text.
func (p *page) fill(label, text string) {
	p.t.Helper()
	p.clickIn("input, textarea", label)
	eval[bool](p, "document.activeElement.select(), true")
	p.press(kb.Backspace, text)
}

// fields maps the labels of fields to the text to enter.
type fields map[string]string

// submitDialog waits for a dialog, fills it in, and clicks the named button.
func (p *page) submitDialog(button string, values fields) {
	p.t.Helper()
	p.waitFor("document.querySelector('dialog:modal')")
	for label, text := range values {
		p.fill(label, text)
	}
	p.clickIn("button", button)
}
