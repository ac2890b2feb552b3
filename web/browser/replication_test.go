package browser_test

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// shownLogs is what the UI's "Replicated log" card shows at one moment: a row with the log of each node,
// and a panel with each node's response to a leader's AppendEntries or a candidate's RequestVote.
type shownLogs struct {
	Rows []struct {
		Node, Commit, Snapshot string
		Old                    bool
		Cells                  []struct {
			Index       uint64
			Text        []string
			Uncommitted bool
			Colour      string
		}
		Marks []struct {
			Name  string
			Index uint64
		}
	}
	Title string // of the panel, or empty
	Panel []shownExchange
}

type shownExchange struct{ Node, Verdict, Previous, Note, Next, Match string }

// readLogs is a JavaScript expression that returns a shownLogs.
const readLogs = `(() => {
  const all = (e, selector) => [...e.querySelectorAll(selector)];
  const text = (e, selector) => all(e, selector).map((one) => one.textContent).join(' ');
  return {
    Rows: all(document, '.log-row').map((row) => ({
      Node: row.dataset.node, Old: row.matches('.old'), Commit: text(row, '.commit'), Snapshot: text(row, '.snapshot text'),
      Cells: all(row, '.cell').map((e) => ({
        Index: Number(e.dataset.index), Text: all(e, 'text').map((one) => one.textContent),
        Uncommitted: e.matches('.uncommitted'), Colour: getComputedStyle(e.querySelector('text')).fill,
      })),
      Marks: all(row, '[data-mark]').map((e) => ({ Name: e.dataset.mark, Index: Number(e.dataset.index) })),
    })),
    Title: text(document, '.log-grid .title'),
    Panel: all(document, ':is(.appends, .ballot) [data-node]').map((row) => ({
      Node: row.dataset.node, Verdict: text(row, '.verdict'), Previous: text(row, '.previous'), Note: text(row, '.note'),
      Next: text(row, '.next'), Match: text(row, '.match'),
    })),
  };
})()`

// A traceRecord is a record from /v1/trace, where a node in lab mode (--lab) reports the Raft messages
// that it sends and receives, and what it stores.
type traceRecord struct {
	Seq                     uint64
	Type, RPC, Peer, Stored string
	Term, Entries           uint64
	Success, Error          bool
	LastIndex               uint64 `json:"last_index"`
	LastTerm                uint64 `json:"last_term"`
	LogIndex                uint64 `json:"log_index"`
	LogTerm                 uint64 `json:"log_term"`
	RequestTerm             uint64 `json:"request_term"`
	ResponseTerm            uint64 `json:"response_term"`
	ComparedTerm            uint64 `json:"compared_term"`
	StoredTerm              uint64 `json:"stored_term"`
}

// nodeData is what one node reports about itself.
type nodeData struct {
	status
	log      []logEntry
	trace    []traceRecord
	complete bool // whether the trace has all records since the node started
}

func (n *node) data() (d nodeData, err error) {
	if d.status, err = n.status(); err != nil {
		return d, err
	}
	var log struct{ Entries []logEntry }
	if err := n.request("GET", "/v1/log?from=1&limit=1000", nil, &log); err != nil {
		return d, err
	}
	d.log = log.Entries
	for more := true; more; {
		var page struct {
			BootID  string `json:"boot_id"`
			Records []traceRecord
			More    bool
		}
		if err := n.request("GET", fmt.Sprint("/v1/trace?after=", lastSeq(n.trace)), nil, &page); err != nil {
			return d, err
		}
		if page.BootID != n.bootID {
			n.bootID, n.trace = page.BootID, nil
			continue
		}
		n.trace, more = append(n.trace, page.Records...), page.More
	}
	d.trace, d.complete = n.trace, lastSeq(n.trace) == uint64(len(n.trace))
	return d, nil
}

func lastSeq(trace []traceRecord) uint64 {
	if len(trace) == 0 {
		return 0
	}
	return trace[len(trace)-1].Seq
}

