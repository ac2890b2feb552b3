//go:build linux || darwin

package process

import (
	"os"
	"slices"
	"testing"
)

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
