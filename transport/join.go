package transport

import (
	"context"
	"encoding/json"
	"fmt"
)

// Admission is the answer to a node that asks to become a member.
type Admission struct {
	// Index of the configuration in which it is one, 0 if it is none.
	Index uint64 `json:"index,omitempty"`
	// Term is the responding node's term, read after it knew that configuration to be committed.
	Term uint64 `json:"term,omitempty"`
	// LogTerm is the term of a committed entry at or after Index.
	LogTerm uint64 `json:"log_term,omitempty"`
	// Leader is the address of the node to ask instead.
	Leader string `json:"leader,omitempty"`
	// Waiting says what has to happen first, for people.
	Waiting string `json:"waiting,omitempty"`
	// Pending is set if the responding node's log has the move that was asked for.
	Pending *PendingMove `json:"pending,omitempty"`
}

// PendingMove describes a log entry that moves a member, and is not known to be committed.
type PendingMove struct {
	Index uint64 `json:"index"`
	// Term is the responding node's current term, in which its log ends.
	Term uint64 `json:"term"`
	// StoredBy lists voters that had stored the move and an entry of Term before they left Term. It
	// never lists the moving member itself.
	StoredBy []string `json:"stored_by"`
	// Majority is the number of voters that make a majority.
	Majority int `json:"majority"`
}

// Join asks the node at address to make this one a member, within ctx and 10 seconds at
// most. It also returns what that node says of itself. After any error this node may be a
// member all the same; asking again tells.
func (t *Transport) Join(ctx context.Context, address string) (Admission, Hello, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	var a Admission
	c, hello, err := t.dial(ctx, Target{Address: address}, kindJoin)
	if err != nil {
		return a, hello, err
	}
	defer c.Close()
	var answer frame
	err = withContext(ctx, c, func() (err error) {
		answer, err = readFrame(c)
		return err
	})
	if err == nil {
		err = json.Unmarshal(answer.body, &a)
	}
	if err != nil {
		return Admission{}, hello, fmt.Errorf("no answer from node at %s: %w", address, err)
	}
	return a, hello, nil
}

// answerJoin answers on a connection that has got this node's Hello, and closes it.
func (t *Transport) answerJoin(c *conn, from Hello) error {
	defer c.Close()
	f, err := newFrame(kindOK, t.cfg.Join(t.ctx, from))
	if err != nil {
		return err
	}
	_, err = c.Write(f.bytes())
	return err
}
