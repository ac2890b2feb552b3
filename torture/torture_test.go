package torture_test

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"leasehold/internal/process"
	"leasehold/torture"
	"leasehold/torture/check"
)

// program builds leasehold once for all tests of this package.
var program = sync.OnceValues(func() (string, error) {
	dir, err := os.MkdirTemp("", "leasehold-torture-test-")
	if err != nil {
		return "", err
	}
	path := filepath.Join(dir, "leasehold")
	out, err := exec.Command("go", "build", "-buildvcs=false", "-o", path, "leasehold").CombinedOutput()
	if err != nil {
		return "", errors.New(string(out))
	}
	return path, nil
})

func TestMain(m *testing.M) {
	code := m.Run()
	if path, err := program(); err == nil { // builds the program now if no test has done so
		os.RemoveAll(filepath.Dir(path))
	}
	os.Exit(code)
}

// leasehold returns a command that runs the built program with the given arguments.
func leasehold(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	path, err := program()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(path, args...)
	cmd.Env = process.Environment()
	return cmd
}

// run runs leasehold and returns its output and exit code.
func run(t *testing.T, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	cmd := leasehold(t, args...)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return out.String(), errOut.String(), cmd.ProcessState.ExitCode()
}

// A run with mixed faults finds no violation. Its saved files give the same verdict again, and a
// violation if one response in them is forged.
func TestTorture_Mixed(t *testing.T) {
	if testing.Short() {
		t.Skip("takes most of a minute")
	}
	t.Parallel()
	out := filepath.Join(t.ArtifactDir(), "run")
	stdout, stderr, code := run(t, "torture", "--seed", "1", "--duration", "40s", "--faults", "mixed", "--out", out)
	if code == int(check.IsInconclusive) {
		skipIfMachineWasBusy(t, out, stdout)
	}
	if code != 0 || !strings.HasPrefix(stdout, "holds: ") || !strings.Contains(stdout, "leasehold torture --seed 1 ") {
		t.Fatalf("exit code %d; run the test with -artifacts to keep the report\n%s%s", code, stdout, stderr)
	}
	if lines := strings.Count(stderr, "operations"); lines < 8 {
		t.Errorf("stderr has %d progress lines, want at least 8:\n%s", lines, stderr)
	}
	for _, name := range []string{"history.jsonl", "schedule.jsonl", "verdict.json", "report.html", "n1.log", "n2.log", "n3.log"} {
		if info, err := os.Stat(filepath.Join(out, name)); err != nil || info.Size() == 0 {
			t.Errorf("%s is missing or empty", name)
		}
	}
	if _, err := os.Stat(filepath.Join(out, "data")); err == nil {
		t.Error("the data directories of the nodes were not removed")
	}
	checkReport(t, filepath.Join(out, "report.html"))
	t.Run("again", func(t *testing.T) { recheck(t, out, check.Holds) })
	t.Run("forged", func(t *testing.T) { recheck(t, forge(t, out), check.IsViolated) })
	t.Run("cut short", func(t *testing.T) { recheck(t, cutShort(t, out), check.IsInconclusive) })
}

// skipIfMachineWasBusy skips the test if an inconclusive run measured long delays of the machine.
// Such delays can break a time limit or leave too little evidence. On a responsive machine, an
// inconclusive run means that the faults or the workload have no effect, so the test must fail.
func skipIfMachineWasBusy(t *testing.T, dir, report string) {
	t.Helper()
	const busy = 50 * time.Millisecond
	o, err := torture.Recheck(dir, false)
	if err != nil {
		t.Fatal(err)
	}
	if late := o.LateCPU + o.LateDisk; late >= busy {
		t.Skipf("the run was inconclusive on a machine with delays of up to %v:\n%s", late, report)
	}
}

