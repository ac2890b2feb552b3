package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

const version = "v1.2.3-rc.1"

// build builds the release files for Linux on this machine's architecture.
func build(t *testing.T) release {
	t.Helper()
	r, err := newRelease(t.TempDir(), version)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(r.build(target{"linux", runtime.GOARCH}), r.writeSums()); err != nil {
		t.Fatal(err)
	}
	return r
}

// The build is reproducible: a second build with another umask produces identical files. The
// subtests check the archive, the image and the Debian package, if the necessary tools are
// installed.
func TestDist(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the program several times")
	}
	t.Chdir("../..")
	t.Setenv("DPKG_DEB_COMPRESSOR_LEVEL", "1") // otherwise xz takes most of the time
	r := build(t)
	defer syscall.Umask(syscall.Umask(0o077))
	sums, err := os.ReadFile(filepath.Join(r.folder, "SHA256SUMS"))
	again, errAgain := os.ReadFile(filepath.Join(build(t).folder, "SHA256SUMS"))
	if err := errors.Join(err, errAgain); err != nil || !bytes.Equal(sums, again) || len(sums) == 0 {
		t.Errorf("want equal checksums, got the error %v, from the first build\n%s\nand from the second\n%s", err, sums, again)
	}
	t.Run("archive", func(t *testing.T) { checkArchive(t, r) })
	t.Run("image", func(t *testing.T) { checkImage(t, r.file("_"+runtime.GOARCH+".image.tar")) })
	t.Run("deb", func(t *testing.T) { checkDebian(t, r.file("_"+runtime.GOARCH+".deb")) })
}

func checkArchive(t *testing.T, r release) {
	packed, err := os.ReadFile(r.file("_linux_" + runtime.GOARCH + ".tar.gz"))
	if err != nil {
		t.Fatal(err)
	}
	files := unpack(t, unzip(t, packed))
	program := filepath.Join(t.TempDir(), "leasehold")
	if err := os.WriteFile(program, files["leasehold_"+version+"/leasehold"], 0o700); err != nil {
		t.Fatal(err)
	}
	if printed := output(t, exec.Command(program, "version")); !strings.HasPrefix(printed, "leasehold "+version+" ") {
		t.Errorf("the program reports the version %q, want %s", printed, version)
	}
	if licences := string(files["leasehold_"+version+"/LICENSES"]); !strings.Contains(licences, "==== github.com/hashicorp/raft v") ||
		!strings.Contains(licences, "==== The Go standard library") || !strings.Contains(licences, "==== leasehold") {
		t.Error("LICENSES lacks the license of Raft, of the Go standard library or of leasehold")
	}
	checkUnit(t, string(files["leasehold_"+version+"/deploy/leasehold.service"]), program)
}

// checkUnit verifies the unit file with systemd-analyze, after pointing it to the unpacked program.
func checkUnit(t *testing.T, unit, program string) {
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip("NOT CHECKED: the unit, because systemd-analyze is not installed")
	}
	file := filepath.Join(t.TempDir(), "leasehold.service")
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(unit, "/usr/bin/leasehold", program)), 0o600); err != nil {
		t.Fatal(err)
	}
	if printed := output(t, exec.Command("systemd-analyze", "verify", file)); printed != "" {
		t.Errorf("systemd-analyze found problems in the unit:\n%s", printed)
	}
}

// checkImage checks that the Docker manifest and the OCI manifest name the same blobs. It then runs
// the program from the image's layer, in a chroot if the test runs as root.
func checkImage(t *testing.T, image string) {
	content, err := os.ReadFile(image)
	if err != nil {
		t.Fatal(err)
	}
	files := unpack(t, content)
	var docker []struct {
		Config           string
		RepoTags, Layers []string
	}
	var index struct{ Manifests []struct{ Digest string } }
	if err := errors.Join(json.Unmarshal(files["manifest.json"], &docker), json.Unmarshal(files["index.json"], &index)); err != nil {
		t.Fatal(err)
	}
	manifest := string(files["blobs/sha256/"+strings.TrimPrefix(index.Manifests[0].Digest, "sha256:")])
	for _, blob := range append(docker[0].Layers, docker[0].Config) {
		if hash := strings.TrimPrefix(blob, "blobs/sha256/"); !strings.Contains(manifest, hash) || digest(files[blob]) != hash {
			t.Errorf("the blob %s is missing from the OCI manifest, or its content does not match its digest", blob)
		}
	}
	if docker[0].RepoTags[0] != "leasehold:"+version {
		t.Errorf("the tags are %q, want leasehold:%s", docker[0].RepoTags, version)
	}

	root := t.TempDir()
	extract := exec.Command("tar", "-xzf", "-", "-C", root)
	extract.Stdin = bytes.NewReader(files[docker[0].Layers[0]])
	output(t, extract)
	for _, program := range []string{"/leasehold", "/usr/bin/leasehold"} {
		cmd := exec.Command(root+program, "version")
		if os.Geteuid() == 0 {
			cmd.Path, cmd.Dir, cmd.SysProcAttr = program, "/", &syscall.SysProcAttr{Chroot: root}
		}
		if printed := output(t, cmd); !strings.Contains(printed, version) {
			t.Errorf("%s in the image prints %q, want the version %s", program, printed, version)
		}
	}
	if _, err := exec.LookPath("skopeo"); err != nil {
		t.Skip("NOT CHECKED: whether other tools can read the image, because skopeo is not installed")
	}
	for _, form := range []string{"oci-archive:", "docker-archive:"} {
		if printed := output(t, exec.Command("skopeo", "inspect", form+image)); !strings.Contains(printed, `"Architecture": "`+runtime.GOARCH) {
			t.Errorf("skopeo inspect %s%s does not report the architecture %s: %s", form, image, runtime.GOARCH, printed)
		}
	}
}

