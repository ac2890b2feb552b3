package raftfix

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/hashicorp/raft"
)

// ApplyInTerm is raft.Raft.Apply for a command that must be appended in the given term or not at
// all. The caller should check the term first: if the log store rejects the entry, this node steps
// down, which causes an election.
//
// ApplyLog only queues the entry. Raft's main goroutine then assigns its index and term, and calls
// logStore.StoreLogs in log.go. The future ends when the entry has been applied, or has failed.
func (s *Shim) ApplyInTerm(term uint64, command []byte) raft.ApplyFuture {
	const noTimeout = 0
	entry := raft.Log{Data: command, Extensions: binary.BigEndian.AppendUint64(nil, term)}
	return s.raft.Load().ApplyLog(entry, noTimeout)
}

// The library gives a command the term that is current when it takes the command from its queue.
// That may be a later term than the caller intended, even if the caller has checked the term first:
// the node may lose and regain leadership after the check, and another leader may have changed the
// state in between. In the paper a leader appends a command in the same step in which it receives
// the command.
//
// So a command carries its intended term in the entry's Extensions until it reaches the log store,
// which runs on Raft's main goroutine and sees the term that the entry was given. If the two terms
// differ, the store refuses the write. The library then fails the futures and steps down, and has
// stored and sent nothing. The store clears Extensions before it writes the entry, so the intended
// term reaches neither the disk nor another node.

var errOtherTerm = errors.New("a command was proposed in an earlier term")

// checkProposedTerms refuses entries that ApplyInTerm proposed for another term. It clears the
// Extensions of the entries that it accepts.
func (s *Shim) checkProposedTerms(entries []*raft.Log) error {
	if s.role().state != raft.Leader {
		return nil // the entries come from another node
	}
	var term [8]byte
	for _, e := range entries {
		if len(e.Extensions) == 0 {
			continue
		}
		binary.BigEndian.PutUint64(term[:], e.Term)
		if !bytes.Equal(e.Extensions, term[:]) {
			return errOtherTerm
		}
		e.Extensions = nil
	}
	return nil
}
