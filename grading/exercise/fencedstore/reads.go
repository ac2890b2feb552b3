package fencedstore

import "net"

// readDuringWrite reads a file at each pause point of a write.
func readDuringWrite(t *trial, kind writeKind) {
	for n := range maxPoints {
		f, w := kind.prepare(t)
		before := *f
		var reading *call
		writing, paused := t.pauseAt(point{number: n}, w, func(points net.Listener) { reading = t.sendMeanwhile(points, read{f.name}) })
		t.finishWrite(writing, f, w)
		if !paused {
			return
		}
		t.finishRead(reading, &before, f)
	}
}

// writeDuringRead writes a file at each pause point of a read. It calls prepare for each new file.
func writeDuringRead(t *trial, prepare func() *file) {
	for n := range maxPoints {
		f := prepare()
		before, w := *f, f.newWrite(current, "pages 1 to 9")
		var writing *call
		reading, paused := t.pauseAt(point{number: n}, read{f.name}, func(points net.Listener) { writing = t.sendMeanwhile(points, w) })
		if !paused {
			t.await(reading, read{f.name}.String())
			return
		}
		t.finishWrite(writing, f, w)
		t.finishRead(reading, &before, f)
		f.check("The paused read has put an outdated token or value into the store's memory. A read that fills a cache must hold the same lock as a write, from before it loads the file.")
	}
}

// finishRead waits for a read that has overlapped a write, and may see the file before or after it.
func (t *trial) finishRead(c *call, before, after *file) {
	r := t.await(c, read{after.name}.String())
	t.note("the read finishes → %s", r)
	if !before.matches(r) && !after.matches(r) {
		t.fail(ruleAtomic, "The read returned neither the state of the file before the write nor its state afterwards.",
			"A read can see an unfinished write. Check the token first and then change the value in one step, or let reads take the lock too.")
	}
}
