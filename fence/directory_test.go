package fence_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/fence"
	"leasehold/internal/dirsync"
)

func openGuard(t *testing.T, dir string) *fence.Guard {
	t.Helper()
	g, err := fence.OpenGuard(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { g.Close() })
	return g
}

func mustCheck(t *testing.T, g *fence.Guard, resource string, token uint64) {
	t.Helper()
	if err := g.Check(resource, token); err != nil {
		t.Fatalf("token %d for %.40q was refused: %v", token, resource, err)
	}
}

func mustClose(t *testing.T, g *fence.Guard) {
	t.Helper()
	if err := g.Close(); err != nil {
		t.Fatalf("Close returned %v", err)
	}
}

func wantLocked(t *testing.T, dir, when string) {
	t.Helper()
	if _, err := fence.OpenGuard(dir); err == nil || !strings.Contains(err.Error(), "another guard") {
		t.Fatalf("%s, OpenGuard returned %v, want an error about another guard", when, err)
	}
}

func TestOpenGuard_KeepsASeparateMarkForEveryName(t *testing.T) {
	long := strings.Repeat("x", 100_000)
	names := []string{"report", "Report", "report.new", "\u00e9", "e\u0301", "lock", "../document", "a/b", `a\b`, ".", "", "NUL", "\x00\xff", long + "a", long + "b"}
	parent := t.TempDir()
	dir := filepath.Join(parent, "service", "marks")
	first := openGuard(t, dir)
	for i, name := range names {
		mustCheck(t, first, name, uint64(100-i))
	}
	mustClose(t, first)

	second := openGuard(t, dir)
	for i, name := range names {
		want := uint64(100 - i)
		if stale, ok := errors.AsType[*fence.StaleError](second.Check(name, want-1)); !ok || stale.Highest != want {
			t.Errorf("after a restart, token %d for %.40q gave %v, want a stale token with the mark %d", want-1, name, stale, want)
		}
		mustCheck(t, second, name, want)
	}
	if entries, err := os.ReadDir(filepath.Dir(dir)); err != nil || len(entries) != 1 {
		t.Errorf("the parent directory contains %v (%v), want only the marks", entries, err)
	}
}

func TestOpenGuard_FlushesTheDirectoryBeforeItAcceptsAToken(t *testing.T) {
	parent, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	dir, broken := filepath.Join(parent, "marks"), errors.New("input/output error")
	var flushed []string
	original := dirsync.Flush
	defer func() { dirsync.Flush = original }()
	dirsync.Flush = func(path string) error {
		flushed = append(flushed, path)
		if path == dir {
			return broken
		}
		return nil
	}
	g := openGuard(t, dir)
	if !slices.Contains(flushed, parent) {
		t.Errorf("OpenGuard flushed %q, want the parent of the new directory too", flushed)
	}
	if err := g.Check("doc", 7); !errors.Is(err, broken) {
		t.Errorf("Check returned %v, want the error of the flush", err)
	}
}

func TestOpenGuard_RefusesADirectoryWithOtherFiles(t *testing.T) {
	for name, isRefused := range map[string]bool{"report": true, "lock.txt": true, ".DS_Store": false, "lost+found": false} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, name), []byte("9"), 0o600); err != nil {
			t.Fatal(err)
		}
		if !isRefused {
			openGuard(t, dir)
		} else if _, err := fence.OpenGuard(dir); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("beside the file %s, OpenGuard returned %v, want an error that names the file", name, err)
		}
	}
}

func TestOpenGuard_StaysWithItsDirectoryAfterChdir(t *testing.T) {
	home := t.TempDir()
	t.Chdir(home)
	g := openGuard(t, "marks")
	mustCheck(t, g, "doc", 7)
	g.Forget("doc")
	t.Chdir(t.TempDir())
	if err := g.Check("doc", 6); !errors.Is(err, fence.ErrStale) {
		t.Errorf("in another working directory, a stale token gave %v", err)
	}
}

func TestOpenGuard_FindsTheSameDirectoryThroughASymbolicLink(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows removes .. before it follows a link")
	}
	root := t.TempDir()
	release, link := filepath.Join(root, "releases", "v1"), filepath.Join(root, "current")
	if err := errors.Join(os.MkdirAll(release, 0o700), os.Symlink(release, link)); err != nil {
		t.Fatal(err)
	}
	t.Chdir(release)
	openGuard(t, "../marks")
	t.Chdir(link)
	wantLocked(t, "../marks", "in a link to the same working directory")
}

