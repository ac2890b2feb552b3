package fence

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"leasehold/internal/dirsync"
)

var errLocked = errors.New("another guard is using the directory; stop its process, or share one guard within a process")

// OpenGuard returns a guard that stores its marks in a directory, which it creates if necessary. The
// directory must contain nothing else, and must last as long as the data.
//
// The guard locks the directory until [Guard.Close] is called or the process ends, even by a crash. In the
// meantime, OpenGuard fails for that directory, because only one guard may use a set of marks.
//
// Each mark is a file that contains the token in decimal. The name of the file is the SHA-256 hash of the
// resource's name in hexadecimal, so a resource can have any name on any file system.
func OpenGuard(dir string) (*Guard, error) {
	d, lock, err := openDirectory(dir)
	if err != nil {
		return nil, fmt.Errorf("fence: open the marks in %q: %w", dir, err)
	}
	return &Guard{LoadMark: d.load, SaveMark: d.save, lock: lock}, nil
}

// directory is the path of a directory of marks. It is absolute and has no symbolic links, so that it
// keeps leading to the directory that was locked.
type directory string

func openDirectory(path string) (d directory, lock *os.File, err error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return "", nil, err
	}
	if path, err = filepath.Abs(path); err != nil {
		return "", nil, err
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return "", nil, err
	}
	if err := dirsync.FlushAncestors(path); err != nil {
		return "", nil, err
	}
	lock, err = openLocked(filepath.Join(path, "lock"))
	return directory(path), lock, err
}

func (d directory) file(resource string) string {
	return filepath.Join(string(d), fmt.Sprintf("%x", sha256.Sum256([]byte(resource))))
}

func (d directory) load(resource string) (uint64, error) {
	file := d.file(resource)
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	token, err := ParseToken(strings.TrimSpace(string(text)))
	if err != nil {
		return 0, fmt.Errorf("%s is damaged: %v", file, err) // ErrToken would blame the caller's token
	}
	return token, nil
}

// save renames a complete file, so that a crash leaves either the old mark or the new mark.
func (d directory) save(resource string, token uint64) error {
	file := d.file(resource)
	next, err := os.Create(file + ".new") // a crash can leave this file behind, and the next save reuses it
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(next, token)
	if err := errors.Join(err, next.Sync(), next.Close()); err != nil {
		return err
	}
	if err := os.Rename(next.Name(), file); err != nil {
		return err
	}
	return dirsync.Flush(string(d))
}
