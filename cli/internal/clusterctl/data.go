package clusterctl

import (
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"

	"leasehold/internal/litter"
	"leasehold/internal/plain"
	"leasehold/internal/process"
)

// This file tells the files of a node from the files of the user, which are never deleted. The hidden
// files of macOS and Windows are the exception: they would keep the directories that a node has created
// from being deleted, and a new node would take the directory of a snapshot for damaged data.

const snapshotDir = `snapshots/[0-9]+-[0-9]+-[0-9]+(\.tmp)?`

// These expressions match paths in a node's data directory. They are exact, so that they match no copy,
// such as "snapshots/2-9-1 copy".
var (
	dataFile   = regexp.MustCompile(`^(node\.json|raft\.db|\.(node\.json|raft\.db)-[0-9]+|log/[0-9]+-[0-9a-f]+\.wal|` + snapshotDir + `/(meta\.json|state\.bin))$`)
	hiddenFile = regexp.MustCompile(`^((log|snapshots|` + snapshotDir + `)/(\.DS_Store|\._[^/]*)|` + snapshotDir + `/(?i:desktop\.ini|thumbs\.db|icon\r))$`)
	dataDir    = regexp.MustCompile(`^(log|snapshots|` + snapshotDir + `)$`)
)

// contents lists the paths in a node's data directory, relative to that directory and with slashes. It
// looks only into the subdirectories that a node creates, and lists each after its contents.
func (d *directory) contents(node, dir string) (names []string) {
	entries, _ := os.ReadDir(d.path(node, dir)) // what cannot be listed is kept
	for _, entry := range entries {
		name := path.Join(dir, entry.Name())
		if dataDir.MatchString(name) {
			names = append(names, d.contents(node, name)...)
		}
		names = append(names, name)
	}
	return names
}

// hasData reports whether the directory with the node's name contains the data of that node.
func (d *directory) hasData(node string) bool { return d.owner(node) == node }

// owner returns the ID in the node.json of the directory with the node's name, or "" if that file is
// missing or damaged.
func (d *directory) owner(node string) string {
	var identity struct{ ID string }
	if json.Unmarshal([]byte(d.text(filepath.Join(node, "node.json"))), &identity) != nil {
		return ""
	}
	return identity.ID
}

// inUse reports whether any process has the node's data open. Such a process locks raft.db.
func (d *directory) inUse(node string) bool {
	f, err := os.OpenFile(d.path(node, "raft.db"), os.O_RDWR, 0)
	if err != nil {
		return exists(d.path(node, "raft.db"))
	}
	defer f.Close()
	locked, _ := process.TryLock(f)
	return !locked
}

// ownFiles lists the files of a node outside its data directory.
func ownFiles(node string) []string { return []string{node + ".log", node + ".pid", node + ".flags"} }

// deleteNode deletes the files that the node and this command have written, each by name. A directory
// that contains any other file is kept, and so is data whose owner is not that node.
func (d *directory) deleteNode(node, owner string) {
	hasData := owner == node
	for _, name := range d.contents(node, ".") {
		switch {
		case name == "node.json": // it identifies the other files as the node's data, so it is deleted last
		case hiddenFile.MatchString(name), hasData && dataFile.MatchString(name):
			d.deleteFiles(path.Join(node, name))
		case dataDir.MatchString(name):
			d.deleteEmptyDirs(path.Join(node, name))
		}
	}
	if hasData {
		d.deleteFiles(node + "/node.json")
	}
	d.deleteFiles(ownFiles(node)...)
	d.deleteEmptyDirs(node)
}

// foreignFiles returns the paths in a node's data directory that deleteNode keeps, and with which a new node
// would not start. A node ignores litter, except in the directory of a snapshot.
func (d *directory) foreignFiles(node string) (names []string) {
	for _, name := range d.contents(node, ".") {
		isOwn := dataFile.MatchString(name) || hiddenFile.MatchString(name)
		if info, err := os.Stat(d.path(node, name)); err == nil && info.IsDir() {
			isOwn = dataDir.MatchString(name)
		}
		isIgnored := litter.Is(path.Base(name)) && strings.Count(name, "/") < 2
		if !isOwn && !isIgnored {
			names = append(names, path.Join(node, name))
		}
	}
	return names
}

// listPaths returns an indented line for each name.
func (d *directory) listPaths(names []string) (lines plain.Lines) {
	for _, name := range names {
		lines += plain.Sprintf("  %s\n", d.path(name))
	}
	return lines
}
