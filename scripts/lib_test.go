package scripts_test

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"
)

// Before bash 5 there is no EPOCHREALTIME, so now_ms calls perl. Perl must not print a warning if
// the locale is not installed.
func TestNowMs_HasMillisecondsWithoutTheClockOfBash(t *testing.T) {
	t.Parallel()
	if err := exec.Command("perl", "-MTime::HiRes", "-e", "1").Run(); err != nil {
		t.Skipf("SKIPPED: perl with Time::HiRes is not installed: %v", err)
	}
	before := time.Now().UnixMilli()
	got := shell{env: []string{"LC_ALL=", "LC_CTYPE=UTF-8"}}.run(t, "bash", "-c", "unset EPOCHREALTIME; source lib.sh; now_ms")
	after := time.Now().UnixMilli() + 1 // now_ms rounds
	if now, err := strconv.ParseInt(strings.TrimSpace(got.text), 10, 64); err != nil || now < before || now > after {
		t.Errorf("now_ms prints %q, want a number from %d to %d", got.text, before, after)
	}
}

// With BASH_COMPAT=32, a newer bash treats quotes in ${name/a/b} as bash 3.2 does.
func TestQuoting_IsTheSameInBash32(t *testing.T) {
	t.Parallel()
	const script = `
source lib.sh
source tell.sh
typed "$repo/bin/leasehold" "it's" 'log?from=1' '&'
echo
field '{"lease":{"detail":"inner"},"detail":"a \"b\""}' detail`
	const want = `bin/leasehold 'it'\''s' 'log?from=1' '&'` + "\n" + `a "b"` + "\n"
	for _, level := range []string{"", "32"} {
		if got := (shell{env: []string{"BASH_COMPAT=" + level}}).run(t, "bash", "-c", script); got != (result{text: want}) {
			t.Errorf("with BASH_COMPAT=%s, got %+v, want %q", level, got, want)
		}
	}
}

func TestMsBetween_WorksInEveryTimeZone(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ from, to, want string }{
		{"2027-01-04T08:09:08.089Z", "2027-01-04T08:09:09.090Z", "1001"},
		{"2027-01-04T08:09:08.089+0800", "2027-01-04T08:09:08.009+0800", "-80"},
		{"2027-01-04T23:59:59.900-0930", "2027-01-05T00:00:00.100-0930", "200"},
		{"2027-11-07T01:59:59.900-0700", "2027-11-07T01:00:00.100-0800", "200"}, // daylight saving time ends
		{"2027-03-28T00:59:59.900Z", "2027-03-28T02:00:00.100+0100", "200"},
	} {
		got := shell{}.run(t, "bash", "-c", `source labs/lib.sh; ms_between "$@"`, "lab.sh", tt.from, tt.to)
		if !strings.HasSuffix("\n"+got.text, "\n"+tt.want+"\n") {
			t.Errorf("ms_between %s %s prints %q, want %s", tt.from, tt.to, got.text, tt.want)
		}
	}
}
