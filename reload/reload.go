package reload

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Period is how long it takes at most until a change is noticed, and taken.
const Period = time.Second

// writeTime is how long new contents must stay as they are before they are taken. Whoever
// writes into a file, instead of replacing it, may have written half of it.
const writeTime = 50 * time.Millisecond

// Files are taken together, as a whole or not at all.
type Files struct {
	What  string // they are, for the log: "keys", …
	Names []string
	// Take puts the contents in force, in the order of the names, or says why it cannot.
	// Then what was in force stays, and the files are tried again at the next look: one of
	// several may be new already, and the others not yet.
	Take   func(contents [][]byte) error
	Logger hclog.Logger

	taken  [][]byte // the contents in force
	reason string   // why later ones are not, as it was logged

	requests chan struct{} // from Reload to Follow
	failures atomic.Uint64
}

// Failures counts the looks that found something new which could not be used.
func (f *Files) Failures() uint64 { return f.failures.Load() }

// Load is the first look.
func (f *Files) Load() error {
	f.requests = make(chan struct{}, 1)
	contents, err := f.read()
	if err == nil {
		err = f.Take(contents)
	}
	if err == nil {
		f.taken = contents
	}
	return err
}

// Follow looks again and again until ctx ends. [Files.Load] comes before it.
func (f *Files) Follow(ctx context.Context) {
	for {
		select {
		case <-time.After(Period - writeTime):
			f.reloadIfChanged()
		case <-f.requests:
			f.reason = "" // whoever asked should find the outcome in the log
			f.reloadIfChanged()
		case <-ctx.Done():
			return
		}
	}
}

// Reload makes [Files.Follow] check the files immediately, and does not wait for the result. If the
// files cannot be used, the reason is logged even if it has been logged before.
func (f *Files) Reload() {
	select {
	case f.requests <- struct{}{}:
	default: // a check that has not begun yet is pending
	}
}

func (f *Files) reloadIfChanged() {
	contents, err := f.read()
	if err == nil && equal(contents, f.taken) {
		if f.reason != "" {
			f.reason = ""
			f.Logger.Info("the files hold the "+f.What+" in force again", "files", f.Names)
		}
		return
	}
	if err == nil {
		time.Sleep(writeTime)
		if again, err := f.read(); err != nil || !equal(contents, again) {
			return // the next look finds what has become of it
		}
		err = f.Take(contents)
	}
	if err != nil {
		f.failures.Add(1)
	}
	switch {
	case err == nil:
		f.taken, f.reason = contents, ""
		f.Logger.Info("new "+f.What+" in force", "files", f.Names)
	case err.Error() != f.reason: // once, not every second
		f.reason = err.Error()
		f.Logger.Error("new "+f.What+" cannot be used, the old ones stay in force", "reason", err)
	}
}

func equal(a, b [][]byte) bool { return slices.EqualFunc(a, b, bytes.Equal) }

func (f *Files) read() ([][]byte, error) {
	contents := make([][]byte, len(f.Names))
	for i, name := range f.Names {
		var err error
		if contents[i], err = ReadFile(name); err != nil {
			return nil, err
		}
	}
	return contents, nil
}
