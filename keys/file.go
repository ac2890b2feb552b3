package keys

import (
	"context"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"leasehold/reload"
)

// File is a file of keys that is read again when it has changed. A broken one changes
// nothing.
type File struct {
	ring   atomic.Pointer[Ring]
	files  *reload.Files
	cancel context.CancelFunc
}

// Open reads the file, and follows it until Close.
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
		for _, k := range gone { // only now, or a request could still find one that nobody will end
			k.end()
		}
		return nil
	}}
	if err := files.Load(); err != nil {
		return nil, fmt.Errorf("the keys cannot be read: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	f.files, f.cancel = files, cancel
	go files.Follow(ctx)
	return f, nil
}

// Ring is the keys that are in force.
func (f *File) Ring() *Ring { return f.ring.Load() }

// Failures counts the looks that found something new which could not be used.
func (f *File) Failures() uint64 { return f.files.Failures() }

// Reload starts a check of the file immediately. It does nothing for a nil File.
func (f *File) Reload() {
	if f != nil {
		f.files.Reload()
	}
}

// Close ends the looks at the file. The keys stay as they are. A nil File has none.
func (f *File) Close() {
	if f != nil {
		f.cancel()
	}
}

// heading of a new file.
const heading = "# name     may           sha256 of the key\n"

// Add draws a key, adds its line to the file, which need not be there yet, and gives the
// key itself, which nobody can get again. Others who add wait meanwhile.
func Add(path, name string, may ...string) (*Key, string, error) {
	k, secret, err := newKey(name, may)
	if err != nil {
		return nil, "", err
	}
	// The umask decides who may read the file, because the node often runs as another user. The file
	// reveals no key, but without TLS it lets its reader join the cluster (Ring.NodeCredential).
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|syscall.O_NONBLOCK, 0o644)
	if err != nil {
		return nil, "", err
	}
	defer f.Close()
	reload.Lock(f)
	text, err := reload.ReadFile(path)
	if err != nil {
		return nil, "", err
	}
	ring, err := parse(text)
	if err != nil {
		return nil, "", fmt.Errorf("%s: %w", path, err)
	}
	if ring.byName[name] != nil {
		return nil, "", fmt.Errorf("%s has a key of %s already; take its line out first, or choose another name", path, name)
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

// addLine writes a line at the end of the file, as a comment at first: if the process is killed
// or the disk is full, what is there of it breaks nothing. Its first byte then puts it in force.
func addLine(f *os.File, end int64, before, line string) error {
	if _, err := f.WriteAt([]byte(before+"#"+line[1:]), end); err != nil {
		return err
	}
	_, err := f.WriteAt([]byte(line[:1]), end+int64(len(before)))
	return err
}
