package main

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
)

// Disk keeps files in a directory. You do not need to change it.
type Disk struct{ dir string }

// Load returns the content of a file. If there is no such file, errors.Is(err, fs.ErrNotExist).
func (d Disk) Load(file string) ([]byte, error) {
	pausePoint("before it loads " + file)
	defer pausePoint("after it has loaded " + file)
	return os.ReadFile(filepath.Join(d.dir, file))
}

// Save replaces a file atomically and durably: a reader, even after a crash, finds either the old or
// the new content, and finds the new content once Save has returned. Two calls are two separate
// steps, and the process can crash between them.
//
// While Save runs, the directory also contains a temporary file whose name begins with ".unfinished-".
func (d Disk) Save(file string, content []byte) error {
	pausePoint("before it saves " + file)
	defer pausePoint("after it has saved " + file)
	f, err := os.CreateTemp(d.dir, ".unfinished-")
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if err := os.Rename(f.Name(), filepath.Join(d.dir, file)); err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	// The new name is durable only after the directory has been synced too.
	dir, err := os.Open(d.dir)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// discardUnfinishedSaves deletes the temporary files that a crash during Save has left, also in
// subdirectories. main calls it before NewStore, when no Save can be running.
func (d Disk) discardUnfinishedSaves() error {
	return fs.WalkDir(os.DirFS(d.dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.HasPrefix(entry.Name(), ".unfinished-") {
			return nil // an unreadable directory, such as lost+found, is skipped too
		}
		return os.Remove(filepath.Join(d.dir, path))
	})
}

// pausePoint lets the check pause a request, as a slow disk could. Without the check, it does nothing.
func pausePoint(where string) {
	address, err := os.ReadFile(os.Getenv("PAUSE_FILE"))
	if err != nil {
		return
	}
	if check, err := net.Dial("tcp", string(address)); err == nil {
		defer check.Close()
		fmt.Fprintln(check, where)
		_, _ = check.Read(make([]byte, 1)) // returns when the check disconnects
	}
}
