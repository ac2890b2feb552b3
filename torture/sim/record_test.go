package sim

import (
	"encoding/json"
	"flag"
	"io"
	"os"
	"path/filepath"
	"testing"

	"leasehold/internal/replay/seeded"
	"leasehold/lease"
	"leasehold/torture/check"
	"leasehold/torture/history"
)

var record = flag.String("record", "", "run the simulation that config.json in this `DIRECTORY` describes, and save it there unchecked")

// TestRecord runs one simulation for a caller that checks the history itself, and cannot trust the
// lease table in this binary to replay the log. The caller is grading/exercise/plantedbug. A
// configuration without a schedule gets the schedule of its seed.
func TestRecord(t *testing.T) {
	if *record == "" {
		t.Skip("runs only with -record")
	}
	var c Config
	text, err := os.ReadFile(filepath.Join(*record, "config.json"))
	if err == nil {
		err = json.Unmarshal(text, &c)
	}
	if err != nil {
		t.Fatal(err)
	}
	if c.Schedule == nil {
		c.Schedule = Generate(c.Seed, NodeIDs(c.Nodes), c.Duration)
	}
	// The replay of the log is seeded too, because a planted bug may make its result random.
	var o Outcome
	var effects map[uint64][]effect
	var hashes map[uint64]history.Hash
	seeded.Run(t, c.Seed, func() {
		if o = Run(t, c); o.History != nil {
			effects, hashes = replayLog(o.History.Merge())
		}
	})
	if o.History == nil {
		t.Fatal(o.Failures)
	}
	write(t, filepath.Join(*record, "history.jsonl"), func(w io.Writer) error { return writeHistory(w, o.History) })
	write(t, filepath.Join(*record, "outcome.json"), func(w io.Writer) error {
		return json.NewEncoder(w).Encode(struct {
			Params   check.Params
			Failures []string
			Effects  map[uint64][]effect
			Hashes   map[uint64]history.Hash
		}{params(c), o.Failures, effects, hashes})
	})
}

// effect is the part of a [lease.Event] that says what happened.
type effect struct {
	Kind         lease.Kind
	Name, Holder string
	Token, Place uint64
	Refusal      string
}

// replayLog applies a log, and returns the effects of each entry and the state hash after it, by index.
func replayLog(log history.Log) (map[uint64][]effect, map[uint64]history.Hash) {
	all, hashes, table := make(map[uint64][]effect), make(map[uint64]history.Hash), new(lease.Table)
	for _, e := range log.Entries {
		if e.Command == nil {
			continue
		}
		for _, ev := range table.Apply(lease.Entry{Index: e.Index, Term: e.Term, At: e.At}, e.Command).Events {
			one := effect{Kind: ev.Kind, Name: ev.Name, Holder: ev.Holder, Token: ev.Token, Place: ev.Place}
			if ev.Cause != nil {
				one.Refusal = ev.Cause.Error()
			}
			all[e.Index] = append(all[e.Index], one)
		}
		hashes[e.Index] = history.Hash(table.Hash())
	}
	return all, hashes
}
