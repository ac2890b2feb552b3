package fencedstore

import (
	"cmp"
	"net"
	"slices"
)

const killed = "the store is killed with kill -9, and started again with the same directory"

func restart(t *trial) {
	for _, kind := range []writeKind{higherWrite, equalWrite, createWrite} {
		restartAfterResponse(t, kind)
	}
	restartInEveryState(t)
	restartAfterOverlap(t, func(f *file) *file { return f },
		"Two writes reached the disk in a different order than the memory. Hold the lock until you have saved the token and the value.")
	restartAfterOverlap(t, func(f *file) *file { return &file{t: t, name: f.name + "b"} },
		"Writes to different files share something, such as one file with all tokens. A lock for each name does not protect what they share.")
	// A cache is empty after a restart, so a read may now take a different path.
	writeDuringRead(t, func() *file {
		f := t.newFileAt(4)
		t.restart(killed)
		return f
	})
}

// restartAfterResponse kills the store as soon as it has acknowledged a write.
func restartAfterResponse(t *trial, kind writeKind) {
	f, w := kind.prepare(t)
	t.finishWrite(t.killAfterResponse(w), f, w)
	t.restart(killed)
	f.rule = ruleDurable
	f.checkFence("The store rejects this write before a restart, but not after it. It had the highest token only in memory when it responded, or does not load it from the disk. Save the token before you respond, and load it before you compare.")
	f.checkValue(ruleDurable, "The store has lost a write that it had acknowledged. Save the value in the directory before you respond.")
}

// restartInEveryState makes each kind of request the first that a file receives after a restart. All
// files share the restarts, because a store may take long to start.
func restartInEveryState(t *trial) {
	var all []*file
	var firstRequests []func() // one for each file
	add := func(f *file, firstRequest func()) {
		all = append(all, f)
		firstRequests = append(firstRequests, firstRequest)
	}
	const notLoaded = "After a restart, the store does not have the token and the value that it had before. Save them for every file, and load them whether a read or a write comes first."
	for _, s := range slices.Concat(states, contents) {
		f, hint := s.newFile(t), cmp.Or(s.hint, notLoaded)
		f.setAside()
		add(f, func() {
			f.checkValue(ruleDurable, hint)
			f.checkFence(hint)
			f.write(max(f.highest, current), "pages 1 to 9", hint)
		})
	}
	for _, s := range states {
		for _, token := range nextTokens {
			f := s.newFile(t)
			f.setAside()
			add(f, func() { f.writeAndCheck(token, "pages 1 to 9", cmp.Or(s.hint, notLoaded)) })
		}
	}
	for _, f := range writeSimilarNames(t) {
		add(f, func() { f.check(confusedNames) })
	}

	t.forget()
	t.note("files with many kinds of names, tokens and values are written")
	t.restart(killed)
	for i, f := range all {
		f.rule = ruleDurable
		f.resume("other files are written; then " + killed)
		firstRequests[i]()
		f.setAside()
	}
	t.restart(killed)
	for _, f := range all {
		f.resume("other files are written; then " + killed)
		f.check("The file survived one restart, but not two. The store overwrites what an earlier run has saved, or does not save the changes to a file that it has loaded.")
	}
}

// restartAfterOverlap pauses a write before each of its saves, while a write with a higher token
// arrives for the file that target selects. The store's memory may hide the damage until a restart.
func restartAfterOverlap(t *trial, target func(paused *file) *file, hint string) {
	for n := range maxPoints {
		f := t.newFile()
		other := target(f)
		alice, bob := write{"alice", f.name, 4, "pages 1 to 2"}, write{"bob", other.name, 7, "pages 1 to 9"}
		var fromBob *call
		fromAlice, paused := t.pauseAt(point{n, beforeSave}, alice, func(points net.Listener) { fromBob = t.sendMeanwhile(points, bob) })
		toAlice := t.awaitWrite(fromAlice, alice)
		if !paused {
			return
		}
		t.note("alice's request continues → %s", toAlice)
		if toAlice.accepted() {
			f.record(alice)
		}
		t.finishWrite(fromBob, other, bob)
		t.restart(killed)
		f.rule, other.rule = ruleDurable, ruleDurable
		other.check(hint)
		f.check(hint)
	}
}