// last returns the latest trace record for which test returns true.
func (d nodeData) last(test func(traceRecord) bool) (traceRecord, bool) {
	for _, r := range slices.Backward(d.trace) {
		if test(r) {
			return r, true
		}
	}
	return traceRecord{}, false
}

// matchesNodes waits until every index, term and reason in the live Replicated log card equals the
// nodes' own data. The nodes must run in lab mode. The row of a node that is down must be dimmed.
func (p *page) matchesNodes(c *cluster) {
	p.t.Helper()
	// bright records the rows that were seen undimmed at least once. The UI dims a row while it has no
	// recent report from the node, so on a busy machine the rows may never all be undimmed together.
	bright := make(map[string]bool)
	eventually(p.t, func() error {
		shown, err := evaluate[shownLogs](p, readLogs)
		if err != nil {
			return err
		}
		nodes := make(map[string]nodeData)
		for _, n := range c.nodes {
			if d, err := n.data(); err == nil {
				nodes[n.ID] = d
			}
		}
		if len(shown.Rows) != len(c.nodes) {
			return fmt.Errorf("%d logs are shown, want %d", len(shown.Rows), len(c.nodes))
		}
		for i, row := range shown.Rows {
			bright[row.Node] = bright[row.Node] || !row.Old
			if _, up := nodes[row.Node]; up {
				shown.Rows[i].Old = !bright[row.Node]
			}
		}
		return errors.Join(shown.compareRows(nodes), shown.comparePanel(nodes))
	})
}

// A comparison collects differences.
type comparison []error

func (c *comparison) equal(what string, got, want any) {
	if fmt.Sprint(got) != fmt.Sprint(want) {
		*c = append(*c, fmt.Errorf("%s is shown as %q, want %q", what, fmt.Sprint(got), fmt.Sprint(want)))
	}
}

func (c *comparison) holds(ok bool, format string, args ...any) {
	if !ok {
		*c = append(*c, fmt.Errorf(format, args...))
	}
}

var digits = regexp.MustCompile(`\b\d+\b`)

// numbers returns the first three numbers in a text. Missing numbers are zero.
func numbers(text string) (found [3]uint64) {
	for i, number := range digits.FindAllString(text, len(found)) {
		found[i], _ = strconv.ParseUint(number, 10, 64)
	}
	return found
}

func (s shownLogs) compareRows(nodes map[string]nodeData) error {
	var c comparison
	labels := map[string]string{"noop": "no-op", "configuration": "config", "renew-many": "renew*"}
	first := ^uint64(0)              // the lowest index on the screen
	terms := make(map[string]string) // by colour
	for _, row := range s.Rows {
		for _, cell := range row.Cells {
			first = min(first, cell.Index)
			terms[cell.Colour] = cmp.Or(terms[cell.Colour], cell.Text[0])
			c.equal("the term with the colour "+cell.Colour, cell.Text[0], terms[cell.Colour])
		}
	}
	for _, row := range s.Rows {
		d, up := nodes[row.Node]
		c.equal("the dimming of "+row.Node, row.Old, !up)
		if !up {
			continue
		}
		c.equal("the commit index of "+row.Node, row.Commit, d.CommitIndex)
		var end uint64
		if row.Snapshot != "" {
			shown := numbers(row.Snapshot)
			end = shown[0]
			c.equal("the snapshot index of "+row.Node, shown[0], d.SnapshotIndex)
			if r, ok := d.last(func(r traceRecord) bool { return r.Stored == "snapshot" }); ok && strings.Contains(row.Snapshot, "term") {
				c.equal("the snapshot term of "+row.Node, shown[1], r.LogTerm)
			}
		}
		for _, cell := range row.Cells {
			end = cell.Index
			what := fmt.Sprintf("entry %d of %s", cell.Index, row.Node)
			want := []string{"none"}
			if i := slices.IndexFunc(d.log, func(e logEntry) bool { return e.Index == cell.Index }); i >= 0 {
				want = []string{fmt.Sprint(d.log[i].Term), cmp.Or(labels[d.log[i].Kind], d.log[i].Kind)}
			}
			c.equal(what, cell.Text[:min(2, len(cell.Text))], want)
			c.equal("the dashing of "+what, cell.Uncommitted, cell.Index > d.CommitIndex)
		}
		if end > 0 || d.LastIndex >= first {
			c.equal("the last index of "+row.Node, end, d.LastIndex)
		}
	}
	return errors.Join(c...)
}

