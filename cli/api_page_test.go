package cli

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"iter"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"leasehold/httpapi/wire"
)

var update = flag.Bool("update", false, "rewrite the generated parts of the pages in docs, and the output of their examples")

const apiPage = "../docs/use/api.md"

// varying matches the values that differ from run to run. The first group of each pattern is the
// name of the value. The rest of the pattern still checks the value's format.
var varying = []*regexp.Regexp{
	regexp.MustCompile(`"(cluster_id)":"[0-9a-f]{16}"`),
	regexp.MustCompile(`"(request_id)":"r-[A-Z2-7]{26,}"`),
	regexp.MustCompile(`"(at|granted_at|renewed_at)":"` + wallClock + `\.\d{3}Z"`),
	regexp.MustCompile(`"(remaining_ms|retry_after_ms|last_contact_ms)":\d+`),

	// The term depends on the elections before the example.
	regexp.MustCompile(`"(term)":\d+`),
}

const wallClock = `\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d`

// printedIndex matches a log index or a token, in a JSON field, a header, an event ID or a message.
var printedIndex = regexp.MustCompile(`((?:[Ii]ndex|token|generation|\bid)"?:? ?"?)([1-9]\d*)`)

// sameForm makes two outputs equal if they differ only in varying values and in the position of
// their entries in the log. It replaces each log index by its rank among the indexes in the text, so
// the comparison still notices if a retry gets a new token, or a later grant gets a lower token.
func sameForm(text string) string {
	for _, form := range varying {
		text = form.ReplaceAllString(text, "$1 VARIES")
	}
	parse := func(match string) (label string, index int) {
		groups := printedIndex.FindStringSubmatch(match)
		index, _ = strconv.Atoi(groups[2]) // the pattern admits only digits
		return groups[1], index
	}
	var indexes []int
	for _, match := range printedIndex.FindAllString(text, -1) {
		_, index := parse(match)
		indexes = append(indexes, index)
	}
	slices.Sort(indexes)
	indexes = slices.Compact(indexes)
	return printedIndex.ReplaceAllStringFunc(text, func(match string) string {
		label, index := parse(match)
		return fmt.Sprintf("%s#%d", label, slices.Index(indexes, index))
	})
}

// Every example in docs/use/api.md prints the output that the page shows. The examples run in reverse
// order, each in a new shell, so an example that needs an earlier example fails.
func TestAPIPage(t *testing.T) {
	t.Parallel()
	order := slices.Backward[[]*block]
	if *update {
		order = slices.All // the indexes on the page should increase from top to bottom
	}
	checkAPIPage(t, pageSetup{scheme: "http", client: http.DefaultClient}, order)
}

// The examples print the same output over TLS. Here they run in the order of the page, so the two
// tests together run every pair of examples in both orders.
func TestAPIPage_TLS(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it takes seconds of real time; make check runs it")
	}
	if *update {
		t.Skip("TestAPIPage is rewriting the page")
	}
	dir := t.TempDir()
	flags, trusting := issueCertificate(t, dir)
	checkAPIPage(t, pageSetup{
		scheme: "https", flags: flags, env: []string{"CURL_CA_BUNDLE=" + filepath.Join(dir, "ca.pem")},
		client: &http.Client{Transport: &http.Transport{TLSClientConfig: trusting}},
	}, slices.All)
}

// pageSetup describes how the test and the examples reach the nodes.
type pageSetup struct {
	scheme string
	flags  []string // additional flags for the nodes
	env    []string // additional environment variables for the shell that runs the examples
	client *http.Client
}

