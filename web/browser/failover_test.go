package browser_test

import (
	"testing"
	"time"
)

// watch notes when the headline names another leader and when a node turns grey, by the time
// of day. It also notes by how much this machine let the page's own timers be late.
const watch = `(() => {
  const seen = window.seen = { leader: 0, grey: 0, late: 0 };
  const before = document.querySelector('#headline h1').textContent.split(' ')[0];
  new MutationObserver(() => {
    const [who, verb] = document.querySelector('#headline h1').textContent.split(' ');
    if (verb === 'leads,' && who !== before && who !== 'Nobody') seen.leader ||= Date.now();
    if (document.querySelector('#nodes .silent')) seen.grey ||= Date.now();
  }).observe(document.body, { subtree: true, childList: true, characterData: true, attributes: true });
  let due = Date.now() + 50;
  setInterval(() => { seen.late = Math.max(seen.late, Date.now() - due); due = Date.now() + 50; }, 50);
  return true;
})()`

// The page outlives the node that it came from. Within a second it shows who leads now, and
// within three that the old leader is dead.
func TestFailover(t *testing.T) {
	c := startCluster(t, 3)
	old := c.leader(t)
	p := open(t, c.url(old))
	p.waitForText(t, "#headline", "3 of 3 nodes answer.")

	p.mayFail(c.url(old))
	eval[bool](t, p, watch)
	killed := time.Now()
	old.kill()
	leader := c.leader(t)
	elected := time.Now()
	p.waitFor(t, "seen.leader && seen.grey")
	p.waitForText(t, "#headline", leader.id+" leads")
	p.waitForText(t, "#headline", "2 of 3 nodes answer.")

	since := func(moment string, begin time.Time) time.Duration {
		return time.UnixMilli(eval[int64](t, p, "seen[%s]", moment)).Sub(begin).Round(time.Millisecond)
	}
	late := time.Duration(eval[int64](t, p, "seen.late")) * time.Millisecond
	shown, grey := since("leader", elected), since("grey", killed)
	t.Logf("%s leads, shown after %v; %s grey after %v; timers up to %v late", leader.id, shown, old.id, grey, late)
	if shown > time.Second+late {
		t.Errorf("the new leader was shown %v after its election, want 1s at most", shown)
	}
	if grey > 3*time.Second+late {
		t.Errorf("the dead node was grey after %v, want 3s at most", grey)
	}

	// It still acts, and hears the node when it is back.
	p.submit(t, "acquire", map[string]string{"name": "jobs/after", "holder": "alice"})
	p.waitForText(t, "#result", "alice holds jobs/after")
	p.waitForText(t, "#rows .holder", "alice")
	p.waitForText(t, ".log[data-key="+old.id+"] small", "as last seen")
	p.waitForText(t, ".log[data-key="+old.id+"] i:last-child", "?")
	old.start(t)
	p.waitForText(t, "#headline", "3 of 3 nodes answer.")
	p.waitFor(t, "!document.querySelector('.log small')")
}

// The page says whom a cluster of five awaits, what it can bear, and what to do when that was too much.
func TestFiveNodes(t *testing.T) {
	c := newCluster(t, 5)
	first := c.nodes[4]
	first.start(t)
	for deadline := time.Now().Add(30 * time.Second); c.ask(first, "GET", "/v1/status", nil, nil) != nil; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s does not answer after 30 s", first.id)
		}
	}
	p := open(t, c.url(first))
	p.waitFor(t, "document.getElementById('ring').textContent === 'n1awaitedn2awaitedn3awaitedn4awaitedn5starting'")
	p.waitFor(t, "[...document.querySelectorAll('#ring .word')].every((e) => e.getBoundingClientRect().bottom <= e.ownerSVGElement.getBoundingClientRect().bottom)")
	p.mayFail(c.url(first)) // a node shuts its page out until it knows the members
	for _, n := range c.nodes[:4] {
		p.mayFail(c.url(n))
		n.start(t)
	}
	c.acquire(t, "jobs/a", "alice")
	p.waitForText(t, "#headline", "5 of 5 nodes answer. 1 lease,")
	for i, shows := range []string{"4 of 5 nodes answer.", "3 of 5 nodes answer.", "NO QUORUM: 2 of 5 nodes answer."} {
		c.nodes[i].kill()
		p.waitForText(t, "#headline", shows)
	}
	p.waitForText(t, "#headline", "Nothing is granted, renewed, released or expired. Bring back n1 or n2 or n3.")
	p.waitForText(t, "#rows .ttl", "stopped")
	c.nodes[0].start(t)
	p.waitForText(t, "#headline", "3 of 5 nodes answer. 1 lease,")
}
