package browser_test

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// A student plays the guided scenarios that run in manual mode, in which no election starts by itself. At
// each step, the UI's guide asks for a prediction and then shows what the nodes did.
type student struct {
	*page
	c *cluster
	// The term and the last index of n1 when the scenario began.
	term, index uint64
}

func newStudent(t *testing.T, c *cluster, url string) *student {
	p := open(t, url)
	p.resize(1366, 768)
	p.setTheme("light") // Without animations, the page needs much less processor time.
	p.expectDown(c.nodes...)
	p.expectStatus(http.StatusGatewayTimeout, "/v1/acquire")
	p.expectStatus(http.StatusConflict, "/v1/")
	p.expectStatus(http.StatusServiceUnavailable, "/v1/") // the views read from a leader that cannot commit
	p.waitForStatus("nodes up")
	return &student{page: p, c: c}
}

func (s *student) startCase(name string) {
	s.t.Helper()
	s.startScenario("The paper’s cases")
	s.click(name)
}

// begin waits for the first question of a scenario, and records the term and last index of n1 for shifted.
func (s *student) begin() {
	s.t.Helper()
	s.waitForText(".guide .aside", "After your prediction")
	status, err := s.c.nodes[0].status()
	if err != nil || status.Role != "leader" {
		s.t.Fatalf("the scenario begins with n1 as %+v, error %v", status, err)
	}
	s.term, s.index = status.Term, status.LastIndex
}

// shifted replaces placeholders such as @2 (a term) and #3 (an index) with real numbers. The placeholders
// assume a new cluster, where a scenario begins in term 2 with a log that ends at index 3. They are
// shifted so that @2 and #3 are the term and index at which this scenario really began.
func (s *student) shifted(text string) string {
	return regexp.MustCompile(`[@#]\d+`).ReplaceAllStringFunc(text, func(word string) string {
		if word[0] == '@' {
			return fmt.Sprint(numbers(word)[0] + s.term - 2)
		}
		return fmt.Sprint(numbers(word)[0] + s.index - 3)
	})
}

// step calls predict, and then continues to the next step of the scenario.
func (s *student) step(name, choice string, want ...string) {
	s.t.Helper()
	s.predict(name, choice, want...)
	s.clickOn(".guide .main")
}

// predict clicks the choice, and compares everything that the page then states with the nodes. The guide
// must contain the wanted texts, and must call the prediction right unless a wanted text starts with "You
// predicted". The name labels error messages and screenshots.
func (s *student) predict(name, choice string, want ...string) {
	s.t.Helper()
	s.waitForText(".guide .aside", "After your prediction")
	s.linger()
	s.checkGuideFits(name)
	s.saveThemes(name + "-question")
	s.clickIn(".options", s.shifted(choice))
	s.waitForText(".guide .aside", "What the nodes report")
	s.linger()
	shown := s.texts(".guide")[0]
	if !slices.ContainsFunc(want, func(text string) bool { return strings.HasPrefix(text, "You predicted") }) {
		want = append(want, "Your prediction was right")
	}
	for _, text := range want {
		if !strings.Contains(shown, s.shifted(text)) {
			s.t.Errorf("%s: the guide shows %q, want %q in it", name, shown, s.shifted(text))
		}
	}
	for _, sentence := range s.texts(".guide .aside li") {
		if err := s.verify(sentence); err != nil {
			s.t.Errorf("%s: %q: %v", name, sentence, err)
		}
	}
	s.checkGuideFits(name)
	s.checkLogs(s.c, name+"-result")
}

// checkGuideFits reports a guide that pushes the other cards out of the window.
func (s *student) checkGuideFits(state string) {
	s.t.Helper()
	if excess := eval[int](s.page, "document.documentElement.scrollHeight - innerHeight"); excess > 1 {
		s.t.Errorf("%s: the page is %d px taller than its window", state, excess)
	}
}

var (
	aboutNodes = regexp.MustCompile(`^((?:n\d(?:, | and )?)+) (.*)\.$`)
	nodeID     = regexp.MustCompile(`n\d`)
	singular   = strings.NewReplacer("are followers", "is a follower", "are candidates", "is a candidate", "have ", "has ", "do not ", "does not ", "store ", "stores ", ": each ", ": it ")
)

