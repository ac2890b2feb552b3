package swarm

import (
	"reflect"
	"slices"
	"testing"
	"time"
)

func TestGenerate_DependsOnlyOnTheSeed(t *testing.T) {
	if a, b := Generate(7), Generate(7); !reflect.DeepEqual(a, b) {
		t.Errorf("the same seed produced two different plans:\n%v\n%v", a, b)
	}
	if a, b := Generate(7), Generate(8); reflect.DeepEqual(a, b) {
		t.Errorf("two different seeds produced the same plan:\n%v", a)
	}
}

func TestGenerate_DrawsEveryKind(t *testing.T) {
	drawn := map[any]bool{}
	for seed := range uint64(1000) {
		p := Generate(seed).InManualMode(seed)
		drawn[p.Founders], drawn[p.FastFailover.mode()] = true, true
		for _, s := range p.Steps {
			drawn[s.Do], drawn[s.On] = true, true
			if s.For > time.Minute && p.WriteEvery > s.For {
				drawn["a long fault in an idle cluster"] = true
			}
		}
	}
	want := []any{1, 3, 5, allOn, allOff, mixed, AnyEvent, RareEvent, "a long fault in an idle cluster"}
	for _, action := range allActions() {
		want = append(want, action)
	}
	for _, event := range events {
		want = append(want, event)
	}
	for _, kind := range want {
		if !drawn[kind] {
			t.Errorf("no plan has %v", kind)
		}
	}
}

func TestWithLeaderCrashes_OnlyAddsKills(t *testing.T) {
	added := 0
	for seed := range uint64(100) {
		want := Generate(seed)
		got := want.WithLeaderCrashes(seed)
		all := len(got.Steps)
		got.Steps = slices.DeleteFunc(got.Steps, func(s Step) bool { return s.Do == Kill && !slices.Contains(want.Steps, s) })
		if added += all - len(got.Steps); !reflect.DeepEqual(got, want) {
			t.Fatalf("without the added kills, seed %d has\n%v\nwant\n%v", seed, got, want)
		}
	}
	if added < 100 {
		t.Errorf("100 plans got %d kills, want at least one each on average", added)
	}
}

func TestShrink_KeepsOnlyWhatTheFailureNeeds(t *testing.T) {
	kill, move := Step{Do: Kill, On: SavesVote}, Step{Do: Move}
	p := Plan{Founders: 5, Joiners: 2, SnapshotThreshold: 9, FastFailover: Switches{true}, Steps: []Step{{Do: Burst}, kill, {Do: Join}, {Do: Move, Until: SendsJoin}, {Do: Reset}}}
	got := Shrink(p, func(q Plan) bool {
		return q.Founders == 5 && slices.Contains(q.Steps, kill) && slices.ContainsFunc(q.Steps, func(s Step) bool { return s.Do == Move })
	})
	if want := (Plan{Founders: 5, Steps: []Step{kill, move}}); !reflect.DeepEqual(got, want) {
		t.Errorf("got\n%v\nwant\n%v", got, want)
	}
}
