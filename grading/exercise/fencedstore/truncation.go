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
		before := listFiles(t.dir)
		w := nextLongWrite(f)
		c := t.send(w.request())
		if path := before.awaitShrinking(c); path != "" {
			t.store.Kill()
			t.note("%s, and the file %s on the disk becomes shorter", w, filepath.Base(path))
			checkRecovery(t, f, w)
			crashes++
			w = nextLongWrite(f) // begins the next story
			c = t.send(w.request())
		}
		t.forget()
		t.finishWrite(c, f, w)
		if !mayOverwrite(before, listFiles(t.dir)) {
			break
		}
	}
	return crashes
}

// listing describes the files below a directory at one moment, by path.
type listing map[string]fs.FileInfo

func listFiles(dir string) listing {
	l := make(listing)
	// The function ignores errors, because the store may remove a file at any time.
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			l[path] = info
		}
		return nil
	})
	return l
}

// awaitShrinking returns the path of a file that becomes shorter before the call has finished, or "".
func (l listing) awaitShrinking(c *call) string {
	for begun := time.Now(); !c.finished() && time.Since(begun) < time.Second; {
		for path, before := range l {
			if now, err := os.Stat(path); err == nil && now.Size() < before.Size() {
				return path
			}
		}
		runtime.Gosched() // timers are too coarse
	}
	return ""
}

func (l listing) size() (total int64) {
	for _, info := range l {
		total += info.Size()
	}
	return total
}

// mayOverwrite reports whether a write has neither kept the old value, as a log does, nor replaced
// every file that has content.
func mayOverwrite(before, after listing) bool {
	if after.size()-before.size() >= int64(len(longValue(0))) {
		return false
	}
	for path, info := range before {
		if info.Size() > 0 && os.SameFile(info, after[path]) {
			return true
		}
	}
	return false
}