// verify checks a sentence under "What the nodes report" against the data of the nodes that it names.
func (s *student) verify(sentence string) error {
	parts := aboutNodes.FindStringSubmatch(sentence)
	// A sentence that names no node reports a client's response, which only the browser has seen. If it
	// includes a token, that token must be the index of the client's entry in the log.
	if parts == nil {
		holder, token := strings.Fields(sentence)[0], numbers(sentence)[1]
		if token > 0 && !slices.ContainsFunc(s.c.nodes[2].raftLog(), func(e logEntry) bool { return e.Index == token && e.Holder == holder }) {
			return errors.New("n3 has no such entry")
		}
		return nil
	}
	claim := singular.Replace(parts[2])
	for _, id := range nodeID.FindAllString(parts[1], -1) {
		if truths := s.truths(id); !slices.Contains(truths, claim) {
			return fmt.Errorf("the data of %s supports only %q", id, truths)
		}
	}
	return nil
}

// truths returns every statement about a node that the node's own data supports.
func (s *student) truths(id string) (truths []string) {
	add := func(format string, args ...any) { truths = append(truths, fmt.Sprintf(format, args...)) }
	var d nodeData
	eventually(s.t, func() (err error) {
		d, err = s.c.node(id).data()
		return err
	})
	add("%s term %d", map[string]string{"leader": "leads", "follower": "is a follower in", "candidate": "is a candidate in"}[d.Role], d.Term)
	add("has no entry after entry %d", d.LastIndex)
	add("has a snapshot up to entry %d", d.SnapshotIndex)
	for _, e := range d.log {
		add("stores entry %d of term %d", e.Index, e.Term)
		add("stores entry %d of term %d, %s’s request", e.Index, e.Term, e.Holder)
		if e.Index <= d.CommitIndex {
			add("has committed entry %d", e.Index)
		} else {
			add("does not know entry %d to be committed", e.Index)
		}
	}
	votes := make(map[uint64]string)
	for _, r := range d.trace {
		switch {
		case r.Stored == "vote":
			votes[r.StoredTerm] = r.Peer
			add("voted for %s in term %d", r.Peer, r.StoredTerm)
		case r.Stored == "snapshot" && r.Peer != "":
			add("installed a snapshot up to entry %d of term %d", r.LogIndex, r.LogTerm)
		case r.Type != "received":
		case r.RPC == "request_vote" && votes[r.RequestTerm] != "":
			add("refused %s in term %d: it has already voted for %s", r.Peer, r.RequestTerm, strings.Replace(votes[r.RequestTerm], id, "itself", 1))
		case r.RPC == "request_vote" && (r.LastTerm > r.LogTerm || r.LastTerm == r.LogTerm && r.LastIndex > r.LogIndex):
			add("refused %s in term %d: it has a more recent log", r.Peer, r.RequestTerm)
		case r.RPC == "append_entries" && r.LastIndex < r.LogIndex:
			add("rejected prev %d, term %d: its log ended at %d", r.LogIndex, r.LogTerm, r.LastIndex)
		case r.RPC == "append_entries" && r.ComparedTerm != r.LogTerm:
			add("rejected prev %d, term %d: its entry %[1]d had term %[3]d", r.LogIndex, r.LogTerm, r.ComparedTerm)
		}
	}
	var listed struct {
		Leases []struct {
			Name, Holder string
			Token        uint64
		}
	}
	_ = s.c.node(id).request("GET", "/v1/leases?consistency=stale", nil, &listed) // A failure leaves the list empty.
	for _, lease := range listed.Leases {
		add("says that %s holds %s with token %d", lease.Holder, lease.Name, lease.Token)
	}
	return truths
}

// stay declines the offer to switch back to automatic mode.
func (s *student) stay() {
	s.t.Helper()
	s.click("Stay in manual mode")
}

