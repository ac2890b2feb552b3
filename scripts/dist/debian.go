package main

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// debian builds a Debian package from the directory deploy/deb, the systemd unit and the binary.
func (r release) debian(t target, binary string) error {
	root, err := os.MkdirTemp("", "leasehold-deb-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(root)
	if err := os.CopyFS(root, os.DirFS("deploy/deb")); err != nil {
		return err
	}
	in := func(path string) string { return filepath.Join(root, path) }
	control, err := os.ReadFile(in("DEBIAN/control"))
	if err != nil {
		return err
	}
	filled := strings.NewReplacer("VERSION", debianVersion(r.version), "ARCH", t.arch).Replace(string(control))
	err = errors.Join(
		os.WriteFile(in("DEBIAN/control"), []byte(filled), 0o644),
		copyFile(binary, in("usr/bin/leasehold"), 0o755),
		copyFile("deploy/leasehold.service", in("usr/lib/systemd/system/leasehold.service"), 0o644),
		os.MkdirAll(in("usr/share/doc/leasehold"), 0o755),
		os.WriteFile(in("usr/share/doc/leasehold/copyright"), r.licences, 0o644),
		plainModes(root),
	)
	if err != nil {
		return err
	}
	pack := exec.Command("dpkg-deb", "--root-owner-group", "-Zxz", "--build", root, r.file("_"+t.arch+".deb"))
	pack.Env = append(os.Environ(), "SOURCE_DATE_EPOCH="+strconv.FormatInt(r.made.Unix(), 10))
	return do(pack)
}

func copyFile(from, to string, mode fs.FileMode) error {
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	return os.WriteFile(to, content, mode)
}

// plainModes sets every mode to 0755 or 0644, so that the package does not depend on the umask.
func plainModes(root string) error {
	return filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		if info.Mode()&0o100 != 0 {
			return os.Chmod(path, 0o755)
		}
		return os.Chmod(path, 0o644)
	})
}

// debianVersion converts a version so that Debian sorts it correctly: v1.0.0-rc.1 comes before
// v1.0.0, and a plain commit hash comes before every release.
func debianVersion(version string) string {
	number := strings.TrimPrefix(version, "v")
	if !regexp.MustCompile(`^\d+\.\d+\.\d+`).MatchString(number) {
		return "0~" + version
	}
	return regexp.MustCompile(`^([\d.]+)-([a-z])`).ReplaceAllString(number, "$1~$2")
}
