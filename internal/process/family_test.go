//go:build linux || darwin

package process

import (
	"os"
	"slices"
	"testing"
	"time"
)

func TestFamily_ForgetsAGroupWithoutKnownMembersAfterAPause(t *testing.T) {
	all := []Member{{PID: 101, Parent: 1, Group: 100, started: 7}, {PID: 102, Parent: 1, Group: 100, started: 8}}
	for name, tt := range map[string]struct {
		ids  map[int]int64
		gap  time.Duration
		want bool
	}{
		"no pause":                {map[int]int64{100: 5}, -time.Hour, true},
		"pause":                   {map[int]int64{100: 5}, time.Hour, false},
		"pause, but known member": {map[int]int64{100: 5, 102: 8}, time.Hour, true},
	} {
		f := Family{ids: tt.ids, scanned: time.Now().Add(-tt.gap)}
		if _, got := f.find(all)[101]; got != tt.want {
			t.Errorf("%s: a new process in the group is a member: got %v, want %v", name, got, tt.want)
		}
	}
}

func TestFamily_ForgetsAnIDThatAnotherProcessHasReused(t *testing.T) {
	all := table()
	other := all[slices.IndexFunc(all, func(p Member) bool { return p.PID == os.Getppid() })]
	for started, want := range map[int64]bool{other.started: true, other.started - 1: false} {
		f := Family{ids: map[int]int64{other.PID: started}}
		if got := slices.ContainsFunc(f.Scan(), func(p Member) bool { return p.PID == other.PID }); got != want {
			t.Errorf("a process that started at %d is a member: got %v, want %v, because the family remembers %d", other.started, got, want, started)
		}
	}
}
