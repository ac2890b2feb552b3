package fence

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"leasehold/internal/dirsync"
)

var errLocked = errors.New("another guard is using the directory; stop its process, or share one guard within a process")

// fileName matches the files that may be in a directory of marks. The last two forms belong to the system.
var fileName = regexp.MustCompile(`^([0-9a-f]{64}(\.new)?|lock|lost\+found|\..*)$`)

// OpenGuard returns a guard that stores its marks in a directory, which it creates if necessary. Put it
// inside the directory of the data, so that the data is never found without its marks, and where no
// resource's name leads. OpenGuard refuses a directory that contains other files, because they could be
// marks in another format, or data that a client can overwrite.
//
// The guard locks the directory until [Guard.Close] is called or the process ends, even by a crash. In the
// meantime, OpenGuard fails for that directory, because only one guard may use a set of marks.
//
// Each mark is a small file that contains the token in decimal, and that is never deleted. The name of the
// file is the SHA-256 hash of the resource's name, so a resource can have any name on any file system.
//
// To switch from your own LoadMark and SaveMark, use a new directory. Before the service accepts requests,
// pass each existing mark to [Guard.Check], and ignore [ErrStale].
func OpenGuard(dir string) (*Guard, error) {
	d, err := openDirectory(dir)
	if err != nil {
		return nil, fmt.Errorf("fence: open the marks in %q: %w", dir, err)
	}
	return &Guard{LoadMark: d.load, SaveMark: d.save, lock: d.lock}, nil
}

// directory is a locked directory of marks.
type directory struct {
	path string    // absolute and without symbolic links, so that it keeps leading to the locked directory
	lock io.Closer // stays reachable, and so stays open, for as long as load or save can be called
}

func openDirectory(path string) (*directory, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, err
	}
	path, err := dirsync.Resolve(path)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if !fileName.MatchString(entry.Name()) {
			return nil, fmt.Errorf("%q is not a mark of this package; the marks need a directory of their own", entry.Name())
		}
	}
	if err := dirsync.FlushAncestors(path); err != nil {
		return nil, err
	}
	lock, err := lockFile(filepath.Join(path, "lock"))
	if err != nil {
		return nil, err
	}
	return &directory{path, lock}, nil
}

func (d *directory) file(resource string) string {
	return filepath.Join(d.path, fmt.Sprintf("%x", sha256.Sum256([]byte(resource))))
}

func (d *directory) load(resource string) (uint64, error) {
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
func (d *directory) save(resource string, token uint64) error {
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
	return dirsync.Flush(d.path)
}
