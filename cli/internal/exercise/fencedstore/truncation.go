package fencedstore

import (
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"time"
)

// crashAtTruncation finds a store that bypasses the Disk and overwrites a file in place. That file is
// incomplete so briefly that a random crash rarely hits the moment, so the check watches its size. The
// size only selects the moment of the crash, which a correct store survives like any other.
func crashAtTruncation(t *trial, f *file) (crashes int) {
	const mostWrites, mostCrashes = 100, 10
	for writes := 0; writes < mostWrites && crashes < mostCrashes; writes++ {
		path, before := largestFile(t.dir)
		if before == nil {
			break
		}
		w := nextLongWrite(f)
		c := t.send(w.request())
		if shrinksDuring(c, path, before.Size()) {
			t.store.Kill()
			t.note("%s, and the file %s on the disk becomes shorter", w, filepath.Base(path))
			checkRecovery(t, f, w)
			crashes++
			w = nextLongWrite(f) // begins the next story
			c = t.send(w.request())
		}
		t.forget()
		t.finishWrite(c, f, w)
		if !overwritten(path, before) {
			break
		}
	}
	return crashes
}

// largestFile returns the largest file below dir. If there is no file, largest is nil.
func largestFile(dir string) (path string, largest fs.FileInfo) {
	// The function ignores errors, because the store may remove a file at any time.
	_ = filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		if err != nil || info.IsDir() {
			return nil
		}
		if largest == nil || info.Size() > largest.Size() {
			path, largest = name, info
		}
		return nil
	})
	return path, largest
}

// shrinksDuring reports whether a file falls below size before the call has finished.
func shrinksDuring(c *call, path string, size int64) bool {
	for begun := time.Now(); !c.finished() && time.Since(begun) < time.Second; {
		if info, err := os.Stat(path); err == nil && info.Size() < size {
			return true
		}
		runtime.Gosched() // timers are too coarse
	}
	return false
}

// overwritten reports whether a write has neither replaced a file nor appended its value to it.
func overwritten(path string, before fs.FileInfo) bool {
	after, err := os.Stat(path)
	if err != nil || !os.SameFile(before, after) {
		return false
	}
	return after.Size()-before.Size() < int64(len(longValue(0)))
}
