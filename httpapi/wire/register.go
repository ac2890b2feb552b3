package wire

// WriteRequest is the body of PUT /v1/registers/{name}. A Token of 0 and an empty Lease are
// omitted.
type WriteRequest struct {
	Value string `json:"value"`
	Token uint64 `json:"token,omitempty"`
	Lease string `json:"lease,omitempty"`
	// Unfenced says that the write has no token on purpose, so that even a register that has accepted
	// a token takes it. It must not be combined with Token or Lease.
	Unfenced bool `json:"unfenced,omitzero"`
}

// Write is the response to a write that the register has accepted.
type Write struct {
	Name         string `json:"name"`
	Value        string `json:"value"`
	Index        uint64 `json:"index"`   // index of the write's log entry
	Token        uint64 `json:"token"`   // 0 if the write had no token
	Lease        string `json:"lease"`   // empty if the write named no lease
	Fenced       bool   `json:"fenced"`  // whether the write had a token
	Verdict      string `json:"verdict"` // "accepted"
	HighestToken uint64 `json:"highest_token"`
	Accepted     uint64 `json:"accepted"` // number of accepted writes, including this one
	Refused      uint64 `json:"refused"`
	ClusterID    string `json:"cluster_id"`
	Term         uint64 `json:"term"`
}

// Register is the response to a read of a register. A register that has never been written has zero
// values and no writes.
type Register struct {
	Name         string          `json:"name"`
	Value        string          `json:"value"`
	HighestToken uint64          `json:"highest_token"`
	Accepted     uint64          `json:"accepted"`
	Refused      uint64          `json:"refused"`
	Writes       []RegisterWrite `json:"writes"` // the most recent writes, oldest first
	ClusterID    string          `json:"cluster_id,omitempty"`
	Term         uint64          `json:"term,omitempty"`
	Index        uint64          `json:"index,omitempty"` // log index of the state that was read
	*StaleRead
}

// RegisterWrite is one attempt to write to a register.
type RegisterWrite struct {
	Index   uint64 `json:"index"`   // index of the write's log entry
	Token   uint64 `json:"token"`   // 0 if the write had no token
	Lease   string `json:"lease"`   // empty if the write named no lease
	Verdict string `json:"verdict"` // "accepted", "stale_token", "not_live"
	At      string `json:"at"`
}