func TestOpenGuard_DamagedMark_RefusesEveryTokenAndLogsTheFile(t *testing.T) {
	dir := t.TempDir()
	const hashOfDoc = "139d544b821b13ebea14f1b0fe18577222e415c2966e3a3511c4196055232202"
	c := fence.DefaultConfig()
	c.Guard = openGuard(t, dir)
	handler := wrap(t, c, echo)
	var logged bytes.Buffer
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	for _, content := range []string{"", "\x00\x00\x00", "3x\n"} {
		if err := os.WriteFile(filepath.Join(dir, hashOfDoc), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		logged.Reset()
		w := put(handler, "/doc", fence.TokenHeader, "7")
		if w.Code != http.StatusServiceUnavailable || strings.Contains(w.Body.String(), hashOfDoc) {
			t.Errorf("with the mark %q, a write got %d %s, want 503 without the file's name", content, w.Code, w.Body)
		}
		if !strings.Contains(logged.String(), hashOfDoc+" is damaged") {
			t.Errorf("with the mark %q, the log has %q, want the damaged file", content, &logged)
		}
	}
}

func TestGuard_Close_UnlocksTheDirectoryOnlyAfterTheLastWrite(t *testing.T) {
	dir := t.TempDir()
	g := openGuard(t, dir)
	wantLocked(t, dir, "while a guard is open")
	err := g.Do(t.Context(), "doc", 7, func(context.Context) error {
		if err := g.Close(); !errors.Is(err, fence.ErrBusy) {
			t.Errorf("during a write, Close returned %v, want ErrBusy", err)
		}
		wantLocked(t, dir, "during a write of a closed guard")
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	mustClose(t, g)
	mustClose(t, g)
	mustCheck(t, openGuard(t, dir), "doc", 8)
	if err := g.Check("doc", 7); err == nil {
		t.Error("the closed guard accepted a token that the next guard has made stale")
	}
}

func TestMiddleware_StaleToken_NamesANewClusterUnlessTheClusterIsPinned(t *testing.T) {
	for pinned, want := range map[string]bool{"": true, "c1": false} {
		c := inMemory()
		c.ClusterID = pinned
		handler := wrap(t, c, echo)
		put(handler, "/doc", fence.TokenHeader, "9", fence.ClusterHeader, "c1")
		w := put(handler, "/doc", fence.TokenHeader, "4", fence.ClusterHeader, "c1")
		if w.Code != http.StatusPreconditionFailed || strings.Contains(w.Body.String(), "the cluster is new") != want {
			t.Errorf("with the cluster ID %q, a stale token got %d %s; want the hint: %v", pinned, w.Code, w.Body, want)
		}
	}
}

// raisingVariable makes the test binary raise a mark in the named directory, and print each accepted token.
const raisingVariable = "FENCE_TEST_RAISE_MARK_IN"

func TestMain(m *testing.M) {
	if dir := os.Getenv(raisingVariable); dir != "" {
		log.Fatal(raiseForever(dir))
	}
	os.Exit(m.Run())
}

func raiseForever(dir string) error {
	g, err := fence.OpenGuard(dir)
	if err != nil {
		return err
	}
	token, err := g.LoadMark("doc")
	for err == nil {
		token++
		err = g.Do(context.Background(), "doc", token, func(context.Context) error {
			_, err := fmt.Println(token)
			return err
		})
	}
	return err
}

// raiseAndKill starts a process that raises a mark, kills it after some tokens, and returns its last accepted token.
func raiseAndKill(t *testing.T, dir string, tokens int) (accepted uint64) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	ctx, kill := context.WithTimeout(t.Context(), time.Minute)
	child := exec.CommandContext(ctx, self)
	child.Env, child.Stderr = append(os.Environ(), raisingVariable+"="+dir), t.Output()
	defer child.Wait()
	defer kill()
	pipe, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	output := bufio.NewReader(pipe)
	for count := 1; ; count++ {
		_, err := fmt.Fscanln(output, &accepted)
		switch {
		case err == io.EOF && count > tokens:
			return accepted
		case err != nil:
			t.Fatalf("read token %d of the process: %v", count, err)
		case count == tokens:
			wantLocked(t, dir, "while another process has the directory")
			kill()
		}
	}
}

func TestOpenGuard_AfterAKill_RefusesStaleTokens(t *testing.T) {
	dir, random := t.TempDir(), rand.New(rand.NewPCG(1, 2))
	for range 5 {
		accepted := raiseAndKill(t, dir, 2+random.IntN(4))
		g := openGuard(t, dir)
		if err := g.Check("doc", accepted-1); !errors.Is(err, fence.ErrStale) {
			t.Fatalf("the killed process had accepted token %d, but the token before it gave %v", accepted, err)
		}
		mustClose(t, g)
	}
}