var panelTitle = regexp.MustCompile(`^(AppendEntries from|Votes for) (\S+)`)

func (s shownLogs) comparePanel(nodes map[string]nodeData) error {
	var c comparison
	title := panelTitle.FindStringSubmatch(s.Title)
	if title == nil {
		// A leader must have a panel, except on a first visit to a new cluster, where introductory notes
		// replace the panel. The log of a new cluster ends at index 3: it has the configuration, the
		// leader's no-op, and the "lead" entry with which a leader takes over the lease timers.
		for id, d := range nodes {
			c.holds(d.Role != "leader" || d.LastIndex == 3, "%s is a leader, but no panel is shown", id)
		}
		return errors.Join(c...)
	}
	sender := title[2]
	if title[1] == "Votes for" {
		c.equal("the candidate "+sender, fmt.Sprint("candidate ", numbers(s.Title)[0]), fmt.Sprint(nodes[sender].Role, " ", nodes[sender].Term))
		for _, row := range s.Panel {
			c.vote(row, sender, nodes)
		}
		return errors.Join(c...)
	}
	own := s.Panel[slices.IndexFunc(s.Panel, func(row shownExchange) bool { return row.Node == sender })].Verdict
	term := numbers(own)[0]
	c.equal("the leadership of "+sender, strings.HasPrefix(own, "Leader"), nodes[sender].Role == "leader" && nodes[sender].Term == term)
	for i, row := range s.Panel {
		if row.Node == sender {
			continue
		}
		c.exchange(row, sender, term, nodes)
		want := map[string]any{"next": row.Next, "match": row.Match, "compared": numbers(row.Previous)[0]}
		for _, mark := range s.Rows[i].Marks {
			c.equal(fmt.Sprintf("the mark %q of %s", mark.Name, row.Node), mark.Index, want[mark.Name])
		}
	}
	return errors.Join(c...)
}

