package reload

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A path that is not a regular file, or a file that is too long, is not loaded. The error is logged
// once, and the recovery is logged too.
func TestFiles_RejectsIrregularOrOversizedFile(t *testing.T) {
	for _, kind := range []struct {
		name string
		make func(path string) error
	}{
		{"a FIFO", func(path string) error { return syscall.Mkfifo(path, 0o600) }},
		{"a directory", func(path string) error { return os.Mkdir(path, 0o700) }},
		{"an endless device", func(path string) error { return os.Symlink("/dev/zero", path) }},
		{"a file that is too long", func(path string) error { return os.WriteFile(path, make([]byte, maxSize+1), 0o600) }},
	} {
		t.Run(kind.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "keys")
			var inForce string
			var log bytes.Buffer
			f := &Files{
				What: "keys", Names: []string{path}, Logger: hclog.New(&hclog.LoggerOptions{Output: &log}),
				Take: func(contents [][]byte) error { inForce = string(contents[0]); return nil },
			}
			if err := os.WriteFile(path, []byte("first"), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := f.Load(); err != nil {
				t.Fatal(err)
			}
			for _, next := range []struct{ text, says string }{
				{"first", "the files match the keys in use again"},
				{"second", "reloaded the keys"},
			} {
				log.Reset()
				if err := os.Remove(path); err != nil {
					t.Fatal(err)
				}
				if err := kind.make(path); err != nil {
					t.Fatal(err)
				}
				f.reloadIfChanged()
				f.reloadIfChanged()
				if inForce != "first" || strings.Count(log.String(), "cannot reload the") != 1 {
					t.Errorf("%q is loaded and the log has %q, want the first contents and one error", inForce, log.String())
				}
				if err := os.Remove(path); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(next.text), 0o600); err != nil {
					t.Fatal(err)
				}
				f.reloadIfChanged()
				if inForce != next.text || strings.Count(log.String(), next.says) != 1 {
					t.Errorf("%q is loaded, want %q; the log has %q", inForce, next.text, log.String())
				}
			}
		})
	}
}

// A file that is being written is loaded only when it has stopped changing. Loading half of a key
// file would invalidate the keys in the other half.
func TestFiles_HalfWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "keys")
	write := func(text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("one\ntwo\n")
	synctest.Test(t, func(t *testing.T) {
		var inForce []string
		f := &Files{What: "keys", Names: []string{path}, Logger: hclog.NewNullLogger(), Take: func(contents [][]byte) error {
			inForce = append(inForce, string(contents[0]))
			return nil
		}}
		if err := f.Load(); err != nil {
			t.Fatal(err)
		}
		write("one\n")
		go f.reloadIfChanged()
		synctest.Wait()
		write("one\ntwo\nthree\n")
		time.Sleep(Period)
		f.reloadIfChanged()
		if want := []string{"one\ntwo\n", "one\ntwo\nthree\n"}; !slices.Equal(inForce, want) {
			t.Errorf("the loaded contents were %q, want %q", inForce, want)
		}
	})
}

func TestFiles_ReloadDoesNotWaitForThePeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		name := filepath.Join(t.TempDir(), "file")
		taken := make(chan string, 2)
		f := &Files{Names: []string{name}, Logger: hclog.NewNullLogger(), Take: func(contents [][]byte) error {
			taken <- string(contents[0])
			return nil
		}}
		if err := errors.Join(os.WriteFile(name, []byte("old"), 0o600), f.Load(), os.WriteFile(name, []byte("new"), 0o600)); err != nil {
			t.Fatal(err)
		}
		<-taken
		go f.Follow(t.Context())
		start := time.Now()
		f.Reload()
		if got := <-taken; got != "new" || time.Since(start) != writeTime {
			t.Errorf("%q was loaded after %v, want the new contents after %v", got, time.Since(start), writeTime)
		}
	})
}