// The scenario starts at the gateway of a new cluster in automatic mode, as it does for a new student.
func TestFigure8Scenario_PlaysBothEndingsThroughAGateway(t *testing.T) {
	c := startScriptCluster(t, 5, steady...)
	gateway := c.startGateway(c.node("n1"))
	s := newStudent(t, c, gateway)
	s.expectStatus(http.StatusBadGateway, gateway) // for requests to killed nodes
	s.waitForText(".welcome", "Figures 7 and 8")
	s.checkGuideFits("welcome")
	s.saveThemes("welcome")
	s.startScenario("The paper’s cases")
	s.saveThemes("cases")
	s.click("Figure 8")
	s.submitDialog("Switch to manual mode", nil)
	s.begin()
	s.step("before-reload-1", "The outcome is unknown")
	s.predict("before-reload-2", "Yes")

	// The scenario has killed n1, the only server that the gateway was given. A reload ends the scenario.
	s.do(chromedp.Reload())
	s.waitForStatus("Leader: n5", "4 of 5 nodes up")
	s.waitForNode(c.node("n1"), "Down")
	s.waitForText(".notices", "n1 is down and a limit holds back the entries of n5")
	s.saveThemes("abandoned")
	s.startCase("Figure 8")
	s.begin()
	s.waitForText(".guide .aside", s.shifted("scripts/cluster.sh limit n1 #3 n3,n4,n5"))
	s.waitForText(".guide .aside", strings.TrimPrefix(gateway, "http://")+"/nodes/n1/v1/acquire")
	s.step("figure-8-1", "The outcome is unknown", "alice was told 504 outcome_unknown", "n1 and n2 store entry #4 of term @2")
	s.step("figure-8-2", "Yes", "n5 stores entry #4 of term @3")
	s.predict("figure-8-3", "Yes", "You predicted “Yes, three are a majority”", "n1, n2 and n3 do not know entry #4 to be committed", "commit index of n1 is 0")
	s.waitForText(".guide .where", "Figure 8 (c)")
	s.waitForText(".logs .foot", s.shifted("alice’s entry at index #4 plays"))
	s.click("Earlier steps")
	s.waitForText("dialog", s.shifted("1. (a) What is alice told?"))
	s.waitForText("dialog", s.shifted("n5 stores entry #4 of term @3"))
	s.checkAccessibility("the earlier steps")
	s.saveThemes("figure-8-earlier")
	s.click("Close")
	s.clickOn(".guide .main")
	if status, err := c.nodes[0].status(); err != nil || status.CommitIndex != 0 {
		t.Errorf("the restarted n1 has the commit index %d, error %v; the guide says 0", status.CommitIndex, err)
	}
	s.waitForText(".options", "(d)")
	s.saveThemes("figure-8-fork")
	s.click("(d)")
	s.step("figure-8-4d", "Yes", "n5 leads term @5")
	s.step("figure-8-5d", "It is overwritten", "n1, n2, n3, n4 and n5 store entry #4 of term @3")
	s.predict("figure-8-6d", "Yes", "bob holds demo/db with token #8")

	s.click("Play the other ending")
	// The UI starts the scenario again. Since the first start, four terms have passed, and the log has
	// gained eight entries, including the release of bob's lease and the two entries of n1's new term.
	s.term, s.index = s.term+4, s.index+8
	s.step("figure-8-4e", "The no-op and", "n1, n2 and n3 have committed entry #5")
	s.step("figure-8-5e", "No", "n2 and n3 refused n5 in term @5: each has a more recent log")
	s.step("figure-8-6e", "No", "bob was told 409 held", "alice holds demo/db with token #4")
	s.submitDialog("Switch to automatic mode", nil)
	s.waitForText("header .mode", "Automatic")
	checkHealthy(t, c, s.page)
	checkGatewayRefusesOtherOrigin(s.page, c, gateway)
}

