package oserr

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
)

// RecoveryPage names the section of the manual that deals with a damaged data directory.
const RecoveryPage = `"A damaged node" in docs/operate/recovery.md`

// Remedy says what to do about a damaged data directory. It states a condition, because a node cannot
// tell from damaged files whether other nodes have its data.
const Remedy = "Keep the directory, and follow " + RecoveryPage + ": if the other nodes have a leader, " +
	"remove the member and let it join again with a new directory; a single node or a damaged majority needs a restore"

type damageError struct{ error }

func (e damageError) Unwrap() error { return e.error }

// Damagef is like [fmt.Errorf] for stored data that is wrong or missing. The message names the file, and
// leaves the advice to [WithRemedy].
func Damagef(format string, args ...any) error { return damageError{fmt.Errorf(format, args...)} }

// IsDamage reports whether err wraps an error from [Damagef].
func IsDamage(err error) bool { return errors.As(err, new(damageError)) }

// WithRemedy appends [Remedy] to a report of damage, and returns any other error unchanged.
func WithRemedy(err error) error {
	if !IsDamage(err) {
		return err
	}
	return fmt.Errorf("%w. %s", err, Remedy)
}

// Unusable returns the error for stored data that could not be read. It calls the data damaged only if the
// content is wrong or a part is missing. An error of the system, such as a lack of file descriptors, says
// nothing about the content, and an operator must not discard good data because of it.
func Unusable(name string, err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok && !errors.Is(errno, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w", name, errno)
	}
	return Damagef("%s is damaged: %w", name, err)
}

// CannotLockOrMap reports whether an error of flock, mmap or fsync means that the file system lacks that call.
// bbolt returns these errors without the name of the call, whereas opening or writing fails with a PathError.
func CannotLockOrMap(err error) bool {
	isRefused := errors.Is(err, errors.ErrUnsupported) || Is(err, syscall.ENOLCK) || Is(err, syscall.ENODEV) || Is(err, syscall.EINVAL)
	return isRefused && !errors.As(err, new(*fs.PathError))
}

// Unsupported returns the error for a file system that lacks a feature. The caller adds the directory.
func Unsupported(feature string, cause error) error {
	return fmt.Errorf("the file system must support %s (%w); choose a directory on another file system with --data, "+
		"or with LEASEHOLD_CLUSTER_DIR for a local cluster, and move any existing data only while its nodes are stopped", feature, cause)
}
