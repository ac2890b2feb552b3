package clusterctl

import (
	"encoding/json"
	"os"
	"path"
	"path/filepath"
	"slices"

	"leasehold/internal/plain"
	"leasehold/internal/process"
)

// This file tells the files of a node from the files of the user, which are never deleted. The hidden
// files that macOS leaves everywhere are the exception: they would keep the directories that a node has
// created from being deleted, and a new node would take those directories for damaged data.

const snapshotDir = "snapshots/[0-9]*-[0-9]*-[0-9]*"

// These patterns match what a node creates in its data directory, in the order of deletion. node.json is
// last, because it identifies the other files as the node's data.
var (
	dataFiles   = []string{snapshotDir + "/meta.json", snapshotDir + "/state.bin", "log/*-*.wal", "raft.db", ".raft.db-*", ".node.json-*", "node.json"}
	hiddenFiles = []string{snapshotDir + "/.DS_Store", "snapshots/.DS_Store", "log/.DS_Store", snapshotDir + "/._*", "snapshots/._*", "log/._*"}
	dataDirs    = []string{snapshotDir, "snapshots", "log"}
)

// hasData reports whether the directory with the node's name contains the data of that node.
func (d *directory) hasData(node string) bool {
	var identity struct{ ID string }
	return json.Unmarshal([]byte(d.text(filepath.Join(node, "node.json"))), &identity) == nil && identity.ID == node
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
// that contains any other file is kept.
func (d *directory) deleteNode(node string) {
	patterns := hiddenFiles
	if d.hasData(node) {
		patterns = slices.Concat(hiddenFiles, dataFiles)
	}
	for _, pattern := range patterns {
		d.deleteFiles(node + "/" + pattern)
	}
	for _, pattern := range dataDirs {
		d.deleteEmptyDirs(node + "/" + pattern)
	}
	d.deleteFiles(ownFiles(node)...)
	d.deleteEmptyDirs(node)
}

// foreignFiles returns the paths in a node's data directory that deleteNode keeps, and with which a new node
// would not start. A node ignores the hidden files at the top of its directory.
func (d *directory) foreignFiles(node string) (names []string) {
	for _, pattern := range []string{"[^.]*", "log/*", "snapshots/*", snapshotDir + "/*"} {
		for _, name := range d.glob(node + "/" + pattern) {
			own := slices.Concat(hiddenFiles, dataFiles)
			if info, err := os.Stat(d.path(name)); err == nil && info.IsDir() {
				own = append(slices.Clone(dataDirs), "lost+found")
			}
			isOwn := slices.ContainsFunc(own, func(pattern string) bool {
				matches, _ := path.Match(node+"/"+pattern, name)
				return matches
			})
			if !isOwn {
				names = append(names, name)
			}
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
