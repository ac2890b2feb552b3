package clusterctl

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"leasehold/internal/oserr"
	"leasehold/internal/replace"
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

// existing returns the names that exist in the directory.
func (d *directory) existing(names ...string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !exists(d.path(name)) })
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

// write replaces a file atomically, so that neither Ctrl-C nor a full disk leaves a part of it. The
// caller holds the lock, and unlock deletes what a failed attempt has left.
func (d *directory) write(name, content string) error {
	f, err := os.Create(d.path(temporaryFile))
	if err == nil {
		if old, err := os.Stat(d.path(name)); err == nil {
			_, _ = replace.KeepAccess(f, d.path(name), old) // some file systems have no permissions
		}
		_, err = f.WriteString(content)
		err = cmp.Or(err, f.Close())
	}
	if err == nil {
		err = oserr.RetryWhileOpen(func() error { return os.Rename(d.path(temporaryFile), d.path(name)) })
	}
	if err != nil {
		return fmt.Errorf("write error in %s: %w", d.path(name), err)
	}
	return nil
}

const temporaryFile = ".cluster.new"

// deleteFiles deletes the files with these names, but no directories. A file that cannot be deleted stays.
func (d *directory) deleteFiles(names ...string) { d.deleteAll(names, false) }

// deleteEmptyDirs deletes the empty directories with these names, but no links to directories.
func (d *directory) deleteEmptyDirs(names ...string) { d.deleteAll(names, true) }

func (d *directory) deleteAll(names []string, dirs bool) {
	for _, name := range names {
		if info, err := os.Lstat(d.path(name)); err == nil && info.IsDir() == dirs {
			_ = oserr.RetryWhileOpen(func() error { return os.Remove(d.path(name)) })
		}
	}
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
To delete this cluster: unset LEASEHOLD_BASE_PORT, then run: %s`, c.dir, c.basePort, given, sequence(c.command("stop"), c.command("wipe")))
	}
	// Machines can share a directory, but not their processes. A different name alone proves nothing,
	// because the name of a laptop changes with its network.
	here, _ := os.Hostname()
	if host := c.text(".cluster.host"); host != "" && host != here && len(c.processes()) == 0 && len(c.nodes.where(c.inUse)) > 0 {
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
	c.reportOtherClusters()
	return failf("there is no cluster in %s yet; start one with: %s", c.dir, c.command("start"))
}
