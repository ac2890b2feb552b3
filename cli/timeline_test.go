package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"leasehold/cli/internal/timeline"
)

// Two holders hold a lease one after the other. Timeline shows them as text, SVG, Mermaid and JSON,
// and exits once it has read the log up to the present.
func TestTimeline_WritesEachFormat(t *testing.T) {
	t.Parallel()
	s := start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t))
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	for _, holder := range []string{"a", "b"} {
		r := run(t, s.address, "hold", "--json", "--holder", holder, "--for", "100ms", "--count", "n", "--work", "1ms", "jobs/x")
		r.expect(t, exitDone, `{"event":"released",`, "")
		// A process that is killed may leave half a line.
		if err := os.WriteFile(file(holder), []byte(r.stdout+`{"event":"re`), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	const end = "belief_overlap_ms 0\n"
	text := run(t, s.address, "timeline", file("a"), file("b"))
	text.expect(t, exitDone, "  b        believes that it holds jobs/x, token ", "")
	if !strings.HasSuffix(text.stdout, "\n"+end) {
		t.Errorf("the timeline must end with %q, got\n%s", end, text.stdout)
	}
	r := run(t, s.address, "timeline", "--svg", file("svg"), "--mermaid", file("mmd"), file("a"), file("b"))
	if r.expect(t, exitDone, end, ""); r.stdout != end {
		t.Errorf("with --svg and --mermaid, stdout must be only %q, got\n%s", end, r.stdout)
	}
	for name, begin := range map[string]string{"svg": "<svg xmlns=", "mmd": "sequenceDiagram\n"} {
		if drawn, err := os.ReadFile(file(name)); err != nil || !strings.HasPrefix(string(drawn), begin) {
			t.Errorf("%s: want a file that begins with %q, got the error %v and\n%s", name, begin, err, drawn)
		}
	}
	var story timeline.Story
	r = run(t, s.address, "timeline", "--json", "--name", "jobs/x", file("b"), file("a"))
	if err := json.Unmarshal([]byte(r.stdout), &story); err != nil || len(story.Grants) != 2 || story.Grants[0].How != "released" || len(story.Holders) != 2 {
		t.Errorf("got %+v (error %v), want two holders and two grants, the first released", story, err)
	}
}

func TestTimeline_ExplainsInvalidInput(t *testing.T) {
	file := filepath.Join(t.TempDir(), "a")
	quoted := strconv.Quote(file)
	const held = `{"event":"held","name":"x","holder":"a","token":4,"at":"2026-12-17T06:02:08.356Z","clock_ms":1}`
	for _, tt := range []struct {
		lines  string
		args   string
		code   int
		stderr string
	}{
		{"", "", exitUsage, `expected at least one file with the output of "leasehold hold --json"`},
		{"", quoted, exitError, "the files contain no output"},
		{"hello\nyou\n", quoted, exitError, `line 1 is not output of "leasehold hold --json"`},
		{"{}\n{}\n", quoted, exitError, "the event, holder or token is missing"},
		{fromPowerShell("{}\n{}"), quoted, exitError, "the event, holder or token is missing"},
		{"\ufeff{}\n{}\n", quoted, exitError, "the event, holder or token is missing"},
		{"", strconv.Quote(file + ".not"), exitError, "no such file"},
		{"", "--name a//b " + quoted, exitUsage, "--name: "},
		{held, quoted, exitUnavailable, ""},
		{held + "\n" + held[:20], quoted, exitUnavailable, ""},
		{fromPowerShell(held) + held + "\n", quoted, exitError, "line 2 is not output"},
	} {
		if err := os.WriteFile(file, []byte(tt.lines), 0o666); err != nil {
			t.Fatal(err)
		}
		args := append([]string{"timeline", "--timeout", "50ms"}, splitLine(tt.args)...)
		run(t, unusedAddress(t), args...).expect(t, tt.code, "", tt.stderr)
	}
}
