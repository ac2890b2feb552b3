package browser_test

import (
	"bufio"
	"context"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp/kb"
)

// Lab 3: a holder is stopped for longer than its TTL, and wakes up. The panel of time shows
// what it believed beside what the log says, and for how long it was wrong.
func TestPause(t *testing.T) {
	c := startCluster(t, 3)
	leader := c.leader(t)
	p := open(t, c.url(leader)+"/#open=time&prefix=jobs/count")
	p.waitForText(t, "#no-lanes", "leasehold hold jobs/count")

	alice := hold(t, leader, "alice", "--work", "3s")
	alice.waitFor(t, `"event":"read"`) // and now it works, for long enough to be stopped before it writes
	alice.signal(t, syscall.SIGSTOP)
	bob := hold(t, leader, "bob", "--wait", "10m")
	p.waitForText(t, ".client", "alice")
	bob.waitFor(t, `"event":"held"`)
	p.waitForText(t, ".client", "bob")
	p.waitForText(t, ".client .overlap", "overlap?")
	alice.signal(t, syscall.SIGCONT)
	alice.waitFor(t, `"event":"refused"`)
	p.waitFor(t, `/^[\d,]+ ms$/.test(document.querySelector('.client .wrong')?.innerText)`)

	// From moment to moment, back to the late write and the entry that had ended the grant.
	p.tabTo(t, "#lanes")
	for _, want := range []string{"alice still used token", "the grant of alice is over (expired)"} {
		for range 20 {
			if strings.Contains(eval[string](t, p, "document.getElementById('moment').innerText"), want) {
				break
			}
			p.press(t, kb.ArrowLeft)
		}
		p.waitForText(t, "#moment", want)
	}
	p.waitForText(t, "#moment", "By the log bob holds jobs/count. alice still believes in token")

	// Nearer, to the beginning, and back to now.
	p.press(t, "++")
	p.waitFor(t, "document.getElementById('span').value === '10'")
	p.waitFor(t, "(document.getElementById('lanes').scrollLeft = 0, !document.getElementById('to-now').hidden)")
	p.waitForText(t, ".leaders", "not known")
	p.tabTo(t, "#to-now")
	p.press(t, kb.Enter)
	p.waitFor(t, "document.getElementById('to-now').hidden")
	p.waitForText(t, ".client", "bob")

	// The story says that it is filtered, and has the write although the register has another name.
	eval[bool](t, p, "document.getElementById('story').open = true")
	p.waitForText(t, "#events", "was refused for pages")
	p.waitForText(t, "#filtered", "jobs/count")
	p.tabTo(t, "#show-all")
	p.press(t, kb.Enter)
	p.waitFor(t, "document.getElementById('filtered').hidden && !location.hash.includes('prefix')")
}

// holder is a process that holds jobs/count.
type holder struct {
	*exec.Cmd
	lines *bufio.Scanner
}

func hold(t *testing.T, leader *node, name string, flags ...string) *holder {
	t.Helper()
	args := []string{"hold", "--json", "--server", leader.address, "--holder", name, "--ttl", "1s", "--count", "pages"}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	h := &holder{Cmd: exec.CommandContext(ctx, program, append(append(args, flags...), "jobs/count")...)}
	out, err := h.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	h.lines = bufio.NewScanner(out)
	if err := h.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		_ = h.Wait() // it was killed
	})
	return h
}

// waitFor reads what it says up to a line with a text.
func (h *holder) waitFor(t *testing.T, text string) {
	t.Helper()
	for h.lines.Scan() {
		if strings.Contains(h.lines.Text(), text) {
			return
		}
	}
	t.Fatalf("it ended and has not said %s: %v", text, h.lines.Err())
}

func (h *holder) signal(t *testing.T, s syscall.Signal) {
	t.Helper()
	if err := h.Process.Signal(s); err != nil {
		t.Fatal(err)
	}
}
