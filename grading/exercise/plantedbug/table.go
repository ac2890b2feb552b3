package plantedbug

import (
	"fmt"
	"slices"
	"strings"

	"leasehold/grading/exercise"
	"leasehold/lease"
	"leasehold/torture/history"
)

// Three witnesses say what an entry did: the reference table, the student's table in a replay of
// the whole log, and the state hash of each node. The first entry at which they disagree shows the
// kind of mistake:
//
//	nodes differ, and only restored nodes are wrong    a snapshot loses something
//	nodes differ otherwise, or differ from the replay  applying an entry is not deterministic
//	the student's replay has other effects             the table decides wrongly
//	the effects are right, but the hashes are not      the table stores or hashes wrongly

// mark is the state hash that one node had after an entry.
type mark struct {
	node string
	hash history.Hash
	// restored describes when the node last restored a snapshot. It is nil if it never has.
	restored *event
}

// marks returns the state hashes by log index, separately for nodes that have applied the whole log
// and for nodes that have restored a snapshot.
func (r *run) marks() (fromLog, fromSnapshot map[uint64][]mark) {
	fromLog, fromSnapshot = make(map[uint64][]mark), make(map[uint64][]mark)
	restored, installed := make(map[string]*event), make(map[string]uint64)
	previous := make(map[string]history.Sample)
	for _, s := range r.History.Samples {
		before := previous[s.Node]
		for _, f := range r.History.Faults {
			down := slices.Contains([]string{"kill", "stop", "failed"}, f.Kind) && slices.Contains(f.Nodes, s.Node)
			if down && before.At < f.To && f.To <= s.At && s.Snapshot > 0 {
				restored[s.Node] = &event{f.To, s.Node + " restarts after a crash or shutdown, and restores a snapshot"}
			}
		}
		if s.Installed > installed[s.Node] {
			restored[s.Node] = &event{s.At, s.Node + " is behind, and restores a snapshot from the leader"}
		}
		previous[s.Node], installed[s.Node] = s, s.Installed
		all := fromLog
		if restored[s.Node] != nil {
			all = fromSnapshot
		}
		for _, m := range s.Marks {
			all[m.Index] = append(all[m.Index], mark{s.Node, m.Hash, restored[s.Node]})
		}
	}
	return fromLog, fromSnapshot
}

func disagree(marks []mark) bool {
	return slices.ContainsFunc(marks, func(m mark) bool { return m.hash != marks[0].hash })
}

// checkTable finds the first entry that the student's table did not apply as the reference does.
// It suspects snapshots last, because any other mistake shows on a restored node too.
func (r *run) checkTable() *finding {
	fromLog, restored := r.marks()
	for i, s := range r.steps {
		sameEffects := slices.Equal(r.Effects[s.Index], effectsOf(s.result))
		if sameEffects && !slices.ContainsFunc(fromLog[s.Index], s.contradicts) {
			continue
		}
		// Nodes that choose at random may all make the same choice at first, so look further.
		for _, later := range r.steps[i:] {
			if disagree(fromLog[later.Index]) {
				return &finding{s.Index, r.explainDivergence(later, fromLog[later.Index])}
			}
		}
		// The nodes may also agree until the end, so the replay counts as one more node.
		for _, later := range r.steps[i:] {
			marks := append(slices.Clone(fromLog[later.Index]), mark{node: "a replay of the log", hash: r.Hashes[later.Index]})
			if disagree(marks) && !r.hashChanged {
				return &finding{s.Index, r.explainDivergence(later, marks)}
			}
		}
		if !sameEffects {
			return &finding{s.Index, r.explainEffects(i)}
		}
		return &finding{s.Index, r.explainState(s)}
	}
	for _, s := range r.steps {
		if i := slices.IndexFunc(restored[s.Index], s.contradicts); i >= 0 {
			return &finding{s.Index, r.explainSnapshot(s, restored[s.Index][i])}
		}
	}
	return nil
}

func (s step) contradicts(m mark) bool { return m.hash != s.hash }

