package clusterctl

import (
	"errors"
	"io/fs"
	"os"
	"time"

	"leasehold/internal/oserr"
	"leasehold/internal/process"
)

// A command takes the lock at most once at a time: lock does nothing if the command already holds it. The
// command may release the lock early, and otherwise Run releases it.

// openLocked is like open, but first takes the lock.
func (c *cluster) openLocked() error {
	if err := c.lockIfExists(); err != nil {
		return err
	}
	return c.open()
}

func (c *cluster) lockIfExists() error {
	if !exists(c.dir) {
		return nil
	}
	return c.lock()
}

// lock creates the directory if necessary, and waits until no other command holds its lock. The
// operating system releases the lock if this process exits.
func (c *cluster) lock() error {
	for deadline := time.Now().Add(time.Minute); c.lockFile == nil; {
		err := c.tryLock()
		// Another command may have just deleted the directory. Windows also refuses to open a file while
		// it is being deleted.
		mayPass := errors.Is(err, fs.ErrNotExist) || onWindows
		switch late := time.Now().After(deadline); {
		case err != nil && (late || !mayPass):
			return err
		case c.lockFile != nil:
		case late:
			return failf("another %s has held the lock on %s for a minute; try again when it has finished", c.name(), c.dir)
		case !c.sleep(20 * time.Millisecond):
			return c.ctx.Err()
		}
	}
	return nil
}

func (d *directory) tryLock() error {
	if err := os.MkdirAll(d.dir, 0o777); err != nil {
		return err
	}
	f, err := os.OpenFile(d.path(".cluster.lock"), os.O_RDWR|os.O_CREATE, 0o666)
	if err != nil {
		return err
	}
	locked, err := process.TryLock(f)
	// The previous holder deletes the file, and other commands then lock a new file with that name.
	opened, _ := f.Stat()
	if named, _ := os.Stat(f.Name()); locked && os.SameFile(opened, named) {
		d.lockFile = f
		return nil
	}
	f.Close()
	if oserr.CannotLockOrMap(err) {
		return failf("cluster directory %s: %v", d.dir, oserr.Unsupported("file locks", err))
	}
	return err
}

// unlock releases the lock, if this command holds it. It deletes the lock file, and also the directory
// if that is then empty.
func (d *directory) unlock() {
	if d.lockFile == nil {
		return
	}
	d.deleteFiles(temporaryFile)
	err := os.Remove(d.lockFile.Name())
	d.lockFile.Close()
	if err != nil && onWindows { // Windows deletes the file only if no command has it open
		_ = os.Remove(d.lockFile.Name())
	}
	d.deleteEmptyDirs(".")
	d.lockFile = nil
}
