package disk

import (
	"errors"
	"fmt"
	"io/fs"
)

// ClearConflict deletes [Identity.Conflict] from the data directory of a stopped node, and returns
// the identity as it was before. If there is no conflict, it changes nothing.
func (f *Folder) ClearConflict() (Identity, error) {
	id, err := f.clearConflict()
	if errors.Is(err, fs.ErrNotExist) {
		return id, fmt.Errorf("%s is not the data directory of a node: %s or %s is missing", f.Path, identityFile, databaseFile)
	}
	if err != nil {
		return id, fmt.Errorf("data directory %s: %w", f.Path, err)
	}
	return id, nil
}

func (f *Folder) clearConflict() (Identity, error) {
	lock, err := readDatabase(f.path(databaseFile)) // No node can start while the database is open.
	if err != nil {
		return Identity{}, err
	}
	defer lock.Close()
	id, err := readIdentity(f.path(identityFile))
	if err != nil || id.Conflict == "" {
		return id, err
	}
	cleared := id
	cleared.Conflict = ""
	// The operator may be root, and the node's own user must still be able to read the file.
	return id, f.saveIdentity(cleared)
}
