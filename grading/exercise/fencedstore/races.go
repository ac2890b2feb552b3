package fencedstore

import (
	"math/rand/v2"
	"net"
	"net/http"
	"runtime"
	"time"
)

const twoSteps = "Alice's token was still valid when the store checked it, " +
	"but bob's write came between that check and her write. The store checks the token and writes in two separate steps. "

func concurrent(t *trial) {
	begun := time.Now()
	pausedInRequest(t)
	alice := write{holder: "alice", token: 4, value: "pages 1 to 2"}
	bob := write{holder: "bob", token: 7, value: "pages 1 to 9"}
	// A store may take a shortcut for a new file, or for the token that it has accepted last.
	for _, highest := range []uint64{0, alice.token} {
		pausedAtDisk(t, overlap{highest, []write{alice, bob}})
		pausedAtDisk(t, overlap{highest, []write{bob, alice}})
	}
	// The first write keeps the lock busy, so that the other two get as far as they can without it.
	pausedAtDisk(t, overlap{highest: 2, writes: []write{alice, bob, alice}})
	pausedAtDisk(t, overlap{highest: 2, writes: []write{alice, alice, bob}})
	pausedBesideOtherFile(t)

	readDuringWrite(t, staleWrite)
	readDuringWrite(t, createWrite)
	readDuringWrite(t, higherWrite)
	writeDuringRead(t, t.newFile)
	writeDuringRead(t, func() *file { return t.newFileAt(alice.token) })

	// A gap without a call of the Disk cannot be held open, so the check also tries many different timings.
	// A store without pause points has used little time so far, and gets the most rounds.
	budget := max(4*time.Second-time.Since(begun), 2*time.Second)
	deadline := time.Now().Add(budget)
	random := rand.New(rand.NewPCG(t.job.Seed, 0))
	const fewest, most = 40, 600
	for round := 0; round < fewest || round < most && time.Now().Before(deadline); round++ {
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
	highest uint64 // the token of an earlier write, or 0 if the file is new
	writes  []write
}

// pausedAtDisk plays an overlap once for each pause point of its first write.
func pausedAtDisk(t *trial, o overlap) {
	for n := range maxPoints {
		f := t.newFile()
		if o.highest != 0 {
			t.mustAccept(write{"alice", f.name, o.highest, "page 1"}, firstWrite)
		}
		for i := range o.writes {
			o.writes[i].file = f.name
		}
		var others []*call
		first, paused := t.pauseAt(point{number: n}, o.writes[0], func(points net.Listener) {
			for _, w := range o.writes[1:] {
				others = append(others, t.sendMeanwhile(points, w))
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

// pausedBesideOtherFile pauses a write after each of its saves, while another file is written.
func pausedBesideOtherFile(t *trial) {
	const hint = "Writes to different files share something, such as the name of a temporary file. A lock for each name does not protect what they share."
	for n := range maxPoints {
		f := t.newFile()
		other := &file{t: t, name: f.name + "b"}
		alice, bob := write{"alice", f.name, 4, "pages 1 to 2"}, write{"bob", other.name, 7, "pages 1 to 9"}
		var fromBob *call
		fromAlice, paused := t.pauseAt(point{n, afterSave}, alice, func(points net.Listener) { fromBob = t.sendMeanwhile(points, bob) })
		t.finishWrite(fromAlice, f, alice)
		if !paused {
			return
		}
		t.finishWrite(fromBob, other, bob)
		f.check(hint)
		other.check(hint)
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
		t.fail(ruleAccept, "The store rejected bob's write, although no higher token exists.", "Concurrent requests probably share a variable without a lock, or the store rejects a write instead of waiting for the lock.")
	}
	switch r := t.read(bob.file); {
	case r.status == http.StatusOK && r.body == bob.value:
	case r.status == http.StatusOK && r.body == alice.value:
		t.fail(ruleAtomic, "Alice's write came after bob's, although her token is lower.", hint)
	default:
		t.fail(ruleAtomic, "The file contains neither alice's value nor bob's, so the two writes were mixed.", "Hold one lock while you check the token and write the file.")
	}
}
