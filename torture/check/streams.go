package check

import (
	"fmt"
	"strings"

	"leasehold/lease"
	"leasehold/torture/history"
)

// checkStreams checks P22: the events that a watcher received equal the events of the replay.
func checkStreams(r *run, f *finding) {
	f.unit = "events that clients received"
	for _, s := range r.h.Streams {
		if s.After+1 < r.replay.first || s.UpTo > r.replay.last {
			continue
		}
		f.checked += len(s.Events)
		if wrong := r.wrongStream(s); wrong != "" {
			f.violated(Violation{What: fmt.Sprintf("%s watched %q from index %d to %d, and %s", s.Client, s.Prefix, s.After+1, s.UpTo, wrong)})
		}
	}
}

// wrongStream describes how a stream differs from the replay, or returns "" if it does not.
func (r *run) wrongStream(s history.Stream) string {
	left := s.Events
	for i := s.After + 1; i <= s.UpTo; i++ {
		for _, ev := range r.replay.at(i).result.Events {
			if ev.Kind != lease.KindLeader && !strings.HasPrefix(ev.Name, s.Prefix) {
				continue
			}
			want := history.Event{Index: i, Kind: string(ev.Kind), Name: ev.Name, Token: ev.Token}
			if len(left) == 0 {
				return fmt.Sprintf("did not receive %+v", want)
			}
			if left[0] != want {
				return fmt.Sprintf("received %+v instead of %+v", left[0], want)
			}
			left = left[1:]
		}
	}
	if len(left) > 0 {
		return fmt.Sprintf("received %+v, which is not in the log at that position", left[0])
	}
	return ""
}
