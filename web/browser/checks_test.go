package browser_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// A console collects the messages on the browser's JavaScript console. Any message fails the test, unless
// the test has allowed it with one of the expect methods below.
//
// One goroutine appends to messages until the tab is closed. Only the test's goroutine uses expected,
// and it reads messages only after the other goroutine has ended.
type console struct {
	messages []chromedp.ConsoleMessage
	expected []func(chromedp.ConsoleMessage) bool
}

// collect starts collecting. The channel is closed after the tab has been closed.
func (c *console) collect(ctx context.Context) <-chan struct{} {
	messages, done := chromedp.Console(ctx), make(chan struct{})
	go func() {
		defer close(done)
		for message, err := range messages {
			if err != nil {
				return
			}
			c.messages = append(c.messages, message)
		}
	}()
	return done
}

func (c *console) check(t testing.TB) {
	reported := make(map[string]bool)
	for _, m := range c.messages {
		text := fmt.Sprintf("%s: %s (%s:%d)", m.Type, m.Text, m.URL, m.Line+1)
		if !reported[text] && !slices.ContainsFunc(c.expected, func(matches func(chromedp.ConsoleMessage) bool) bool { return matches(m) }) {
			reported[text] = true
			t.Errorf("unexpected message on the console: %s", text)
		}
	}
}

// expectMessages allows the console messages that match, at any time during the test.
func (p *page) expectMessages(matches func(chromedp.ConsoleMessage) bool) {
	p.console.expected = append(p.console.expected, matches)
}

// expectStatus allows responses with an error status to requests whose URL contains the path.
// Browsers log every such response.
func (p *page) expectStatus(status int, path string) {
	p.expectMessages(func(m chromedp.ConsoleMessage) bool {
		return m.Source == "network" && strings.Contains(m.URL, path) && strings.Contains(m.Text, fmt.Sprint("a status of ", status))
	})
}

// expectDown allows broken and refused connections to nodes that the test itself kills.
func (p *page) expectDown(nodes ...*node) {
	for _, n := range nodes {
		p.expectConnectionErrors(n.url)
	}
}

func (p *page) expectConnectionErrors(origin string) {
	p.expectMessages(func(m chromedp.ConsoleMessage) bool {
		return m.Source == "network" && strings.HasPrefix(m.URL, origin+"/") && strings.Contains(m.Text, "net::ERR_")
	})
}

// expectRefusedOrigin allows the messages about requests that CORS has blocked for an origin.
func (p *page) expectRefusedOrigin(origin string) {
	p.expectMessages(func(m chromedp.ConsoleMessage) bool {
		return strings.Contains(m.Text, "from origin '"+origin+"' has been blocked by CORS policy")
	})
}

// axeSource returns the script of axe-core, an accessibility checker, and installs it first if necessary.
var axeSource = sync.OnceValues(func() ([]byte, error) {
	if out, err := exec.Command("../../scripts/web.sh", "install").CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, out)
	}
	return os.ReadFile("../node_modules/axe-core/axe.min.js")
})

// setTheme emulates a system preference for the "light" or "dark" theme. It also turns animations off.
func (p *page) setTheme(theme string) {
	p.t.Helper()
	media := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
		{Name: "prefers-color-scheme", Value: theme}, {Name: "prefers-reduced-motion", Value: "reduce"},
	}}
	if _, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, media); err != nil {
		p.t.Fatal(err)
	}
	p.waitForFrame()
}

// checkAccessibility reports each serious or critical finding of axe-core, in both themes. The state
// names what the page shows, for the error message.
func (p *page) checkAccessibility(state string) {
	p.t.Helper()
	if _, err := exec.LookPath("npm"); err != nil {
		skipWithout(p.t, "npm")
	}
	source, err := axeSource()
	if err != nil {
		p.t.Fatalf("install axe-core: %v", err)
	}
	if !eval[bool](p, "'axe' in window") {
		eval[bool](p, string(source)+";true")
	}
	for _, theme := range []string{"dark", "light"} {
		p.setTheme(theme)
		// Preloading would fetch the style sheets, which the content security policy may forbid.
		for _, finding := range eval[[]string](p, `axe.run({ resultTypes: ['violations'], preload: false }).then(({ violations }) => violations
		  .filter((v) => ['serious', 'critical'].includes(v.impact))
		  .flatMap((v) => v.nodes.map((n) => v.id + ': ' + n.html.slice(0, 200) + ' ' + n.failureSummary)))`) {
			p.t.Errorf("%s, %s theme: %s", state, theme, finding)
		}
	}
}

// checkDialog reports the parts of an open dialog that extend into its padding or beyond the window.
// Every click calls it, so it covers each dialog that a test uses.
func (p *page) checkDialog() {
	p.t.Helper()
	// The evaluation fails while the browser follows a link, and then no dialog is open.
	outside, _ := evaluate[[]string](p, `[...document.querySelectorAll('dialog:modal form')].flatMap((form) => {
	  const { left, right } = form.getBoundingClientRect();
	  return [...form.querySelectorAll(':is(h2, p, code, input, .btn, .pick-text)')].filter((e) => {
	    const box = e.getBoundingClientRect();
	    return box.left < Math.max(0, left) - 1 || box.right > Math.min(innerWidth, right) + 1;
	  }).map((e) => e.textContent || e.name);
	})`)
	if len(outside) > 0 {
		p.t.Errorf("these parts of a dialog do not fit into it: %.80q", outside)
	}
}

// checkWidth reports an error if the page or a dialog is too wide.
func (p *page) checkWidth(state string) {
	p.t.Helper()
	p.waitForFrame()
	p.checkDialog()
	if excess := eval[int](p, "document.documentElement.scrollWidth - document.documentElement.clientWidth"); excess > 0 {
		outside := eval[[]string](p, `[...document.body.querySelectorAll('*')].filter((e) => e.getBoundingClientRect().right > innerWidth)
		  .slice(0, 5).map((e) => e.cloneNode().outerHTML)`)
		p.t.Errorf("%s: the page is %d px wider than its window; these elements extend beyond it: %q", state, excess, outside)
	}
}
