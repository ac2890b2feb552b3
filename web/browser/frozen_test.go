package browser_test

import (
	"syscall"
	"testing"
)

// A frozen leader keeps the connections that it has, and answers nothing on them. The page goes
// on with the next leader, and gets from that how long a lease lasts.
func TestFrozenLeader(t *testing.T) {
	c := startCluster(t, 3)
	old := c.leader(t)
	p := open(t, c.url(old)+"/#open=leases,time")
	p.waitForText(t, "#headline", "3 of 3 nodes answer.")

	p.mayFail(c.url(old))
	if err := old.process.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	eval[bool](t, p, "document.getElementById('prefix').dispatchEvent(new Event('input'))") // it lists the leases anew
	p.waitFor(t, "((title) => title.includes(' leads') && !title.startsWith(%s))(document.querySelector('#headline h1').textContent)", old.id)
	p.waitForText(t, "#headline", "Nobody led for at most")
	p.waitForText(t, ".troubles", "no sign of a leader")
	p.submit(t, "acquire", map[string]string{"name": "jobs/after", "holder": "alice"})
	p.waitForText(t, "#rows .ttl", " s")
}
