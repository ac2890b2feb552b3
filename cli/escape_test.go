package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
)

// hostile is text that would clear the screen, reverse the rest of the line, and add a line.
const hostile = "x\x1b[2J\u009b2J\x7f\u202e\r\nforged"

// expectEscaped fails the test unless output shows the hostile text, and does so harmlessly.
func expectEscaped(t *testing.T, what, output string) {
	t.Helper()
	if !strings.Contains(output, "forged") || strings.Contains(output, "\nforged") || strings.ContainsAny(output, "\x1b\u009b\x7f\u202e\r") {
		t.Errorf("%s printed %q, want the hostile text with its control characters escaped", what, output)
	}
}

// withHostile returns JSON in which the hostile text replaces the word MARK.
func withHostile(text []byte) []byte {
	quoted, _ := json.Marshal(hostile)
	return bytes.ReplaceAll(text, []byte("MARK"), quoted[1:len(quoted)-1])
}

// A real node refuses such names, so a proxy puts them into its responses.
func TestOutput_EscapesTextFromTheServer(t *testing.T) {
	t.Parallel()
	s := start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t))
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})
	proxy.ModifyResponse = func(r *http.Response) error {
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		body = withHostile(bytes.ReplaceAll(body, []byte(`"n1"`), []byte(`"MARK"`)))
		r.Body = io.NopCloser(bytes.NewReader(body))
		r.Header.Del("Content-Length")
		return err
	}
	server := fakeServer(t, proxy.ServeHTTP)
	var grant struct{ Token uint64 }
	if r := run(t, s.address, "acquire", "--json", "--ttl", "1h", "--holder", "MARK", "--value", "MARK", "MARK"); json.Unmarshal([]byte(r.stdout), &grant) != nil {
		t.Fatalf("acquire returned %+v, want a grant in JSON", r)
	}
	run(t, s.address, "register", "put", "r", "MARK").expect(t, exitDone, "", "")
	held := " --holder MARK --token " + number(grant.Token) + " MARK"
	for _, line := range []string{
		"get MARK", "list", "register get r", "status", "members", "log-level info", "acquire MARK",
		"exec MARK -- true", "renew" + held, "release" + held,
	} {
		for _, flags := range []string{"--no-discovery", "--no-discovery --json"} {
			command, job, _ := strings.Cut(line, " -- ")
			args := strings.Fields(command + " " + flags)
			if job != "" {
				args = append(args, "--", job)
			}
			r := run(t, server, args...)
			expectEscaped(t, line+" "+flags, r.stdout+r.stderr)
		}
	}
}

func TestOutput_DataKeepsItsValues(t *testing.T) {
	t.Parallel()
	s := start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t))
	r := run(t, s.address, "acquire", "--json", "--value", hostile, "a")
	expectEscaped(t, "acquire", r.stdout)
	var grant struct{ Value string }
	if err := json.Unmarshal([]byte(r.stdout), &grant); err != nil || grant.Value != hostile {
		t.Errorf("the decoded value is %q (error %v), want %q", grant.Value, err, hostile)
	}
	backup := run(t, s.address, "snapshot", "save", "-").stdout
	if _, err := cluster.ReadBackup(strings.NewReader(backup)); err != nil || !strings.Contains(backup, "\u202e") {
		t.Errorf("the backup was changed: %q; error %v", backup, err)
	}
}

func TestOutput_EscapesTextFromFiles(t *testing.T) {
	t.Parallel()
	s := start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t))
	dir := t.TempDir()
	record, svg, mermaid := filepath.Join(dir, "record"), filepath.Join(dir, "svg"), filepath.Join(dir, "mermaid")
	lines := run(t, s.address, "hold", "--json", "--holder", "MARK", "--for", "1ms", "a").stdout
	if err := os.WriteFile(record, withHostile([]byte(lines)), 0o666); err != nil {
		t.Fatal(err)
	}
	expectEscaped(t, "timeline", run(t, s.address, "timeline", record).stdout)
	expectEscaped(t, "timeline --json", run(t, s.address, "timeline", "--json", "--svg", svg, "--mermaid", mermaid, record).stdout)
	expectEscaped(t, "timeline --mermaid", readPage(t, mermaid))
	expectEscaped(t, "timeline --svg", strings.ReplaceAll(readPage(t, svg), "\n", " ")) // a line break means nothing in SVG
	expectEscaped(t, "a missing file", run(t, s.address, "timeline", filepath.Join(dir, hostile)).stderr)
	expectEscaped(t, "an unknown flag", run(t, s.address, "timeline", "--"+hostile).stderr)
}

func TestQuotingLogger_EscapesMessages(t *testing.T) {
	var log strings.Builder
	quotingLogger{hclog.New(&hclog.LoggerOptions{Output: &log})}.Warn(hostile)
	expectEscaped(t, "the log", log.String())
}
