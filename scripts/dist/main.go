// Command dist builds the files of a release in the directory dist: archives, container images,
// Debian packages and their checksums. Run it with "make dist".
//
// It needs only Go, except that the Debian packages need dpkg-deb. The build is reproducible: the
// same commit and the same version of Go produce the same bytes.
package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// release holds the values that all files of a release share.
type release struct {
	folder   string // output directory
	version  string
	made     time.Time
	licences []byte // license texts of leasehold and of every module that is linked into it
}

type target struct{ os, arch string }

var targets = []target{{"linux", "amd64"}, {"linux", "arm64"}, {"darwin", "amd64"}, {"darwin", "arm64"}, {"windows", "amd64"}, {"windows", "arm64"}}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: go run ./scripts/dist VERSION (in the root of the repository)")
		os.Exit(2)
	}
	r, err := newRelease("dist", os.Args[1])
	if err == nil {
		err = r.buildAll()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "dist:", err)
		os.Exit(1)
	}
}

func newRelease(folder, version string) (release, error) {
	r := release{folder: folder, version: version}
	if !regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.-]*$`).MatchString(version) {
		return r, fmt.Errorf("invalid version %q: must start with a letter or digit and contain only letters, digits, dots and hyphens", version)
	}
	var err error
	if r.made, err = sourceTime(); err != nil {
		return r, err
	}
	r.licences, err = licences()
	return r, err
}

func (r release) buildAll() error {
	if err := errors.Join(os.RemoveAll(r.folder), os.Mkdir(r.folder, 0o755)); err != nil {
		return err
	}
	for _, t := range targets {
		if err := r.build(t); err != nil {
			return fmt.Errorf("%s, %s: %w", t.os, t.arch, err)
		}
	}
	return r.writeSums()
}

// build writes all files for one operating system and architecture.
func (r release) build(t target) error {
	work, err := os.MkdirTemp("", "leasehold-dist-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	binary := filepath.Join(work, "leasehold")
	build := exec.Command("go", "build", "-trimpath", "-buildvcs=false",
		"-ldflags", "-s -w -X leasehold/cli.released="+r.version, "-o", binary, ".")
	// Reset the caller's build settings, which would otherwise change the binary.
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+t.os, "GOARCH="+t.arch, "GOFLAGS=", "GOAMD64=", "GOARM64=")
	if err := do(build); err != nil {
		return err
	}
	if t.os == "windows" {
		return r.zipFile(t, binary)
	}
	if err := r.tarball(t, binary); err != nil || t.os != "linux" {
		return err
	}
	if err := r.image(t, binary); err != nil {
		return err
	}
	if _, err := exec.LookPath("dpkg-deb"); err != nil {
		fmt.Fprintf(os.Stderr, "dist: SKIPPED the Debian package for %s, because dpkg-deb is not installed\n", t.arch)
		return nil
	}
	return r.debian(t, binary)
}

func (r release) image(t target, binary string) error {
	licences := filepath.Join(filepath.Dir(binary), "LICENSES")
	if err := os.WriteFile(licences, r.licences, 0o644); err != nil {
		return err
	}
	return do(exec.Command("go", "run", "./scripts/image", "--arch", t.arch, "--tag", "leasehold:"+r.version,
		"--time", strconv.FormatInt(r.made.Unix(), 10), "--out", r.file("_"+t.arch+".image.tar"), binary, licences))
}

// file returns the path of the output file whose name ends with rest.
func (r release) file(rest string) string {
	return filepath.Join(r.folder, "leasehold_"+r.version+rest)
}

func do(c *exec.Cmd) error {
	c.Stdout, c.Stderr = os.Stdout, os.Stderr
	if err := c.Run(); err != nil {
		return fmt.Errorf("%s: %w", strings.Join(c.Args, " "), err)
	}
	return nil
}

// sourceTime returns the timestamp for all files. It is SOURCE_DATE_EPOCH, the usual variable for
// reproducible builds, or else the time of the commit.
func sourceTime() (time.Time, error) {
	seconds := os.Getenv("SOURCE_DATE_EPOCH")
	if seconds == "" {
		out, err := exec.Command("git", "log", "-1", "--format=%ct").Output()
		if err != nil {
			out = []byte("0") // there is no git history
		}
		seconds = strings.TrimSpace(string(out))
	}
	n, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil {
		return time.Time{}, fmt.Errorf("invalid SOURCE_DATE_EPOCH %q: must be a number of seconds", seconds)
	}
	return time.Unix(n, 0).UTC(), nil
}

// writeSums writes the checksums of all files in the format that "sha256sum -c" reads.
func (r release) writeSums() error {
	files, err := os.ReadDir(r.folder) // sorted by name
	if err != nil {
		return err
	}
	var sums strings.Builder
	for _, f := range files {
		content, err := os.ReadFile(filepath.Join(r.folder, f.Name()))
		if err != nil {
			return err
		}
		fmt.Fprintf(&sums, "%s  %s\n", digest(content), f.Name())
	}
	fmt.Print(sums.String())
	return os.WriteFile(filepath.Join(r.folder, "SHA256SUMS"), []byte(sums.String()), 0o644)
}

func digest(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }
