package sim

import (
	"encoding/json"
	"flag"
	"io"
	"os"
	"path/filepath"
	"testing"

	"leasehold/lease"
	"leasehold/torture/check"
	"leasehold/torture/history"
)

var record = flag.String("record", "", "run the simulation that config.json in this `DIRECTORY` describes, and save it there unchecked")

// TestRecord runs one simulation for a caller that checks the history itself, and cannot trust the
// lease table in this binary to replay the log. The caller is cli/internal/exercise/plantedbug. A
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
	o := Run(t, c)
	if o.History == nil {
		t.Fatal(o.Failures)
	}
	write(t, filepath.Join(*record, "history.jsonl"), func(w io.Writer) error { return writeHistory(w, o.History) })
	write(t, filepath.Join(*record, "outcome.json"), func(w io.Writer) error {
		return json.NewEncoder(w).Encode(struct {
			Params   check.Params
			Failures []string
			Effects  map[uint64][]effect
		}{params(c), o.Failures, effectsOf(o.History.Merge())})
	})
}

// effect is the part of a [lease.Event] that says what happened.
type effect struct {
	Kind         lease.Kind
	Name, Holder string
	Token, Place uint64
	Refusal      string
}

// effectsOf replays a log, and returns the effects of each entry by its index.
func effectsOf(log history.Log) map[uint64][]effect {
	all, table := make(map[uint64][]effect), new(lease.Table)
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
	}
	return all
}
