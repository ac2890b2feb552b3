package wire

// Timeout is the response to POST /v1/timeout.
type Timeout struct {
	Node string `json:"node"`
	Term uint64 `json:"term"` // the term of the election
}

// Compaction is the response to POST /v1/compact.
type Compaction struct {
	Node          string `json:"node"`
	SnapshotIndex uint64 `json:"snapshot_index"` // the last entry that the snapshot covers
}
