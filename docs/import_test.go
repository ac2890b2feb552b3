package docs_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"leasehold/internal/plain"
	"leasehold/internal/process"
)

// The commands in "Install and import" of docs/use/go-client.md work. A local directory stands in for the git
// server, and the test changes none of the user's settings.
func TestClientPage_InstallAndImport(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the program twice")
	}
	page, err := os.ReadFile("use/go-client.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Install and import\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var lines []string
	for _, block := range regexp.MustCompile("(?m)^```sh\n(.*)\n```").FindAllStringSubmatch(section, -1) {
		lines = append(lines, block[1])
	}
	if len(lines) != 6 {
		t.Fatalf("the section has %d commands, want 6", len(lines))
	}
	install, require, tool, private, instead := lines[0], lines[2], lines[3], lines[4], lines[5] // lines[1] needs no git

	dir := t.TempDir()
	s := &newUser{dir: dir, env: newUserEnv(t, dir)}
	s.run(t, ".", `git init -q --bare host/team/leasehold.git
		export GIT_DIR=$PWD/host/team/leasehold.git GIT_WORK_TREE=`+plain.Word(repositoryRoot(t))+`
		cd "$GIT_WORK_TREE" && git add -A && git commit -qm everything && git tag v0.1.0`)
	s.run(t, ".", strings.Replace(instead, "ssh://git@git.example.org/", "file://"+filepath.ToSlash(dir)+"/host/", 1))
	s.run(t, ".", private)

	s.run(t, ".", strings.Replace(install, "URL", "https://git.example.org/team/leasehold.git", 1))
	if out := s.run(t, ".", "bin/leasehold version"); !strings.HasPrefix(out, "leasehold v0.1.0") {
		t.Errorf("the installed program printed %q, want version v0.1.0", out)
	}

	if err := os.Mkdir(filepath.Join(dir, "theirs"), 0o755); err != nil {
		t.Fatal(err)
	}
	program := `package main

import ("fmt"; "leasehold/client")

func main() { _, err := client.New(client.Config{Servers: []string{"127.0.0.1:1"}}); fmt.Println("made:", err) }
`
	if err := os.WriteFile(filepath.Join(dir, "theirs", "main.go"), []byte(program), 0o644); err != nil {
		t.Fatal(err)
	}
	s.run(t, "theirs", "go mod init theirs")
	s.run(t, "theirs", require)
	if out := s.run(t, "theirs", "go run ."); out != "made: <nil>\n" {
		t.Errorf("a program that imports the client printed %q, want \"made: <nil>\"", out)
	}
	if out := s.run(t, "theirs", tool); !strings.Contains(out, "leasehold v0.1.0 ") {
		t.Errorf("the tool printed %q, want version v0.1.0", out)
	}

	// The branches point to a new commit, because Go would otherwise select the tag.
	commit := s.run(t, "host/team/leasehold.git", `commit=$(git commit-tree -p v0.1.0 -m later 'v0.1.0^{tree}')
		git branch autumn $commit; git branch course/autumn $commit; echo $commit`)[:12]
	for _, ref := range []string{"autumn", "course/autumn", commit[:8]} {
		s.run(t, "theirs", "rm go.mod go.sum && go mod init theirs")
		s.run(t, "theirs", strings.ReplaceAll(require, "v0.1.0", ref))
		if out := s.run(t, "theirs", "go list -f '{{.Module}}' leasehold/client"); !strings.Contains(out, commit) {
			t.Errorf("the import of %s selected %q, want commit %s", ref, out, commit)
		}
	}
}

// newUser simulates a user who has Go and git, but no copy of this repository.
type newUser struct {
	dir string
	env []string
}

// run executes a bash command in a subdirectory of s.dir, and returns its standard output.
func (s *newUser) run(t *testing.T, subdir, line string) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), "bash", "-ec", line)
	c.Dir, c.Env = filepath.Join(s.dir, subdir), s.env
	var stderr bytes.Buffer
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%s\n%v\n%s%s", line, err, out, &stderr)
	}
	return string(out)
}

// newUserEnv returns an environment with its own Go settings, git settings and module cache. The
// module cache of this machine is the first proxy, so the test needs no network if that cache is
// filled.
func newUserEnv(t *testing.T, dir string) []string {
	known := func(name string) string {
		out, err := exec.Command("go", "env", name).Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(string(out))
	}
	return append(process.Environment(),
		"GOPROXY=file://"+filepath.ToSlash(known("GOMODCACHE"))+"/cache/download,"+known("GOPROXY"),
		"GOCACHE="+known("GOCACHE"), "GOENV="+dir+"/goenv", "GOMODCACHE="+dir+"/modules", "GOBIN="+dir+"/bin",
		"GOFLAGS=-modcacherw -trimpath", "GOSUMDB=off", "GOTOOLCHAIN=local", "GOWORK=off", "GOPRIVATE=",
		"GIT_CONFIG_GLOBAL="+dir+"/gitconfig", "GIT_CONFIG_NOSYSTEM=1", "GIT_TERMINAL_PROMPT=0",
		"GIT_AUTHOR_NAME=t", "GIT_AUTHOR_EMAIL=t@localhost", "GIT_COMMITTER_NAME=t", "GIT_COMMITTER_EMAIL=t@localhost")
}

func repositoryRoot(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	return dir
}