// subject returns the lease or register that an entry concerns, or the first of several.
func (s step) subject() string {
	if len(s.result.Events) > 0 {
		return s.result.Events[0].Name
	}
	return s.result.Name
}

// queueBefore returns the indexes of the entries that queued the waiters which a lease has before
// the index end.
func (r *run) queueBefore(name string, end uint64) (places []uint64) {
	for _, s := range r.steps {
		if s.Index >= end {
			break
		}
		for _, e := range only(name, effectsOf(s.result)) {
			if e.Kind == lease.KindQueued {
				places = append(places, e.Place)
			} else {
				places = slices.DeleteFunc(places, func(p uint64) bool { return p == e.Place })
			}
		}
	}
	return places
}

// bare describes the entry without its effects.
func (s step) bare() event {
	return event{s.time, fmt.Sprintf("entry %d: %s", s.Index, describeCommand(s.Command))}
}

// detail formats a line that continues the last line of a story.
func detail(format string, args ...any) string { return "          " + fmt.Sprintf(format, args...) }

// hashLines says which nodes have which state.
func hashLines(marks []mark) (lines []string) {
	nodes := make(map[history.Hash][]string)
	for _, m := range marks {
		if !slices.Contains(nodes[m.hash], m.node) {
			nodes[m.hash] = append(nodes[m.hash], m.node)
		}
	}
	for hash := range nodes {
		lines = append(lines, detail("afterwards, the state hash of %s is %s", strings.Join(slices.Sorted(slices.Values(nodes[hash])), " and "), hash))
	}
	slices.Sort(lines)
	return lines
}

func (r *run) explainSnapshot(s step, wrong mark) exercise.Failure {
	causes := []uint64{grantIn(effectsOf(s.result)).Place}
	if w := s.result.Waiter; w != nil {
		causes = append(causes, w.Place)
	}
	if e := s.result.Ended; e != nil {
		causes = append(causes, e.Token, e.Index)
	}
	node, restored := wrong.node, *wrong.restored
	story := tell(append(r.background(s.subject(), s.Index, causes...), restored, s.event(s.subject())))
	return exercise.Failure{
		Rule:  ruleSnapshot,
		Story: append(story, detail("when %s then applies entry %d, its state hash becomes %s instead of %s", node, s.Index, wrong.hash, s.hash)),
		Explanation: fmt.Sprintf("After entry %d, the restored node %s has the wrong state. Its state hash was right until then, and a table that applies the whole log "+
			"handles the entry correctly.", s.Index, node),
		Hint: "A restored table lacks something that the hash does not cover. Read how package lease takes and restores a snapshot, and which data this command relies on.",
	}
}

func (r *run) explainDivergence(s step, marks []mark) exercise.Failure {
	queue := r.queueBefore(s.subject(), s.Index)
	story := tell(append(r.background(s.subject(), s.Index, queue[:min(len(queue), 3)]...), s.bare()))
	story = append(story, detail("a correct table: %s", describeEffects(only(s.subject(), effectsOf(s.result)))))
	return exercise.Failure{
		Rule: ruleDeterminism, Story: append(story, hashLines(marks)...),
		Explanation: fmt.Sprintf("These nodes agreed before entry %d and differ after it, and none of them had restored a snapshot. "+
			"So the result of this entry depends on something other than the log.", s.Index),
		Hint: "Follow the command through package lease, and look for anything that can differ between two runs of the same code.",
	}
}

func (r *run) explainState(s step) exercise.Failure {
	f := exercise.Failure{
		Rule:        ruleUnchanged,
		Story:       append(tell([]event{s.event(s.subject())}), detail("afterwards, the state hash of the nodes is not the hash of the correct state")),
		Explanation: "The entry has the right effects, but your table stores something different afterwards.",
		Hint:        "Check each field that your code sets when it applies this command. An old log must replay to exactly the same state.",
	}
	if r.hashChanged {
		f.Hint = "You have changed lease/hash.go. The state hash only reports that nodes differ, so a weaker hash " +
			"hides the symptom, and the nodes would still give different responses. Undo that change and fix the cause."
	}
	return f
}

