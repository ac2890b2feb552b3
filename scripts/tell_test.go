package scripts_test

import (
	"os/exec"
	"runtime"
	"strings"
	"testing"
)

func TestSay_FitsTheTerminal(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("script"); err != nil || runtime.GOOS != "linux" {
		t.Skip("SKIPPED: the test needs script(1) of util-linux for a terminal")
	}
	const (
		script = `stty cols "$SIZE"; source lib.sh; source tell.sh
say "A lease is a lock that expires" "unless it is renewed." "  token: 4" "Bob waits." "" "He gets it."
say_item "  a) " "The next holder gets a higher token."
wrap <<<"A filter wraps the output of a command."`
		narrow = "A lease is a lock that \nexpires unless it is \nrenewed.\n  token: 4\nBob waits.\n\nHe gets it.\n" +
			"  a) The next holder gets \n     a higher token.\nA filter wraps the output \nof a command.\n"
		wide = "A lease is a lock that expires\nunless it is renewed.\n  token: 4\nBob waits.\n\nHe gets it.\n" +
			"  a) The next holder gets a higher token.\nA filter wraps the output of a command.\n"
	)
	for columns, want := range map[string]string{"26": narrow, "100": wide, "200": wide, "0": wide} {
		s := shell{env: []string{"SIZE=" + columns, "SHELL=/bin/sh", "SCRIPT=" + script}}
		got := s.run(t, "script", "-qec", `bash -c "$SCRIPT"`, "/dev/null")
		if text := strings.ReplaceAll(got.text, "\r", ""); !strings.HasSuffix(text, want) {
			t.Errorf("a terminal with %s columns shows %q, want %q", columns, text, want)
		}
	}
}

// Lab 7 compares the output of a script with a response of Redis.
func TestCapture_HasNoWarningAboutAMissingLocale(t *testing.T) {
	t.Parallel()
	const script = `source lib.sh; source tell.sh; capture bash -c 'echo OK'; echo "[$output]"`
	shell{env: []string{"LC_ALL=xx_XX.UTF-8"}}.run(t, "bash", "-c", script).expect(t, 0, "[OK]")
}

// A curl from a snap has its own /tmp. The wrapper imitates that by refusing to read any file.
func TestLab_PassesNoFileToCurl(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	c := newCluster(t)
	dir := t.TempDir()
	c.executable(t, dir+"/curl", `#!/bin/sh
case " $*" in *" @"*) echo "curl: cannot read the file" >&2; exit 26 ;; esac
PATH=${PATH#*:} exec curl "$@"
`)
	c.env = append(c.env, "LEASEHOLD_LAB_RESULTS="+t.TempDir())
	c.run(t, "bash", "-c", `PATH=$0:$PATH labs/18-readers.sh --yes`, dir).expect(t, 0, "Pause alice")
}
