package fencedstore

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"time"
)

const halfWritten = "The crash has probably left a file half written, or has come between two saves that depend on each other. " +
	"Replace a value in one step: write to a temporary file and then rename it, as the skeleton's Disk does."

// crashRemains follows halfWritten if the store fails after a crash, because the check cannot see the cause.
const crashRemains = "If you already do that, check whether the store loads leftover temporary files, such as the .unfinished-* files of an older skeleton's Disk. " +
	"If you append to a log, cut off an incomplete last record at startup."

func crash(t *trial) {
	// This part comes first, while the directory has only a few files to watch.
	f := t.newFile()
	f.write(current, longValue(current), firstWrite)
	crashes := crashAtTruncation(t, f)
	for _, kind := range []writeKind{higherWrite, equalWrite, staleWrite, createWrite} {
		crashes += crashAtEachPoint(t, kind)
	}
	const total, fewestRandom = 30, 5
	random := rand.New(rand.NewPCG(t.job.Seed, 0))
	for range max(total-crashes, fewestRandom) {
		crashAtRandom(t, f, random)
	}
}

func crashAtEachPoint(t *trial, kind writeKind) (crashes int) {
	for n := range maxPoints {
		f, w := kind.prepare(t)
		c, paused := t.pauseAt(point{number: n}, w, func(net.Listener) { t.store.Kill() })
		if !paused {
			t.finishWrite(c, f, w)
			return n
		}
		checkRecovery(t, f, w)
		f.writeAndCheck(w.token, w.value, "The store mishandles the retry of a write that a crash has interrupted. It must cope with whatever that write has left on the disk.")
	}
	return maxPoints
}

// crashAtRandom measures how long a write takes, and crashes at a random moment of the next two writes.
func crashAtRandom(t *trial, f *file, random *rand.Rand) {
	t.forget()
	w, begun := nextLongWrite(f), time.Now()
	f.write(w.token, w.value, "The store rejected the highest token so far. A crash has probably damaged the saved token.")
	timeout := time.After(time.Duration(random.Int64N(2*int64(time.Since(begun)) + 1)))
	for {
		w = nextLongWrite(f)
		c := t.send(w.request())
		select {
		case <-c.done:
			t.forget()
			t.finishWrite(c, f, w)
		case <-timeout:
			t.note("bob gets the lease again, and writes %s with token %d", quote(w.value), w.token)
			checkRecovery(t, f, w)
			return
		}
	}
}

// checkRecovery restarts the store during a write, which may or may not take effect.
func checkRecovery(t *trial, f *file, interrupted write) {
	t.crashed, f.rule = true, ruleDurable
	t.restart("during that write, the store is killed with kill -9, and started again")
	after := *f
	after.record(interrupted)
	switch r := t.read(f.name); {
	case f.matches(r):
		f.checkFence("The interrupted write has removed or lowered the saved token. Never save a lower token, even for a moment. " +
			"Do not overwrite the token's file in place, because a crash can leave that file empty.")
	case after.matches(r):
		f.record(interrupted)
		f.checkFence("After the crash, the store has bob's value but not the token that wrote it, so alice could overwrite it with a lower token. " +
			"The store saves the value before the token, and the crash came between the two. Save the token first, or save both in one file.")
	case r.status == http.StatusOK && r.body == interrupted.value:
		t.fail(ruleDurable, "A stale write has replaced a write that the store had acknowledged.", rejectedWrite)
	case r.status == http.StatusOK && isLongValue(r.body):
		t.fail(ruleDurable, "The store has lost a write that it had acknowledged.",
			"Either the store responds before the value is on the disk, or it appends to a log that an earlier crash has left with an incomplete record.")
	default:
		t.fail(ruleDurable, "The file is neither in its old state nor in its new state.", halfWritten)
	}
}

// nextLongWrite skips a token, so that checkFence can tell the new token from the old token.
func nextLongWrite(f *file) write {
	token := f.highest + 2
	return f.newWrite(token, longValue(token))
}

// longValue returns a value that takes some time to write.
func longValue(token uint64) string {
	return fmt.Sprintf("%-200000send", fmt.Sprintf("version %d", token))
}

// isLongValue reports whether a value is a complete result of longValue.
func isLongValue(value string) bool {
	return len(value) == len(longValue(0)) && strings.HasSuffix(value, "end")
}
