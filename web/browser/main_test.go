package browser_test

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// patience is the deadline of every wait. Only a failing test waits that long.
const patience = time.Minute

// program is the path of the leasehold binary that TestMain builds.
var program string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "leasehold-browser-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	os.Setenv("TMPDIR", dir) // Chromium leaves temporary files behind when it is killed
	program = filepath.Join(dir, "leasehold")
	if out, err := exec.Command("go", "build", "-C", "../..", "-buildvcs=false", "-o", program, ".").CombinedOutput(); err != nil {
		panic(fmt.Sprintf("build leasehold: %v\n%s", err, out))
	}
	m.Run()
}

// skipWithout skips a test because a tool is not installed. In CI it fails the test instead.
func skipWithout(t testing.TB, tool string) {
	t.Helper()
	if os.Getenv("CI") != "" {
		t.Fatalf("%s is not installed", tool)
	}
	t.Skipf("NOT TESTED: %s is not installed", tool)
}

// eventually calls attempt until it succeeds. At the deadline, the last error fails the test.
func eventually(t testing.TB, attempt func() error) {
	t.Helper()
	deadline := time.Now().Add(patience)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for err := attempt(); err != nil; err = attempt() {
		if (<-tick.C).After(deadline) {
			t.Fatalf("after %v: %v", patience, err)
		}
	}
}

// run runs a leasehold command and returns its standard output.
func run(t testing.TB, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	command := exec.CommandContext(t.Context(), program, args...)
	command.Stderr = &stderr
	out, err := command.Output()
	if err != nil {
		t.Fatalf("leasehold %q: %v\n%s", args, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}
