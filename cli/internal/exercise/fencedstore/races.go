package fencedstore

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"runtime"
	"strings"
	"time"
)

const twoSteps = "Alice's token was still valid when the store checked it, " +
	"but bob's write came between that check and her write. The store checks the token and writes in two separate steps. "

func concurrent(t *trial) {
	pausedInRequest(t)
	alice := write{holder: "alice", token: 4, value: "pages 1 to 2"}
	bob := write{holder: "bob", token: 7, value: "pages 1 to 9"}
	// A store may take a shortcut for a new file, or for the token that it has accepted last.
	pausedAtDisk(t, overlap{file: "draft", writes: []write{alice, bob}})
	pausedAtDisk(t, overlap{file: "notes", highest: alice.token, writes: []write{alice, bob}})
	pausedAtDisk(t, overlap{file: "memo", highest: 2, writes: []write{bob, alice}})
	// The first write keeps the lock busy, so that the other two get as far as they can without it.
	pausedAtDisk(t, overlap{file: "plan", highest: 2, writes: []write{alice, bob, alice}})
	pausedAtDisk(t, overlap{file: "list", highest: 2, writes: []write{alice, alice, bob}})

	// A gap without a call of the Disk cannot be held open, so the check also tries many different timings.
	random := rand.New(rand.NewPCG(t.job.Seed, 0))
	const fewest, most = 100, 600
	for round, begun := 0, time.Now(); round < fewest || round < most && time.Since(begun) < 4*time.Second; round++ {
		token := uint64(100 + 10*round)
		alice, bob := write{"alice", report, token, longValue(token)}, write{"bob", report, token + 3, "bob's page"}
		if round%2 == 1 {
			alice.value, bob.value = "alice's page", longValue(bob.token)
		}
		race(t, alice, bob, time.Duration(random.NormFloat64()*float64(300*time.Microsecond)))
	}
}

// pausedInRequest pauses alice after she has sent her token, but before the end of her value.
func pausedInRequest(t *trial) {
	alice, bob := write{"alice", report, 4, "pages 1 to 2"}, write{"bob", report, 7, "pages 1 to 9"}
	resume := make(chan struct{})
	fromAlice := t.sendUntil(alice.request(), resume)
	t.note("alice begins to send a write with token 4, and is paused before its last byte")
	// The store may now check her token. The steps are short, so that a stall does not use up that time.
	for range 30 {
		t.sleep(10 * time.Millisecond)
	}
	t.note("her lease expires, and bob gets the lease with token 7")
	fromBob := t.send(bob.request())
	// A store may make bob wait until alice has finished. That is slow, but safe.
	select {
	case <-fromBob.done:
		t.note("%s → %s", bob, t.awaitWrite(fromBob, bob))
	case <-time.After(time.Second):
		t.note("%s → no response yet", bob)
	}
	close(resume)
	t.note("alice resumes and finishes her request → %s", t.awaitWrite(fromAlice, alice))
	t.bobMustWin(alice, bob, t.awaitWrite(fromBob, bob), twoSteps+"Read the whole request first, and then hold one lock across both steps.")
}

// overlap describes writes to one file, of which the first is paused while the others arrive.
type overlap struct {
	file    string // the prefix of the file's name
	highest uint64 // the token of an earlier write, or 0 if the file is new
	writes  []write
}

// pausedAtDisk plays an overlap once for each pause point of its first write.
func pausedAtDisk(t *trial, o overlap) {
	for point := range maxPoints {
		t.forget()
		file := fmt.Sprintf("%s-%d", o.file, point+1)
		if o.highest != 0 {
			t.mustAccept(write{"alice", file, o.highest, "page 1"}, firstWrite)
		}
		for i := range o.writes {
			o.writes[i].file = file
		}
		var others []*call
		first, paused := t.pauseAt(point, o.writes[0], func(points net.Listener) {
			for _, w := range o.writes[1:] {
				t.note("meanwhile, %s", w)
				c := t.send(w.request())
				runUntilBlocked(points, c)
				others = append(others, c)
			}
			t.note("the paused request continues, and the responses are:")
		})
		if !paused {
			t.awaitWrite(first, o.writes[0])
			return
		}
		t.awaitOverlap(o.writes, append([]*call{first}, others...))
	}
}

// race lets two writes arrive at almost the same moment. Bob's arrives later by lead, which may be
// negative.
func race(t *trial, alice, bob write, lead time.Duration) {
	t.forget()
	endAlice, endBob := make(chan struct{}), make(chan struct{})
	fromAlice, fromBob := t.sendUntil(alice.request(), endAlice), t.sendUntil(bob.request(), endBob)
	t.sleep(2 * time.Millisecond) // the store may now read all but the last bytes
	first, second := endAlice, endBob
	if lead < 0 {
		first, second = second, first
	}
	close(first)
	for begun := time.Now(); time.Since(begun) < lead.Abs(); {
		runtime.Gosched() // timers are too coarse
	}
	close(second)
	t.note("alice's lease has passed to bob, and a write of each arrives at the same moment:")
	t.awaitOverlap([]write{alice, bob}, []*call{fromAlice, fromBob})
}

