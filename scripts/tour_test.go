package scripts_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"leasehold/internal/plain"
)

var (
	codeBlock = regexp.MustCompile("(?ms)^```(sh|text)\n(.*?)^```")
	number    = regexp.MustCompile(`[0-9]+`)
)

func collapseSpaces(text string) string { return strings.Join(strings.Fields(text), " ") }

// outline returns a text without the parts that differ between runs: numbers and white space.
func outline(text string) string { return number.ReplaceAllString(collapseSpaces(text), "0") }

func TestReadme_PrintsWhatThePageShows(t *testing.T) {
	if testing.Short() {
		t.Skip("starts five nodes and waits for two elections")
	}
	followPage(t, "../README.md", outline)
}

func TestTour_PrintsWhatThePageShows(t *testing.T) {
	if testing.Short() {
		t.Skip("starts five nodes and waits for an expiry and an outage")
	}
	output := followPage(t, "../docs/tour.md", collapseSpaces)

	// Two answers depend on numbers that the page leaves out.
	var alice, bob int
	tokens := regexp.MustCompile(`alice has token \d+, and bob has token \d+`).FindString(output)
	if _, err := fmt.Sscanf(tokens, "alice has token %d, and bob has token %d", &alice, &bob); err != nil || bob <= alice+1 {
		t.Errorf("the tour printed %q (%v), want tokens that differ by more than 1", tokens, err)
	}
	times := regexp.MustCompile(`(?s)killed n.*?1h0m0s +(\S+) +0 +(\S+) ago +never`).FindStringSubmatch(output)
	if times == nil {
		t.Fatalf("the tour lists no lease after the failover:\n%s", output)
	}
	remaining, err1 := time.ParseDuration(times[1])
	age, err2 := time.ParseDuration(times[2])
	const shortestElection = 300 * time.Millisecond
	if err := errors.Join(err1, err2); err != nil || age+remaining < time.Hour+shortestElection {
		t.Errorf("after the failover, a grant of one hour is %s old and has %s left (%v), want a restarted TTL", times[2], times[1], err)
	}
}

// followPage runs the sh blocks of a page in one shell, and returns their output. Each text block must
// appear in the output of the preceding sh block, where "…" matches any text. Both are normalized first.
func followPage(t *testing.T, file string, normalize func(string) string) string {
	t.Helper()
	page, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	const separator = "=== next block ==="
	blocks := codeBlock.FindAllStringSubmatch(string(page), -1)
	var script strings.Builder
	for _, block := range blocks {
		if block[1] == "sh" {
			script.WriteString("echo " + separator + "\n" + block[2])
		}
	}
	c := newCluster(t)
	ports := "127.0.0.1:" + strings.TrimSuffix(c.port, "0")
	quoted := plain.Word(program)
	here := strings.NewReplacer(
		"127.0.0.1:800", ports,
		"bin/leasehold get", quoted+" get --timeout 1m", // a busy machine can take long to elect a leader
		"bin/leasehold acquire", quoted+" acquire --timeout 1m",
		"bin/leasehold", quoted,
		"make ", "make --assume-old=build ",
	)
	c.dir = ".."
	c.env = append(c.env, "LEASEHOLD_SERVER="+ports+"1,"+ports+"2,"+ports+"3", "no_proxy=127.0.0.1", "MAKEFLAGS=")
	r := c.run(t, "bash", "-c", here.Replace(script.String()))
	r.expect(t, 0, `"holder":"alice"`)

	outputs := strings.Split(r.text, separator)
	for _, block := range blocks {
		if block[1] == "sh" {
			outputs = outputs[1:]
			continue
		}
		rest, found := normalize(outputs[0]), false
		for part := range strings.SplitSeq(block[2], "…") {
			if _, rest, found = strings.Cut(rest, normalize(part)); !found {
				t.Errorf("the page shows:\n%s\nbut the output is:%s", block[2], outputs[0])
				break
			}
		}
	}
	return r.text
}

func TestDemo_PausesOnlyAtATerminal(t *testing.T) {
	if testing.Short() {
		t.Skip("runs the demo twice")
	}
	c := newCluster(t)
	const prompt = "Press Enter"
	r := c.run(t, "./demo.sh")
	r.expect(t, 0, "HTTP 412   code: stale_token", "All 8 steps passed")
	if strings.Contains(r.text, prompt) || strings.Contains(r.text, "cluster_id") {
		t.Errorf("want neither prompts nor raw JSON:\n%s", r.text)
	}

	if _, err := exec.LookPath("script"); err != nil || runtime.GOOS != "linux" {
		t.Skip("SKIPPED: the rest of the test needs script(1) of util-linux for a terminal")
	}
	r = c.run(t, "bash", "-c", `printf '\n\n\n\n\n\n\n' | script -qec ./demo.sh /dev/null`)
	r.expect(t, 0, "All 8 steps passed")
	if got := strings.Count(r.text, prompt); got != 7 {
		t.Errorf("the demo paused %d times, want 7:\n%s", got, r.text)
	}
}
