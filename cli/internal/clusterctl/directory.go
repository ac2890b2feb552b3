package clusterctl

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"leasehold/internal/oserr"
	"leasehold/internal/process"
)

const defaultBasePort = 8000

// directory is a cluster directory, and the cluster that its file size describes.
type directory struct {
	dir      string // absolute, and without symbolic links
	nodes    nodeList
	basePort int
	lockFile *os.File // nil unless this command holds the lock
}

// nodeList holds node IDs, in ascending order.
type nodeList []string

func (l nodeList) String() string       { return strings.Join(l, " ") }
func (l nodeList) has(node string) bool { return slices.Contains(l, node) }

func (l nodeList) where(keep func(node string) bool) nodeList {
	return slices.DeleteFunc(slices.Clone(l), func(node string) bool { return !keep(node) })
}

func (l nodeList) without(others ...string) nodeList {
	return l.where(func(node string) bool { return !slices.Contains(others, node) })
}

// firstNodes returns n1, n2 and so on.
func firstNodes(count int) (nodes nodeList) {
	for i := range count {
		nodes = append(nodes, "n"+strconv.Itoa(i+1))
	}
	return nodes
}

// possibleNodes lists every valid node ID.
var possibleNodes = firstNodes(9)

func (d *directory) path(names ...string) string {
	return filepath.Join(append([]string{d.dir}, names...)...)
}

func (d *directory) port(node string) int       { return d.basePort + int(node[1]-'0') }
func (d *directory) address(node string) string { return "127.0.0.1:" + strconv.Itoa(d.port(node)) }