// awaitOverlap waits for the calls of concurrent writes, and checks that bob's value and token remain.
func (t *trial) awaitOverlap(writes []write, calls []*call) {
	var alice, bob write
	var toBob response
	for i, w := range writes {
		r := t.awaitWrite(calls[i], w)
		t.note("  %s → %s", w, r)
		if w.holder == "bob" {
			bob, toBob = w, r
		} else {
			alice = w
		}
	}
	t.bobMustWin(alice, bob, toBob, twoSteps+"Hold one lock from before you read the highest token until after you have saved the value.")
	t.mustReject(write{"alice", bob.file, bob.token - 1, "one more page"}, ruleAtomic,
		"The store has bob's value, but remembers the lower token of alice's concurrent write. It updates the token and the value in two separate steps. Hold one lock across the check and both updates.")
}

// bobMustWin checks the file after two concurrent writes. In either order, bob's value must remain.
func (t *trial) bobMustWin(alice, bob write, toBob response, hint string) {
	if !toBob.accepted() {
		t.fail(ruleAccept, "The store rejected bob's write, although no higher token exists.", "Concurrent requests probably share a variable without a lock.")
	}
	switch r := t.read(bob.file); {
	case r.status == http.StatusOK && r.body == bob.value:
	case r.status == http.StatusOK && r.body == alice.value:
		t.fail(ruleAtomic, "Alice's write came after bob's, although her token is lower.", hint)
	default:
		t.fail(ruleAtomic, "The file contains neither alice's value nor bob's, so the two writes were mixed.", "Hold one lock while you check the token and write the file.")
	}
}

const halfWritten = "The crash has probably left a file half written. Write to a temporary file and then rename it, as the skeleton's Disk does."

func crash(t *trial) {
	random := rand.New(rand.NewPCG(t.job.Seed, 0))
	token := uint64(10)
	morePoints := true
	for round := range 40 {
		t.forget()
		next := func() write { token += 2; return write{"bob", report, token, longValue(token)} }
		acknowledged, begun := next(), time.Now()
		t.mustAccept(acknowledged, "The store rejected the highest token so far. A crash has probably damaged the saved token.")
		took := time.Since(begun)

		// Each write has a higher token. The first rounds crash at each pause point in turn, and the
		// others at a random moment of the next two writes.
		var interrupted write
		if morePoints && round < maxPoints {
			w := next()
			c, paused := t.pauseAt(round, w, func(net.Listener) { t.store.Kill() })
			if paused {
				interrupted = w
			} else if t.awaitWrite(c, w).accepted() {
				acknowledged = w
			}
			morePoints = paused
		}
		timeout := time.After(time.Duration(random.Int64N(2*int64(took) + 1)))
		for interrupted.token == 0 {
			w := next()
			c := t.send(w.request())
			select {
			case <-c.done:
				if t.awaitWrite(c, w).accepted() {
					acknowledged = w
				}
			case <-timeout:
				interrupted = w
			}
		}
		t.forget()
		t.note("%s → 204 accepted", acknowledged)
		t.note("bob gets the lease again, and writes %s with token %d", quote(interrupted.value), interrupted.token)
		t.crashed = true
		t.restart("during that write, the store is killed with kill -9, and started again")

		current := acknowledged
		switch r := t.read(report); {
		case r.status == http.StatusOK && r.body == interrupted.value:
			current = interrupted
		case r.status == http.StatusOK && r.body == acknowledged.value:
		case r.status == http.StatusOK && isLongValue(r.body):
			t.fail(ruleDurable, "The store has lost a write that it had acknowledged.", "It responds before the value is on the disk.")
		default:
			t.fail(ruleDurable, "The file has neither the old value nor the new one.", halfWritten)
		}
		t.mustReject(write{"alice", report, current.token - 1, "an old page"}, ruleDurable,
			"After the crash, the store has bob's value but not the token that wrote it, so alice could overwrite it with a lower token. "+
				"The store saves the value before the token, and the crash came between the two. Save the token first, or save both in one file.")
	}
}

// longValue returns a value that takes some time to write.
func longValue(token uint64) string {
	return fmt.Sprintf("%-200000send", fmt.Sprintf("version %d", token))
}

// isLongValue reports whether a value is a complete result of longValue.
func isLongValue(value string) bool {
	return len(value) == len(longValue(0)) && strings.HasSuffix(value, "end")
}
