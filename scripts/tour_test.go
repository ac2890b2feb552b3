package scripts_test

import (
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"
)

var (
	codeBlock = regexp.MustCompile("(?ms)^```(sh|text)\n(.*?)^```")
	number    = regexp.MustCompile(`[0-9]+`)
)

// outline returns a text without the parts that differ between runs: numbers and white space.
func outline(text string) string {
	return number.ReplaceAllString(strings.Join(strings.Fields(text), " "), "0")
}

func TestReadme_PrintsWhatThePageShows(t *testing.T) {
	if testing.Short() {
		t.Skip("starts five nodes and waits for two elections")
	}
	followPage(t, "../README.md")
}

func TestTour_PrintsWhatThePageShows(t *testing.T) {
	if testing.Short() {
		t.Skip("starts three nodes and waits for an expiry")
	}
	followPage(t, "../docs/tour.md")
}

// followPage runs the sh blocks of a page in one shell. Each text block must appear in the output
// of the preceding sh block, where "…" matches any text.
func followPage(t *testing.T, file string) {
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
	here := strings.NewReplacer(
		"127.0.0.1:800", ports,
		"bin/leasehold get", program+" get --timeout 1m", // a busy machine can take long to elect a leader
		"bin/leasehold acquire", program+" acquire --timeout 1m",
		"bin/leasehold", program,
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
		rest, found := outline(outputs[0]), false
		for part := range strings.SplitSeq(block[2], "…") {
			if _, rest, found = strings.Cut(rest, outline(part)); !found {
				t.Errorf("the page shows:\n%s\nbut the output is:%s", block[2], outputs[0])
				break
			}
		}
	}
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
