package wire

// Event is the data of one server-sent event of GET /v1/events. It describes one effect of a log
// entry. Which fields are present depends on Kind.
type Event struct {
	Index uint64 `json:"index"` // index of the log entry
	Term  uint64 `json:"term"`
	At    string `json:"at"`
	Kind  string `json:"kind"` // "granted", "expired", …

	// One of these three fields identifies the subject of the event.
	Name     string `json:"name,omitempty"`     // name of a lease
	Register string `json:"register,omitempty"` // name of a register
	Node     string `json:"node,omitempty"`     // ID of the new leader

	Holder    string `json:"holder,omitempty"`
	RequestID string `json:"request_id,omitempty"`
	Token     uint64 `json:"token,omitempty"`
	Place     uint64 `json:"place,omitempty"` // index of the entry that queued the waiter
	Reason    string `json:"reason,omitempty"`
	By        string `json:"by,omitempty"` // for a revoke, the name of the operator's key
	// LockDelayMillis is the lock delay that begins with this event.
	LockDelayMillis int64  `json:"lock_delay_ms,omitempty"`
	Cause           string `json:"cause,omitempty"` // for a refusal, its code: "held", …
	Why             string `json:"why"`

	// More is set if the same entry has further events, which have the same index. A client that is
	// disconnected after such an event must resume from the preceding index.
	More bool `json:"more,omitempty"`
}

// Heartbeat is the data of a "heartbeat" event, which is sent at the start of a stream and then
// every second. Clients that split lines as browsers do also see Since as the ID of the event.
type Heartbeat struct {
	// Index is the index of the last entry that the node has applied.
	Index uint64 `json:"index"`
	// Since is the index to resume from after this heartbeat: all matching events up to it have
	// been sent. It is less than Index while the client catches up.
	Since  uint64 `json:"since"`
	Term   uint64 `json:"term"`
	Leader *Node  `json:"leader"` // null while no leader is known
	Node   string `json:"node"`   // ID of the node that sends the heartbeat
	// ClusterID changes when the cluster is recreated. All earlier state is then gone, and indexes
	// start from the beginning.
	ClusterID string `json:"cluster_id,omitempty"`
}