// checkReport checks that the report needs no network and no other file.
func checkReport(t *testing.T, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if at := regexp.MustCompile(`(?i)https?://|<script|@import|<link|url\(`).Find(text); at != nil {
		t.Errorf("the report is not self-contained: it contains %q", at)
	}
	for _, part := range []string{"holds</h1>", "<svg", "prefers-color-scheme: dark", "P16", "redirects"} {
		if !bytes.Contains(text, []byte(part)) {
			t.Errorf("the report does not contain %q", part)
		}
	}
}

func recheck(t *testing.T, path string, want check.Verdict) {
	t.Helper()
	o, err := torture.Recheck(path, false)
	if err != nil {
		t.Fatal(err)
	}
	var text, page bytes.Buffer
	if err := errors.Join(o.WriteText(&text), o.WriteReport(&page)); err != nil {
		t.Fatal(err)
	}
	if o.Report.Verdict != want {
		t.Errorf("%s: got %v, want %v\n%s", path, o.Report.Verdict, want, &text)
	}
	if want == check.IsViolated && !strings.Contains(page.String(), "does not hold") {
		t.Error("the report does not show the violation")
	}
}

// cutShort copies the first half of a history, without the other files of the run. That is what a
// killed run leaves behind.
func cutShort(t *testing.T, from string) (path string) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(from, "history.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(t.TempDir(), "history.jsonl")
	write(t, path, data[:len(data)/2])
	return path
}

// forge copies the files of a run, and changes the token in the response to one read.
func forge(t *testing.T, from string) (forged string) {
	t.Helper()
	forged = filepath.Join(t.TempDir(), "forged")
	read := regexp.MustCompile(`("kind":"get".*"outcome":"ok".*"token":)(\d+)`)
	for _, name := range []string{"history.jsonl", "schedule.jsonl", "verdict.json"} {
		data, err := os.ReadFile(filepath.Join(from, name))
		if err != nil {
			t.Fatal(err)
		}
		if name == "history.jsonl" {
			at := read.FindSubmatchIndex(data)
			if at == nil {
				t.Fatal("the history has no read that returned a token")
			}
			data = append(append(bytes.Clone(data[:at[4]]), "999999"...), data[at[5]:]...)
		}
		write(t, filepath.Join(forged, name), data)
	}
	return forged
}

func write(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, data, 0o644)); err != nil {
		t.Fatal(err)
	}
}

// A run without faults proves nothing, so its verdict is inconclusive.
func TestTorture_None_IsInconclusive(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the shortest possible run; TestSim_WithoutFaults_Inconclusive checks the same quickly")
	}
	t.Parallel()
	stdout, stderr, code := run(t, "torture", "--seed", "2", "--duration", torture.MinDuration.String(), "--faults", "none", "--out", t.TempDir())
	if code != int(check.IsInconclusive) || !strings.HasPrefix(stdout, "inconclusive: ") || !strings.Contains(stdout, "no fault was injected") {
		t.Errorf("exit code %d, want an inconclusive verdict because no fault was injected\n%s%s", code, stdout, stderr)
	}
	if strings.Contains(stdout, "violated") {
		t.Errorf("a run without faults reports a violation:\n%s", stdout)
	}
}

// Invalid arguments and unreadable files result in exit code 3, which is not the code of any verdict.
func TestTorture_NoVerdict(t *testing.T) {
	t.Parallel()
	full := t.TempDir()
	write(t, filepath.Join(full, "mine"), nil)
	broken := filepath.Join(t.TempDir(), "history.jsonl")
	write(t, broken, []byte("nonsense\n"))
	for _, args := range [][]string{
		{"--nodes", "4"},
		{"--faults", "nonsense"},
		{"--duration", "5s"},
		{"--nonsense"},
		{"nonsense"},
		{"--schedule", "/nonsense"},
		{"--out", full},
		{"check"},
		{"check", "/nonsense"},
		{"check", broken},
	} {
		if stdout, stderr, code := run(t, append([]string{"torture"}, args...)...); code != 3 || stdout != "" || stderr == "" {
			t.Errorf("%v: exit code %d, stdout %q, stderr %q; want code 3 and a message on stderr only", args, code, stdout, stderr)
		}
	}
}
