// Package timeline shows the history of a lease from two points of view: the Raft log, which is
// authoritative, and each holder, whose knowledge may be out of date.
//
//	lines of `leasehold hold` ─┐
//	                           ├─▶ New ──▶ Story ──▶ text, SVG, Mermaid, JSON
//	events of the log ─────────┘
//
// Start reading at [New] in story.go. A [Line] is one event that a holder reports about itself. A
// [Story] combines the lines and the log events of one lease. A [Moment] is one entry of the story,
// and has the same wording in every output format.
//
// All times are milliseconds since the start of the story, measured on the monotonic clock that the
// processes of one machine share. Log events carry wall times, so the cluster must run on the same
// machine as the holders.
package timeline
