//go:build unix

package conformance

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"
)

var contentionTime = flag.Duration("contend", 30*time.Second, "how long the clients compete in TestClients_NeverHoldALeaseTogether")

// All drivers compete for one lease while leaders are killed and paused.
//
// A critical section begins when a driver reports a grant. It ends when the test sends the release,
// or when the driver says that the lease is lost. Some holders are cut off and never release, so
// that their grants expire while other clients wait. Each grant must have a higher token than all
// earlier grants, and must begin after every other critical section has ended.
func TestClients_NeverHoldALeaseTogether(t *testing.T) {
	if !*full {
		t.Skip("needs the flag -full")
	}
	drivers := allDrivers(t)
	if len(drivers) == 1 {
		drivers = append(drivers, drivers[0], drivers[0])
	}
	c := &contest{random: rand.New(rand.NewPCG(1, 1))}
	r := runScenario(t, Scenario{Name: "contention", run: func(t *trial) { c.run(t, drivers) }}, drivers[0])
	if r.Failure != "" {
		t.Fatal(explain(r))
	}
	t.Logf("%v: %d leaders killed, %d paused; %d grants expired under a holder that was cut off; %d acquires failed",
		*contentionTime, c.kills, c.pauses, c.expiries, c.failures)
	for i, h := range c.holders {
		t.Logf("%s: %d critical sections", filepath.Base(drivers[i]), h.sections)
		if h.sections == 0 {
			t.Errorf("%s never held the lease", drivers[i])
		}
	}
	if c.kills == 0 || c.pauses == 0 || c.expiries == 0 {
		t.Error("a kind of fault never happened")
	}
}

type contest struct {
	t       *trial
	random  *rand.Rand
	holders []*contender
	token   uint64 // the latest token that a driver has reported

	nextFault time.Time
	repair    func() // ends the current fault of a node, if there is one

	sections, kills, pauses, expiries, failures int
}

// contender is either waiting for the reply to an acquire, or in a critical section.
type contender struct {
	d        *driver
	waiting  int // ID of the acquire; 0 in a critical section
	grant    grant
	until    time.Time // when the critical section ends, unless the holder is cut off
	cutOff   bool
	sections int
}

const contestTTL = 2 * time.Second

func (c *contest) run(t *trial, drivers []string) {
	c.t = t
	for _, path := range drivers {
		d := t.startDriverOn(t.newNetwork(t.cluster.Nodes), []string{path}, command{})
		c.holders = append(c.holders, &contender{d: d})
	}
	for _, h := range c.holders {
		h.wait()
	}
	c.nextFault = time.Now().Add(2 * time.Second)
	for end := time.Now().Add(*contentionTime); time.Now().Before(end); t.sleep(5 * time.Millisecond) {
		for _, h := range c.holders {
			c.advance(h)
		}
		if time.Now().After(c.nextFault) {
			c.changeFault()
		}
	}
}

func (h *contender) wait() { h.waiting = h.d.acquire(job, contestTTL, longWaitTime) }

func (c *contest) advance(h *contender) {
	if h.waiting == 0 {
		if !h.cutOff && time.Now().After(h.until) {
			h.d.send(command{Op: "release", Of: h.grant.id}) // it may fail during a failover
			h.wait()
		}
		return
	}
	switch r, ok := h.d.take(h.waiting); {
	case !ok:
	case r.Type == "acquired":
		c.enter(h, h.d.grantOf(r))
	default:
		c.failures++
		h.wait()
	}
}

// enter begins a critical section, and checks that every other section has ended.
func (c *contest) enter(h *contender, g grant) {
	if g.token <= c.token {
		c.t.failf("%s reported token %d after token %d had been reported.", h.d.name, g.token, c.token)
	}
	for _, other := range c.holders {
		if other.waiting != 0 {
			continue
		}
		other.grant.mustBeLost(other.grant.state(), g.token, fmt.Sprintf("The sections of %s and %s overlap.", other.d.name, h.d.name))
		if other.cutOff {
			c.expiries++
			other.cutOff = false
			other.d.network.heal()
		}
		other.wait()
	}
	c.token, h.grant, h.waiting = g.token, g, 0
	h.until = time.Now().Add(time.Duration(c.random.IntN(300)) * time.Millisecond)
	h.sections++
	switch c.sections++; c.sections % 13 { // 13 is prime, so these cases rotate through all holders
	case 3:
		h.cutOff = true
		h.d.network.cutOff()
	case 9:
		h.until = h.until.Add(contestTTL) // hold the lease for longer than its TTL, which requires renewals
	}
}

// changeFault alternates between a faulty leader and a healthy cluster.
func (c *contest) changeFault() {
	cluster := c.t.cluster
	switch {
	case c.repair != nil:
		c.repair()
		c.repair = nil
	case c.kills == c.pauses:
		n := cluster.leader()
		cluster.kill(n)
		c.kills, c.repair = c.kills+1, func() { cluster.start(n) }
	default:
		n := cluster.leader()
		cluster.pause(n)
		c.pauses, c.repair = c.pauses+1, func() { cluster.resume(n) }
	}
	c.nextFault = time.Now().Add(time.Second + time.Duration(c.random.IntN(5000))*time.Millisecond)
}
