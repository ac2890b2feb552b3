package keys

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"leasehold/internal/nonblock"
	"leasehold/internal/reload"
	"leasehold/internal/utf8text"
)

// File is a keys file that is reloaded when it changes. If the new contents are invalid, the
// previous keys stay in use.
type File struct {
	ring   atomic.Pointer[Ring]
	files  *reload.Files
	cancel context.CancelFunc
}

// Open loads the file, and reloads it on every change until Close.
func Open(path string, logger hclog.Logger) (*File, error) {
	f := new(File)
	f.ring.Store(new(Ring))
	files := &reload.Files{What: "keys", Names: []string{path}, Logger: logger, Take: func(contents [][]byte) error {
		ring, err := Parse(contents[0])
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		gone := ring.replace(f.Ring())
		f.ring.Store(ring)
		for _, k := range gone { // after the swap, so that new requests cannot find these keys
			k.end()
		}
		return nil
	}}
	if err := files.Load(); err != nil {
		return nil, fmt.Errorf("cannot read the API keys: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	f.files, f.cancel = files, cancel
	go files.Follow(ctx)
	return f, nil
}

// Ring returns the current keys.
func (f *File) Ring() *Ring { return f.ring.Load() }

// Failures returns the number of failed reload attempts.
func (f *File) Failures() uint64 { return f.files.Failures() }

// Reload starts a check of the file immediately. It does nothing for a nil File.
func (f *File) Reload() {
	if f != nil {
		f.files.Reload()
	}
}

// Close stops reloading the file. The current keys stay valid. It does nothing for a nil File.
func (f *File) Close() {
	if f != nil {
		f.cancel()
	}
}

// heading is the first line of a new keys file.
const heading = "# name     permission    SHA-256 of the key\n"

// Add generates a key and appends its line to the file, which is created if necessary. It returns
// the key and its secret, which cannot be recovered later. A file lock serializes concurrent calls.
func Add(path, name string, may ...string) (*Key, string, error) {
	k, secret, err := newKey(name, may)
	if err != nil {
		return nil, "", err
	}
	// The file reveals no key, but without TLS it lets its reader join the cluster (Ring.NodeCredential).
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|nonblock.Flag, 0o600)
	if err != nil {
		return nil, "", err
	}
	defer f.Close()
	reload.Lock(f)
	text, err := reload.ReadFile(path)
	if err != nil {
		return nil, "", err
	}
	if _, err := utf8text.Plain(text); err != nil { // a line in UTF-8 would damage the file
		return nil, "", fmt.Errorf("cannot add a key, because %s %w", path, err)
	}
	ring, err := parse(text)
	if err != nil {
		return nil, "", fmt.Errorf("%s: %w", path, err)
	}
	if ring.byName[name] != nil {
		return nil, "", fmt.Errorf("%s already has a key named %s; remove its line first, or choose another name", path, name)
	}
	before := ""
	switch {
	case len(text) == 0:
		before = heading
	case text[len(text)-1] != '\n':
		before = "\n"
	}
	if err := addLine(f, int64(len(text)), before, k.line()); err != nil {
		return nil, "", err
	}
	return k, secret, nil
}

// addLine appends a line to the file. It first writes the line as a comment, so that a partial
// write after a crash or on a full disk is harmless. It then overwrites the # to activate the line.
func addLine(f *os.File, end int64, before, line string) error {
	if _, err := f.WriteAt([]byte(before+"#"+line[1:]), end); err != nil {
		return err
	}
	_, err := f.WriteAt([]byte(line[:1]), end+int64(len(before)))
	return err
}
