package history

// Stream holds the events that a watcher received for the indexes from After+1 to UpTo.
type Stream struct {
	Client string  `json:"client"`
	Prefix string  `json:"prefix"` // prefix of the watched names
	After  uint64  `json:"after"`
	UpTo   uint64  `json:"up_to"`
	Events []Event `json:"events,omitempty"`
}

// Event is one event that a watcher received.
type Event struct {
	Index uint64 `json:"index"`
	Kind  string `json:"kind"`
	Name  string `json:"name"` // name of the lease, the register or the leader
	Token uint64 `json:"token,omitempty"`
}
