package reload

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Period is the maximum time until a change is detected and applied.
const Period = time.Second

// writeTime is how long new contents must stay unchanged before they are applied. A file that is
// edited in place may be only half written when it is read.
const writeTime = 50 * time.Millisecond

// Files is a group of files whose contents are applied together or not at all.
type Files struct {
	What  string // describes the files in log messages, such as "keys"
	Names []string
	// Take applies the contents, which are in the order of Names. If it returns an error, the
	// previous contents stay in use and the next poll retries, because only some of the files may
	// have been replaced so far.
	Take   func(contents [][]byte) error
	Logger hclog.Logger

	taken  [][]byte // the contents in use
	reason string   // the most recently logged reload error

	requests chan struct{} // from Reload to Follow
	failures atomic.Uint64
}

// Failures returns the number of failed reload attempts.
func (f *Files) Failures() uint64 { return f.failures.Load() }

// Load reads and applies the files for the first time.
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

// Follow polls the files and applies changes until ctx ends. [Files.Load] must be called first.
func (f *Files) Follow(ctx context.Context) {
	for {
		select {
		case <-time.After(Period - writeTime):
			f.reloadIfChanged()
		case <-f.requests:
			f.reason = "" // log the result of an explicit reload, even if it is unchanged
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
			f.Logger.Info("the files match the "+f.What+" in use again", "files", f.Names)
		}
		return
	}
	if err == nil {
		time.Sleep(writeTime)
		if again, err := f.read(); err != nil || !equal(contents, again) {
			return // still changing; the next poll retries
		}
		err = f.Take(contents)
	}
	if err != nil {
		f.failures.Add(1)
	}
	switch {
	case err == nil:
		f.taken, f.reason = contents, ""
		f.Logger.Info("reloaded the "+f.What, "files", f.Names)
	case err.Error() != f.reason: // log each error once, not every second
		f.reason = err.Error()
		f.Logger.Error("cannot reload the "+f.What+"; the previous "+f.What+" stay in use", "reason", err)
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