func (d *directory) addresses(nodes nodeList) (list []string) {
	for _, node := range nodes {
		list = append(list, d.address(node))
	}
	return list
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func (d *directory) read(name string) (content []byte, err error) {
	err = oserr.RetryWhileOpen(func() error {
		content, err = os.ReadFile(d.path(name))
		return err
	})
	return content, err
}

// text returns the content of a small file, or "" if it cannot be read.
func (d *directory) text(name string) string {
	content, _ := d.read(name)
	return strings.TrimSpace(string(content))
}

// write replaces a file atomically, so that neither Ctrl-C nor a full disk leaves a part of it.
func (d *directory) write(name, content string) error {
	f, err := os.CreateTemp(d.dir, ".new-")
	if err == nil {
		defer os.Remove(f.Name())
		_, err = f.WriteString(content)
		if err = errors.Join(err, f.Chmod(0o644), f.Close()); err == nil {
			err = oserr.RetryWhileOpen(func() error { return os.Rename(f.Name(), d.path(name)) })
		}
	}
	if err != nil {
		return fmt.Errorf("write error in %s: %w", d.path(name), err)
	}
	return nil
}

// delete deletes files and empty directories. Anything that cannot be deleted stays.
func (d *directory) delete(patterns ...string) {
	for _, pattern := range patterns {
		for _, name := range d.glob(pattern) {
			_ = oserr.RetryWhileOpen(func() error { return os.Remove(d.path(name)) })
		}
	}
}

// glob returns the matching paths, relative to the directory and with slashes. The name of the
// directory itself is not a pattern.
func (d *directory) glob(pattern string) []string {
	names, _ := fs.Glob(os.DirFS(d.dir), pattern) // the patterns are valid
	return names
}

// canonical returns the absolute path of a directory without symbolic links, even if the directory
// does not exist.
func canonical(dir string) (string, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	for rest := ""; ; dir, rest = filepath.Dir(dir), filepath.Join(filepath.Base(dir), rest) {
		resolved, err := filepath.EvalSymlinks(dir)
		if err != nil && dir != filepath.Dir(dir) {
			continue
		}
		if err != nil {
			resolved = dir
		}
		if _, err := os.Stat(resolved + string(filepath.Separator) + "."); errors.Is(err, fs.ErrPermission) {
			return "", failf("cannot open the directory %s: permission denied. Check whether it belongs to another user.", dir)
		}
		return filepath.Join(resolved, rest), nil
	}
}

// sizeFormat matches the file size. If the second line is missing, the nodes are numbered from n1.
var sizeFormat = regexp.MustCompile(`^([1-9])[ \t]+([0-9]{1,5})(?:\s*\n(n[1-9](?: n[1-9])*))?\s*$`)

// readSize reads the file size, and returns false if it does not exist.
func (d *directory) readSize() (bool, error) {
	if info, err := os.Stat(d.path("size")); err != nil || !info.Mode().IsRegular() {
		return false, nil
	}
	content, err := d.read("size")
	if err != nil {
		return false, err
	}
	match := sizeFormat.FindStringSubmatch(string(content))
	if match == nil {
		return false, failf(`%s is corrupt: it must contain the number of nodes and the base port, as in "3 8000"`, d.path("size"))
	}
	d.basePort, _ = strconv.Atoi(match[2])
	if d.nodes = strings.Fields(match[3]); len(d.nodes) == 0 {
		d.nodes = firstNodes(int(match[1][0] - '0'))
	}
	return true, nil
}

func (d *directory) writeSize() error {
	return d.write("size", fmt.Sprintf("%d %d\n%s\n", len(d.nodes), d.basePort, d.nodes))
}

// load reads the description of the cluster, and returns false if there is no cluster.
func (c *cluster) load() (bool, error) {
	if found, err := c.readSize(); !found {
		return false, err
	}
	if given := c.Getenv(basePortVariable); given != "" && given != strconv.Itoa(c.basePort) {
		return false, failf(`the cluster in %s uses base port %d, but LEASEHOLD_BASE_PORT is %s.
Nodes cannot be moved to other ports. Unset LEASEHOLD_BASE_PORT, or use another LEASEHOLD_CLUSTER_DIR.
To delete this cluster: unset LEASEHOLD_BASE_PORT, then %s, then %s`, c.dir, c.basePort, given, c.command("stop"), c.command("wipe"))
	}
	// Machines can share a directory, but not their processes. A different name alone proves nothing,
	// because the name of a laptop changes with its network.
	here, _ := os.Hostname()
	if host := c.text(".host"); host != "" && host != here && len(c.processes()) == 0 && len(c.nodes.where(c.inUse)) > 0 {
		return false, failf("the cluster in %s is running on the machine %q. Run the command there, or use another LEASEHOLD_CLUSTER_DIR.", c.dir, host)
	}
	return true, nil
}

// open is like load, but fails if there is no cluster.
func (c *cluster) open() error {
	if found, err := c.load(); found || err != nil {
		return err
	}
	if err := c.checkNoOrphans(); err != nil {
		return err
	}
	return failf("there is no cluster in %s yet; start one with: %s", c.dir, c.command("start"))
}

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
func (c *cluster) lock() (err error) {
	c.await(time.Minute, func() bool {
		if c.lockFile == nil {
			err = c.tryLock()
		}
		// Another command may have just deleted the directory. Windows also refuses to open a file
		// while it is being deleted.
		return c.lockFile != nil || err != nil && !errors.Is(err, fs.ErrNotExist) && !onWindows
	})
	if err == nil && c.lockFile == nil {
		return failf("another %s has held the lock on %s for a minute; try again when it has finished", c.name(), c.dir)
	}
	return err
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
	return err
}

// unlock releases the lock, if this command holds it. It deletes the lock file, and also the directory
// if that is then empty.
func (d *directory) unlock() {
	if d.lockFile == nil {
		return
	}
	err := os.Remove(d.lockFile.Name())
	d.lockFile.Close()
	if err != nil && onWindows { // Windows deletes the file only if no command has it open
		_ = os.Remove(d.lockFile.Name())
	}
	_ = os.Remove(d.dir)
	d.lockFile = nil
}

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
	if d.hasData(node) {
		for _, pattern := range []string{
			"snapshots/*-*-*/meta.json", "snapshots/*-*-*/state.bin", "snapshots/*-*-*", "snapshots",
			"log/*-*.wal", "log", "raft.db", ".raft.db-*", ".node.json-*",
			"node.json", // last, because it identifies the other files as the node's data
		} {
			d.delete(node + "/" + pattern)
		}
	}
	d.delete(ownFiles(node)...)
	if info, err := os.Lstat(d.path(node)); err == nil && info.IsDir() {
		d.delete(node)
	}
}

// foreignFiles returns a line for each path that matches one of the patterns but not the expression own.
// Hidden files, such as those that macOS leaves everywhere, do not count.
func (d *directory) foreignFiles(own *regexp.Regexp, patterns ...string) (lines string) {
	for _, pattern := range patterns {
		for _, name := range d.glob(pattern) {
			if !own.MatchString(name) && !strings.Contains(name, "/.") {
				lines += "  " + d.path(name) + "\n"
			}
		}
	}
	return lines
}