// exchange compares a row of the AppendEntries panel with the traces of the leader and the follower.
func (c *comparison) exchange(row shownExchange, sender string, term uint64, nodes map[string]nodeData) {
	leader := nodes[sender]
	response := func(test func(traceRecord) bool) (traceRecord, bool) {
		return leader.last(func(r traceRecord) bool {
			return r.Type == "response" && r.Peer == row.Node && r.RequestTerm == term && !strings.Contains(r.RPC, "vote") && test(r)
		})
	}
	// A node keeps only its latest trace records. If the leader's trace is incomplete, the UI may still
	// remember the lost records, or it may have missed them too and show "?".
	isDetailed := row.Next != ""
	known := func(shown string) bool { return isDetailed && (leader.complete || shown != "?") }
	accepted, ok := response(func(r traceRecord) bool { return r.Success && r.RPC != "heartbeat" })
	if (ok || leader.complete) && known(row.Match) {
		c.equal("matchIndex of "+row.Node, row.Match, accepted.LogIndex+accepted.Entries)
	}
	latest, ok := response(func(r traceRecord) bool { return r.RPC != "heartbeat" && r.ResponseTerm <= term })
	switch {
	case !ok || !known(row.Next):
	case latest.Success:
		c.equal("nextIndex of "+row.Node, row.Next, latest.LogIndex+latest.Entries+1)
	case latest.Error && latest.RPC == "append_entries":
		c.equal("nextIndex of "+row.Node, row.Next, latest.LogIndex+1)
	}
	if strings.HasPrefix(row.Verdict, "Accepted") && row.Previous != "" {
		previous, entries := numbers(row.Previous), numbers(row.Verdict)
		last := max(previous[0], entries[0], entries[1])
		c.equal("the last entry that "+row.Node+" accepted", last, row.Match)
		_, ok := response(func(r traceRecord) bool {
			return r.Success && r.LogIndex == previous[0] && r.LogTerm == previous[1] && r.LogIndex+r.Entries == last
		})
		c.holds(ok || !leader.complete, "%s has accepted no request like %+v", row.Node, row)
	}

	rejected, wasRejected := response(func(r traceRecord) bool { return !r.Success && !r.Error })
	if snapshot, ok := response(func(r traceRecord) bool { return r.Success && r.RPC == "install_snapshot" }); ok && snapshot.Seq > rejected.Seq {
		c.equal("the note on "+row.Node, row.Note, fmt.Sprintf("Installed a snapshot up to %d, term %d", snapshot.LogIndex, snapshot.LogTerm))
		return
	}
	if !wasRejected {
		c.holds(!(row.Verdict == "Rejected" || strings.Contains(row.Note, "rejected prev")), "%s has rejected nothing, but its row is %+v", row.Node, row)
		return
	}
	if !isDetailed {
		return
	}
	receipt, ok := nodes[row.Node].last(func(r traceRecord) bool {
		return r.Type == "received" && r.Peer == sender && r.RequestTerm == term && r.LogIndex == rejected.LogIndex &&
			(r.LastIndex < r.LogIndex || r.ComparedTerm != r.LogTerm)
	})
	var reason string // stays empty if the follower has lost its trace
	switch {
	case rejected.ResponseTerm > term:
		reason = fmt.Sprintf("term %d is stale; it was in term %d", term, rejected.ResponseTerm)
	case ok && receipt.LastIndex < receipt.LogIndex:
		reason = fmt.Sprint("its log ended at ", receipt.LastIndex)
	case ok:
		reason = fmt.Sprintf("its entry %d had term %d", receipt.LogIndex, receipt.ComparedTerm)
	}
	c.holds(strings.HasSuffix(strings.ToLower(row.Note), reason), "the note on %s is %q, want the reason %q", row.Node, row.Note, reason)
	previous := numbers(row.Note)
	if row.Verdict == "Rejected" {
		previous = numbers(row.Previous)
	}
	c.equal("the request that "+row.Node+" rejected", previous[:2], []uint64{rejected.LogIndex, rejected.LogTerm})
}

// vote compares a row of the panel of votes with the traces of the candidate and the voter.
func (c *comparison) vote(row shownExchange, sender string, nodes map[string]nodeData) {
	candidate, voter := nodes[sender], nodes[row.Node]
	isRequest := func(r traceRecord) bool { return r.RPC == "request_vote" && r.RequestTerm == candidate.Term }
	if row.Node == sender {
		if r, ok := candidate.last(func(r traceRecord) bool { return isRequest(r) && r.Type == "sent" }); ok {
			c.equal("the last entry of "+sender, row.Note, fmt.Sprintf("last entry: index %d, term %d", r.LogIndex, r.LogTerm))
		}
		return
	}
	response, ok := candidate.last(func(r traceRecord) bool {
		return isRequest(r) && r.Type == "response" && r.Peer == row.Node && !r.Error
	})
	c.equal("the vote of "+row.Node, row.Verdict == "Voted for "+sender, response.Success)
	c.equal("the refusal of "+row.Node, row.Verdict == "Refused", ok && !response.Success)
	receipt, received := voter.last(func(r traceRecord) bool { return isRequest(r) && r.Type == "received" && r.Peer == sender })
	if row.Verdict != "Refused" || !received {
		return
	}
	reasons := map[string]bool{
		fmt.Sprint("is already in term ", receipt.Term): receipt.Term > candidate.Term,
		"has a more recent log":                         cmp.Or(cmp.Compare(receipt.LastTerm, receipt.LogTerm), cmp.Compare(receipt.LastIndex, receipt.LogIndex)) > 0,
	}
	if vote, ok := voter.last(func(r traceRecord) bool { return r.Stored == "vote" && r.StoredTerm == candidate.Term }); ok {
		reasons["has already voted for "+strings.Replace(vote.Peer, row.Node, "itself", 1)] = true
	}
	c.holds(reasons[row.Note], "the reason of %s is shown as %q, but its trace says %v", row.Node, row.Note, reasons)
}
