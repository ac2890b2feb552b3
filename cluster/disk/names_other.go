//go:build !windows

package disk

import "os"

// openToSync opens a directory for [syncDir].
func openToSync(path string) (*os.File, error) { return os.Open(path) }

// finishSnapshot has nothing to add to the result of closing a snapshot, because Raft has fsynced the
// snapshot's new name.
func (f *Folder) finishSnapshot(_ string, closed error) error { return closed }
