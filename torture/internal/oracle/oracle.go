package oracle

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Name identifies an oracle in reports and in mutants.
type Name string

// The oracles for messages.
const (
	// TwoLeaders reports a term in which two processes lead (Election Safety).
	TwoLeaders Name = "two-leaders"
	// TwoVotes reports a data directory that votes for two candidates in one term.
	TwoVotes Name = "two-votes"
	// MinorityElects reports a leader without the votes of a majority of the voters on its disk.
	MinorityElects Name = "minority-elects"
	// LeaderIncomplete reports a leader that lacks a committed entry (Leader Completeness).
	LeaderIncomplete Name = "leader-incomplete"
	// LaterTerm reports a request with an entry, a snapshot or a commit index of a later term than
	// its own, and an entry that is stored before its term is.
	LaterTerm Name = "later-term"
	// CommitUnmatched reports a request whose commit index is beyond the entries that it matches.
	// hashicorp/raft would commit whatever the receiver has in its log up to that index.
	CommitUnmatched Name = "commit-unmatched"
	// WrongMember reports a request that reaches another member than the one that was meant, and a
	// leader that acts on a response that the member never gave.
	WrongMember Name = "wrong-member"
)

// The oracles for writes and commits.
const (
	// TermGoesBack reports a saved term that decreases.
	TermGoesBack Name = "term-goes-back"
	// LogsDiffer reports two different entries with the same index and term (Log Matching).
	LogsDiffer Name = "logs-differ"
	// BelowSnapshot reports an entry that is stored although a snapshot covers its index.
	BelowSnapshot Name = "below-snapshot"
	// MembersGoBack reports a node that uses or saves a configuration that has been superseded.
	MembersGoBack Name = "members-go-back"
	// MinorityCommits reports a committed entry that no majority has stored.
	MinorityCommits Name = "minority-commits"
	// CommitsDiffer reports two entries that are committed at one index (State Machine Safety).
	CommitsDiffer Name = "commits-differ"
	// CommitDeleted reports a node that deletes a committed entry that its snapshot does not cover.
	CommitDeleted Name = "commit-deleted"
	// StatesDiffer reports two state hashes at one index.
	StatesDiffer Name = "states-differ"
)

// The oracles for what clients see.
const (
	// TwoHolders reports a lease that is granted while it is held. The search also reports a lease and
	// one of its slots that are in use together under this name.
	TwoHolders Name = "two-holders"
	// TokenFalls reports a token that is not above those acknowledged before it was requested.
	TokenFalls Name = "token-falls"
	// GrantLost reports a linearizable read that misses an acknowledged grant.
	GrantLost Name = "grant-lost"
)

// Violation is what an oracle has found.
type Violation struct {
	Oracle Name
	At     time.Duration // since the checker was created
	Detail string
	// Entries are the two entries of a [LogsDiffer].
	Entries []Stored `json:"-"`
}

// Stored is an entry, with the name of a process that has stored it.
type Stored struct {
	Node  string
	Entry *raft.Log
}

func (v Violation) String() string {
	return fmt.Sprintf("%s at %.3fs: %s", v.Oracle, v.At.Seconds(), v.Detail)
}

// Checker checks one run.
type Checker struct {
	created time.Time

	// mu guards the fields below, and those of every history, Process and Conn. No other lock is
	// taken while it is held.
	mu         sync.Mutex
	histories  []*history // in the order in which the clusters formed
	violations []Violation
}

// New returns a checker that has seen nothing yet.
func New() *Checker { return &Checker{created: time.Now()} }

// Violations returns the first violation of each oracle, in the order of their occurrence.
func (c *Checker) Violations() []Violation {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.violations)
}

// Report records a violation that the caller has found with an oracle of its own.
func (c *Checker) Report(oracle Name, format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.report(oracle, format, args...)
}

func (c *Checker) report(oracle Name, format string, args ...any) {
	c.add(Violation{Oracle: oracle, Detail: fmt.Sprintf(format, args...)})
}

func (c *Checker) add(v Violation) {
	if !slices.ContainsFunc(c.violations, func(other Violation) bool { return other.Oracle == v.Oracle }) {
		v.At = time.Since(c.created)
		c.violations = append(c.violations, v)
	}
}