// explainEffects explains why the student's table must not do what it does with r.steps[i].
func (r *run) explainEffects(i int) exercise.Failure {
	s := r.steps[i]
	got, want := r.Effects[s.Index], effectsOf(s.result)
	f := exercise.Failure{Rule: ruleUnchanged}
	var causes []uint64
	if e := s.result.Ended; e != nil {
		causes = []uint64{e.Token, e.Index}
	}
	_, acquires := s.Command.(lease.Acquire)
	switch err := s.result.Err; {
	case acquires && (s.result.Replayed || err == lease.ErrRequestEnded):
		f.Rule, f.Explanation = ruleRetry, "The last entry repeats an earlier request, as a client does when a response is lost. "+
			"Your table treats it as a new request, so one request can receive two grants."
		if w := s.result.Waiter; w != nil {
			causes = []uint64{w.Place}
		} else if s.result.Replayed {
			causes = []uint64{s.result.Lease.Grant.Token}
		} else {
			f.Hint = r.comparedWithOtherRetries(s.result.Ended.How)
		}
	case err == lease.ErrStaleToken && !refuses(got):
		highest := s.result.Register.HighestToken
		causes = []uint64{r.lastWrite(i, highest)}
		f.Rule, f.Explanation = ruleFencing, fmt.Sprintf("The register had accepted token %d, and then accepted the lower token %d. "+
			"A former holder has overwritten the data of its successor.", highest, want[0].Token)
	case (err == lease.ErrLost || err == lease.ErrNotLive || err == lease.ErrNotHolder || s.result.Already) && len(got) > 0 && !refuses(got):
		f.Rule, f.Explanation = ruleEndedToken, "The token in the last entry gives no right to the lease, but your table let the command take effect."
		if l := s.result.Lease; l.State() == lease.Held {
			causes = append(causes, l.Grant.Token)
			f.Explanation += fmt.Sprintf(" The lease belonged to %s, with token %d.", l.Grant.Holder, l.Grant.Token)
		}
	case grantIn(want).Place != 0 && grantIn(got).Place != 0 && grantIn(got).Place != grantIn(want).Place:
		causes = []uint64{grantIn(want).Place, grantIn(got).Place}
		f.Rule, f.Explanation = ruleQueue, "All nodes choose the same waiter, but it is not the waiter that joined the queue first. The order of a queue is the order of the log."
	case refuses(got) && !refuses(want):
		f.Explanation = "Your table refuses a command that is valid. Refusing too much hides a symptom, but clients can no longer do their work."
	default:
		f.Explanation = "Your table gives this entry a different result than leasehold does."
	}
	f.Hint += "Read how package lease applies this command."
	f.Story = append(tell(append(r.background(s.subject(), s.Index, causes...), s.bare())),
		detail("your table:      %s", describeEffects(got)), detail("a correct table: %s", describeEffects(want)))
	return f
}

// comparedWithOtherRetries points out a fix that covers only some of the ways in which a grant ends.
func (r *run) comparedWithOtherRetries(how lease.How) string {
	for _, s := range r.steps {
		if s.result.Err == lease.ErrRequestEnded && s.result.Ended.How != how && slices.Equal(r.Effects[s.Index], effectsOf(s.result)) {
			return fmt.Sprintf("Your table handled entry %d correctly, where the grant of the request had been %s, but here the grant was %s. "+
				"So your code covers only some of the ways in which a grant can end. ", s.Index, s.result.Ended.How, how)
		}
	}
	return ""
}

// lastWrite returns the index of the last accepted write with this token to the register of
// r.steps[i].
func (r *run) lastWrite(i int, token uint64) uint64 {
	for _, s := range slices.Backward(r.steps[:i]) {
		if c, ok := s.Command.(lease.Write); ok && s.result.Err == nil && c.Token == token && c.Register == r.steps[i].subject() {
			return s.Index
		}
	}
	return 0
}
