package disk

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"

	"leasehold/internal/litter"
)

// Desktops, archives and synchronization programs add files to a data directory. A node reads and deletes
// only the exact names that it writes, and hides all other names from the libraries.

const (
	snapshotPath = snapshotsDir + `/` + snapshotPattern + `(\.tmp)?`
	segmentStem  = `[0-9]{20}-[0-9a-f]{16}`
	// maxNamedCopies keeps the warning short if a program has duplicated every file.
	maxNamedCopies = 20
)

var (
	ownPath = regexp.MustCompile(`^(node\.json|raft\.db|log|log/` + segmentStem + `\.wal|snapshots|` + snapshotPath + `(/meta\.json|/state\.bin)?)$`)
	// A copy keeps the original name, with additions at its start, at its end or before its extension.
	likeOwnFile = regexp.MustCompile(`\b(node([^a-z].*)?\.json|raft([^a-z].*)?\.db|meta([^a-z].*)?\.json|state([^a-z].*)?\.bin|` + segmentStem + `)`)
	likeOwnDir  = regexp.MustCompile(`\b((log|snapshots)([^a-z]|$)|` + snapshotPattern + `)`)
)

// warnOfCopies logs the names that look like copies of the node's files. A synchronization program
// that makes such a copy may also have replaced the original with an older version.
func (f *Folder) warnOfCopies() {
	copies := f.findCopies(".")
	if len(copies) > 0 {
		f.Logger.Warn("ignoring files that look like copies of this node's data; do not let other programs synchronize or restore files in a data directory",
			"folder", f.Path, "count", len(copies), "files", strings.Join(copies[:min(len(copies), maxNamedCopies)], ", "))
	}
}

// findCopies searches a directory of the node. All paths are relative to the data directory.
func (f *Folder) findCopies(dir string) (copies []string) {
	entries, _ := os.ReadDir(f.path(dir)) // a directory that cannot be read only costs the warning
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		switch isOwn := ownPath.MatchString(name); {
		case isOwn && !e.Type().IsRegular():
			copies = append(copies, f.findCopies(name)...)
		case !isOwn && looksLikeCopy(e):
			copies = append(copies, name)
		}
	}
	return copies
}

func looksLikeCopy(e fs.DirEntry) bool {
	if e.IsDir() {
		return !litter.Is(e.Name()) && likeOwnDir.MatchString(e.Name())
	}
	return !litter.Is(e.Name()) && likeOwnFile.MatchString(e.Name())
}