func checkDebian(t *testing.T, file string) {
	if _, err := exec.LookPath("dpkg-deb"); err != nil {
		t.Skip("NOT CHECKED: the Debian package, because dpkg-deb is not installed")
	}
	if got := output(t, exec.Command("dpkg-deb", "--field", file, "Version", "Architecture")); got != "Version: 1.2.3~rc.1\nArchitecture: "+runtime.GOARCH+"\n" {
		t.Errorf("the package's fields are %q, want version 1.2.3~rc.1 and architecture %s", got, runtime.GOARCH)
	}
	list := output(t, exec.Command("dpkg-deb", "--contents", file))
	for _, want := range []string{"./usr/bin/leasehold", "./usr/lib/systemd/system/leasehold.service", "./usr/lib/sysusers.d/leasehold.conf", "./usr/share/leasehold/default"} {
		if !strings.Contains(list, want+"\n") {
			t.Errorf("the package lacks %s:\n%s", want, list)
		}
	}
	if strings.Contains(list, "./etc/") {
		t.Errorf("the package has files in /etc, so an upgrade could replace the flags of a node:\n%s", list)
	}
}

// A text file stands in for the program, because compiling for Windows takes long.
func TestZipFile_ContainsTheProgramAndTheLicenses(t *testing.T) {
	r := release{folder: t.TempDir(), version: version, licences: []byte("licenses")}
	binary := filepath.Join(t.TempDir(), "leasehold")
	if err := errors.Join(os.WriteFile(binary, []byte("program"), 0o600), r.zipFile(target{"windows", "arm64"}, binary)); err != nil {
		t.Fatal(err)
	}
	archive, err := zip.OpenReader(r.file("_windows_arm64.zip"))
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	for name, want := range map[string]string{"leasehold.exe": "program", "LICENSES": "licenses"} {
		if got, err := fs.ReadFile(archive, "leasehold_"+version+"/"+name); string(got) != want {
			t.Errorf("%s: got %q, %v, want %q", name, got, err, want)
		}
	}
}

// dpkg must sort the Debian versions in the order of the releases.
func TestDebianVersion(t *testing.T) {
	rising := []string{"3f2a1b0", "v0.1.0-rc.1", "v0.1.0", "v0.1.0-4-g3f2a1b0", "v0.2.0"}
	if _, err := exec.LookPath("dpkg"); err != nil {
		t.Skip("NOT CHECKED: dpkg is not installed")
	}
	for i := range rising[1:] {
		older, newer := debianVersion(rising[i]), debianVersion(rising[i+1])
		if err := exec.Command("dpkg", "--compare-versions", older, "lt", newer).Run(); err != nil {
			t.Errorf("%s is not older than %s", older, newer)
		}
	}
}

// A version is refused if it cannot be part of a file name or an image tag.
func TestNewRelease_Version(t *testing.T) {
	for _, bad := range []string{"", "release/1", "-v", "v1 2", "v1+x"} {
		if _, err := newRelease(t.TempDir(), bad); err == nil || !strings.Contains(err.Error(), "invalid version") {
			t.Errorf("newRelease with the version %q returned %v, want an invalid version error", bad, err)
		}
	}
}

func output(t *testing.T, c *exec.Cmd) string {
	t.Helper()
	out, err := c.CombinedOutput()
	if err != nil {
		t.Errorf("%q: %v\n%s", c.Args, err, out)
	}
	return string(out)
}

func unzip(t *testing.T, packed []byte) []byte {
	t.Helper()
	z, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	plain, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	return plain
}

func unpack(t *testing.T, archive []byte) map[string][]byte {
	t.Helper()
	files := make(map[string][]byte)
	for r := tar.NewReader(bytes.NewReader(archive)); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		if files[h.Name], err = io.ReadAll(r); err != nil {
			t.Fatal(err)
		}
	}
}