func TestScriptedScenarios_FollowEachOtherOnAUsedCluster(t *testing.T) {
	c := newScriptCluster(t, 5)
	c.run("start 5 --manual", "timeout n3")
	c.acquire("jobs/nightly", "carol")
	c.run("isolate n1")
	token := c.acquire("demo/db", "alice") // the scenarios use the same names
	c.run("timeout n1", "timeout n1", "limit n3 2", "kill n4", "pause n5")
	s := newStudent(t, c, c.nodes[0].url)

	s.startCase("Split vote")
	s.begin()
	s.step("split-vote-1", "It steps down", "n1 voted for n2 in term @3")
	s.step("split-vote-2", "Both in term @3", "n2, n3 and n5 are candidates in term @3")
	s.waitForText(".guide h2", "Who wins")
	if note := s.texts(".logs .foot")[0]; strings.Contains(note, "leader") {
		t.Errorf("the footnote %q gives away the answer", note)
	}
	s.step("split-vote-3", "Nobody", "n4 refused n2 in term @3: it has already voted for n3")
	s.step("split-vote-4", "Yes, in term @4", "n3 leads term @4")
	s.stay()

	s.startCase("Snapshot")
	s.begin()
	s.step("snapshot-1", "Yes", "n1 has a snapshot up to entry #4")
	s.step("snapshot-2", "n1 sends its snapshot", "n5 installed a snapshot up to entry #4 of term @2")
	s.step("snapshot-3", "Yes, with the token", "n5 says that alice holds demo/db-@2 with token #4")
	s.stay()

	s.startCase("Stale candidate")
	s.begin()
	s.step("stale-candidate-1", "Yes", "alice was told 200 OK, with token #4")
	s.step("stale-candidate-2", "It rises to @3", "n5 is a candidate in term @3")
	s.step("stale-candidate-3", "Nobody", "n1, n2, n3 and n4 refused n5 in term @3: each has a more recent log")
	s.step("stale-candidate-4", "alice, with the same token", "with token #4")
	s.stay()

	s.startCase("Figure 7")
	s.begin()
	s.step("figure-7-1", "Yes", "alice was told 504 outcome_unknown")
	s.step("figure-7-2", "Three", "n3 and n4 store entry #5 of term @4")
	s.predict("figure-7-3", "It rejects", "n5 rejected prev #5, term @4: its log ended at #3")
	s.waitForText(".appends [data-node=n5] .next", s.shifted("#4"))
	s.clickOn(".guide .main")
	s.step("figure-7-4", "They are overwritten", "n1 rejected prev #4, term @4: its entry #4 had term @2", "n2 rejected prev #5, term @4: its entry #5 had term @3")
	s.stay()

	s.playSplit("split-5")
	if lease := c.readLease("demo/db"); lease.Token != token {
		t.Errorf("the lease of another client is %+v, want it still held with token %d", lease, token)
	}
}

func (s *student) playSplit(name string) {
	s.t.Helper()
	s.startScenario("Split the network")
	s.begin()
	s.step(name+"-1", "The outcome is unknown", "frank was told 504 outcome_unknown")
	s.step(name+"-2", "Two", "n1 leads term @2", "leads term @3")
	s.step(name+"-3", "Yes", "grace was told 200 OK, with token #6")
	s.step(name+"-4", "It is overwritten", "grace holds demo/late with token #6")
	s.stay()
}

func TestScriptedScenarios_OnThreeNodes(t *testing.T) {
	c := newScriptCluster(t, 3, steady...)
	c.run("start 3 --manual")
	s := newStudent(t, c, c.nodes[0].url)
	s.startScenario("The paper’s cases")
	s.checkAccessibility("the choice of cases")
	s.click("Figure 8")
	s.waitForText("dialog", "scripts/cluster.sh add” twice")
	s.click("Close")

	// When the user leaves a scenario, the cluster stays as it is, including the partition.
	s.startScenario("Split the network")
	s.begin()
	s.step("left", "The outcome is unknown")
	s.checkAccessibility("a question")
	s.resize(375, 800)
	s.checkWidth("a question on a phone")
	s.saveThemes("phone")
	s.click("Leave scenario")
	s.waitForText("dialog", "Switch to automatic mode?")
	s.checkWidth("the dialog with the longest buttons on a phone")
	s.saveThemes("phone-leave")
	s.resize(1366, 768)
	s.saveThemes("leave")
	s.stay()
	s.act(c.nodes[1], "Time out now")
	s.waitForStatus("Leader: n2", "cut off")

	s.playSplit("split-3")
	s.saveThemes("picks")
	checkHealthy(t, c, s.page)

	// A scenario does not continue on a cluster that the user has changed.
	s.startScenario("Split the network")
	s.begin()
	s.step("changed", "The outcome is unknown")
	c.run("heal")
	s.click("Two")
	s.waitForText("dialog h2", "“Split the network” could not finish")
	s.waitForText("dialog", "has been changed by hand")
	s.saveThemes("disturbed")
	s.stay()

	s.startScenario("Crash the leader")
	s.waitForText("dialog", "Switch to automatic mode?")
}