func checkAPIPage(t *testing.T, w pageSetup, order func([]*block) iter.Seq2[int, *block]) {
	for _, program := range []string{"bash", "curl"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Fatalf("this test needs %s, as the README says: %v", program, err)
		}
	}
	source, err := os.ReadFile(apiPage)
	if err != nil {
		t.Fatal(err)
	}
	page := parsePage(t, string(source))
	nodes := w.startThree(t)
	for _, b := range order(page.blocks) {
		w.settle(t, nodes)
		got := w.run(t, nodes, b.commands)
		switch {
		case sameForm(got) == sameForm(unfold(b.output)):
		case *update && b.hasOutput:
			b.output = fold(got)
		default:
			t.Errorf("%s:%d:\n%s\nprints\n%s\nwhere the page has\n%s", apiPage, b.line, b.commands, fold(got), b.output)
		}
	}
	if *update && !t.Failed() {
		if err := os.WriteFile(apiPage, []byte(page.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// sameForm ignores what differs from run to run, and hides no other difference.
func TestAPIPage_ComparisonIgnoresOnlyVaryingValues(t *testing.T) {
	const printed = `{"cluster_id":"05710379a72ee42f","remaining_ms":12,"at":"2026-12-01T00:52:13.745Z","request_id":"r-NAGU5SNMCKNZKZUIO5TANLJIMA",` +
		`"token":4,"detail":"token 4 is live","ttl_ms":100,"index":6}` + "\n"
	same := strings.NewReplacer("0571", "abcd", "12,", "7,", "52:13", "53:14", "r-NAG", "r-ABC", `"token":4`, `"token":9`, "token 4", "token 9", ":6}", ":10}")
	if other := same.Replace(printed); sameForm(other) != sameForm(printed) {
		t.Errorf("%s\nshould have the same form as\n%s", other, printed)
	}
	for old, changed := range map[string]string{
		`"token":4`: `"token":5`, ":6}": ":4}", `"index":6`: `"index":3`, `"token":4,`: `"token":0,`, ":100,": ":101,",
		`"r-NAGU5SNMCKNZKZUIO5TANLJIMA"`: `"alice-1"`, `:12,`: `:-12,`, `"05710379a72ee42f"`: `""`, `.745Z`: `Z`, "}\n": "}",
	} {
		if other := strings.Replace(printed, old, changed, 1); sameForm(other) == sameForm(printed) {
			t.Errorf("%s\nshould not have the same form as\n%s", other, printed)
		}
	}
	if long := strings.Repeat(printed, 3); unfold(fold(long)) != long || fold(long) == long {
		t.Errorf("fold must change a long text and unfold must restore it; got after both: %s", unfold(fold(long)))
	}
}

// block is one example: its shell commands, and the output that the page shows.
type block struct {
	commands  string
	output    string
	hasOutput bool
	line      int
	before    string // the text of the page since the previous example
	between   string // the lines from the commands to the output
}

type page struct {
	blocks []*block
	rest   string
}

// parsePage parses a page. The commands of an example are in a fenced block of the type "sh". Their
// output, if they have any, is in the fenced block that follows immediately.
func parsePage(t *testing.T, source string) page {
	t.Helper()
	var p page
	var text strings.Builder
	lines := strings.SplitAfter(source, "\n")
	fenced := func(i int) (body string, end int) {
		for end = i; end < len(lines); end++ {
			if lines[end] == "```\n" {
				return strings.Join(lines[i:end], ""), end
			}
		}
		t.Fatalf("%s:%d: the fenced block is not closed", apiPage, i)
		return "", 0
	}
	for i := 0; i < len(lines); i++ {
		text.WriteString(lines[i])
		if lines[i] != "```sh\n" {
			if strings.HasPrefix(lines[i], "```") {
				t.Fatalf("%s:%d: this fenced block does not follow a block of commands", apiPage, i+1)
			}
			continue
		}
		b := &block{before: text.String(), line: i + 2}
		text.Reset()
		b.commands, i = fenced(i + 1)
		b.between = lines[i]
		if strings.HasPrefix(lines[i+1], "```") {
			b.between += lines[i+1]
			b.hasOutput = true
			b.output, i = fenced(i + 2)
			text.WriteString(lines[i])
		}
		p.blocks = append(p.blocks, b)
	}
	p.rest = text.String()
	return p
}

func (p page) String() string {
	var text strings.Builder
	for _, b := range p.blocks {
		text.WriteString(b.before + b.commands + b.between + b.output)
	}
	return text.String() + p.rest
}

// foldedWidth is the approximate maximum width of a line of JSON on the page.
const foldedWidth = 132

// fold breaks long lines of JSON after commas, to make them readable. Each continuation line begins
// with a space. The server prints no such lines, so unfold can reverse the change.
func fold(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if !json.Valid([]byte(line)) {
			out.WriteString(line)
			continue
		}
		width := 0
		for _, member := range splitAfterCommas(line) {
			if width > 0 && width+len(member) > foldedWidth {
				out.WriteString("\n ")
				width = 1
			}
			out.WriteString(member)
			width += len(member)
		}
	}
	return out.String()
}

func unfold(text string) string { return strings.ReplaceAll(text, "\n ", "") }

// splitAfterCommas splits a line of JSON after each comma that is not inside a string.
func splitAfterCommas(line string) (parts []string) {
	quoted, start := false, 0
	for i := 0; i < len(line); i++ {
		switch {
		case quoted && line[i] == '\\':
			i++
		case line[i] == '"':
			quoted = !quoted
		case line[i] == ',' && !quoted:
			parts = append(parts, line[start:i+1])
			start = i + 1
		}
	}
	return append(parts, line[start:])
}

// startThree starts the cluster that the page describes. n1 always wins the first election, because
// the other nodes have much longer timeouts.
func (w pageSetup) startThree(t *testing.T) []*server {
	t.Helper()
	members, dir := reserveMembers(t, 3), t.TempDir()
	var nodes []*server
	for i, m := range members {
		timeout := "20s"
		if i == 0 {
			timeout = "4s" // with less it steps down when a busy machine stalls
		}
		nodes = append(nodes, startAsync(t, filepath.Join(dir, m.ID), m.Address, append([]string{
			"--id", m.ID, "--cluster", members.String(), "--heartbeat-timeout", timeout, "--election-timeout", timeout,
		}, w.flags...)...))
	}
	for _, n := range nodes {
		n.until(t, "it is ready", func() bool { return w.isReady(n) })
	}
	return nodes
}

// settle makes n1 the leader again if it has lost the leadership, and then waits until
// every node is ready and has applied the leader's log. A person who pastes the examples is slow
// enough not to need that wait.
func (w pageSetup) settle(t *testing.T, nodes []*server) {
	t.Helper()
	n1 := nodes[0]
	n1.until(t, "n1 leads", func() bool {
		if w.status(n1).Role == "leader" {
			return true
		}
		// A transfer can be refused on a busy machine. The next attempt repeats it.
		if r, err := w.client.Post(w.url(n1, "/v1/transfer"), "", strings.NewReader(`{"to":"n1"}`)); err == nil {
			r.Body.Close()
		}
		return false
	})
	for _, n := range nodes {
		n.until(t, "it has caught up", func() bool {
			return w.isReady(n) && w.status(n).AppliedIndex == w.status(n1).AppliedIndex
		})
	}
}

func (w pageSetup) url(n *server, path string) string { return w.scheme + "://" + n.address + path }

func (w pageSetup) isReady(n *server) bool {
	r, err := w.client.Get(w.url(n, "/readyz"))
	if err != nil {
		return false
	}
	r.Body.Close()
	return r.StatusCode == http.StatusOK
}

// status returns the status of a node, or the zero value if the node does not respond.
func (w pageSetup) status(n *server) (st wire.Status) {
	r, err := w.client.Get(w.url(n, "/v1/status"))
	if err != nil {
		return st
	}
	defer r.Body.Close()
	if err := json.NewDecoder(r.Body).Decode(&st); err != nil {
		return wire.Status{}
	}
	return st
}

// run runs the commands of one example in a new shell, and returns their standard output and
// standard error. It translates between the addresses on the page and the addresses of the nodes.
func (w pageSetup) run(t *testing.T, nodes []*server, commands string) string {
	t.Helper()
	toTest, toPage := []string{"/tmp/", t.TempDir() + "/"}, []string{"\r\n", "\n"}
	for i, n := range nodes {
		onPage := fmt.Sprintf("127.0.0.1:%d", 8001+i)
		toTest = append(toTest, "http://"+onPage, w.url(n, ""), onPage, n.address)
		toPage = append(toPage, w.url(n, ""), "http://"+onPage, n.address, onPage)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
	defer cancel()
	c := exec.CommandContext(ctx, "bash", "-u", "-c", strings.NewReplacer(toTest...).Replace(commands))
	c.Env = childEnv(w.env...)
	c.WaitDelay = time.Second
	printed, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%s\nfailed with %v after it printed\n%s", commands, err, printed)
	}
	return strings.NewReplacer(toPage...).Replace(string(printed))
}
