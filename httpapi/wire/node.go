package wire

// Node identifies a node.
type Node struct {
	ID      string `json:"id"`
	Address string `json:"address"`
}

// Status is the response to GET /v1/status. It shows the local view of the responding node.
type Status struct {
	ID                string       `json:"id"`
	Address           string       `json:"address"`
	Role              string       `json:"role"`
	Term              uint64       `json:"term"`
	Leader            *Node        `json:"leader"` // null while no leader is known
	ClusterID         string       `json:"cluster_id"`
	LifeID            string       `json:"life_id,omitempty"` // changes with each restore
	LastIndex         uint64       `json:"last_index"`
	CommitIndex       uint64       `json:"commit_index"`
	AppliedIndex      uint64       `json:"applied_index"`
	SnapshotIndex     uint64       `json:"snapshot_index"`
	StateHash         string       `json:"state_hash"` // hash of the state at applied_index, as 16 hex digits
	LastContactMillis *int64       `json:"last_contact_ms"`
	Peers             []PeerStatus `json:"peers"`
	Leases            int          `json:"leases"`
	Waiters           int          `json:"waiters"`
	Registers         int          `json:"registers"`
	Version           string       `json:"version"`
	UptimeMillis      int64        `json:"uptime_ms"`
	Lab               bool         `json:"lab"`
	Control           bool         `json:"control"`          // whether the node serves POST /v1/control
	Manual            bool         `json:"manual,omitempty"` // whether the node is in manual mode
	Faults            []Fault      `json:"faults,omitempty"` // the active faults
	Waiting           string       `json:"waiting,omitempty"`
	// ClusterCommand is what the user types to control the node's local cluster, such as
	// "scripts/cluster.sh". It is empty unless that command has started the node.
	ClusterCommand string `json:"cluster_command,omitempty"`
	// Keys is the first 8 hex digits of the key file's SHA-256 hash. It is empty if the node
	// requires no API key.
	Keys string `json:"keys,omitempty"`
	// HeartbeatTimeoutMillis is how long a follower waits for its leader before it may start an
	// election.
	HeartbeatTimeoutMillis int64 `json:"heartbeat_timeout_ms"`
	// Level says which kinds of log entry this node understands, and StateLevel which kinds the
	// cluster has used.
	Level      int `json:"level,omitempty"`
	StateLevel int `json:"state_level,omitempty"`
}

// PeerStatus describes another node, as the responding node sees it.
type PeerStatus struct {
	Node
	Reachable       bool   `json:"reachable"`
	LastHeardMillis *int64 `json:"last_heard_ms"`
}

// Cluster is the response to GET /v1/cluster.
type Cluster struct {
	ClusterID string   `json:"cluster_id"`
	Leader    *Node    `json:"leader"`
	Voters    int      `json:"voters"`
	Majority  int      `json:"majority"` // number of voters that form a quorum
	Members   []Member `json:"members"`
}

// Member describes a member of the cluster. In a log entry, only Node and Suffrage are set.
type Member struct {
	Node
	Suffrage        string  `json:"suffrage"` // "voter", "nonvoter"
	Reachable       *bool   `json:"reachable,omitempty"`
	LastHeardMillis *int64  `json:"last_heard_ms,omitempty"` // absent if the member has never responded
	Behind          *uint64 `json:"behind,omitempty"`        // number of committed entries that it lacks; leader only
	Waiting         string  `json:"waiting,omitempty"`       // why the member is not a voter yet, or is a stuck voter; leader only
	Level           int     `json:"level,omitempty"`         // see Status; absent if the member has never responded
}

// RemoveNodeRequest is the body of POST /v1/remove-node.
type RemoveNodeRequest struct {
	ID string `json:"id"`
}

// RemoveNode is the response to POST /v1/remove-node.
type RemoveNode struct {
	ID    string `json:"id"`
	Index uint64 `json:"index"` // index of the configuration entry that removed the node
}

// TransferRequest is the body of POST /v1/transfer.
type TransferRequest struct {
	To string `json:"to,omitempty"` // ID of the new leader; if empty, the first voter that confirms the log
}

// Transfer is the response to POST /v1/transfer.
type Transfer struct {
	Leader Node `json:"leader"`
}

// Log is the response to GET /v1/log.
type Log struct {
	First   uint64     `json:"first"`
	Last    uint64     `json:"last"`
	Entries []LogEntry `json:"entries"`
}

// LogEntry is one entry of a node's Raft log, decoded. Which fields are present
// depends on Kind.
type LogEntry struct {
	Index           uint64    `json:"index"`
	Term            uint64    `json:"term"`
	At              string    `json:"at"`
	Kind            string    `json:"kind"`
	Name            string    `json:"name,omitempty"`
	Holder          string    `json:"holder,omitempty"`
	RequestID       string    `json:"request_id,omitempty"`
	Token           uint64    `json:"token,omitempty"`
	Renewal         uint64    `json:"renewal,omitempty"`
	OfTerm          uint64    `json:"of_term,omitempty"` // expire: the term of the leader that proposed the expiry
	TTLMillis       int64     `json:"ttl_ms,omitempty"`
	WaitMillis      int64     `json:"wait_ms,omitempty"`
	LockDelayMillis int64     `json:"lock_delay_ms,omitempty"`
	Value           *string   `json:"value,omitempty"`
	Reclaim         bool      `json:"reclaim,omitempty"`
	Place           uint64    `json:"place,omitempty"`         // abandon: index of the entry that queued the waiter
	Reason          string    `json:"reason,omitempty"`        // abandon, revoke
	By              string    `json:"by,omitempty"`            // revoke: the name of the operator's key
	Register        string    `json:"register,omitempty"`      // write
	Lease           string    `json:"lease,omitempty"`         // write
	Node            *Node     `json:"node,omitempty"`          // lead
	ClusterID       string    `json:"cluster_id,omitempty"`    // lead
	Members         []Member  `json:"members,omitempty"`       // configuration
	Renewals        []Renewal `json:"renewals,omitempty"`      // renew-many
	Slots           int       `json:"slots,omitempty"`         // acquire
	ReclaimToken    uint64    `json:"reclaim_token,omitempty"` // acquire with slots
}

// Version is the response to GET /version.
type Version struct {
	Version string `json:"version"`
	Go      string `json:"go"`
	// GitVersion is a constant in the format that Kubernetes clients parse. Only a node sets it.
	GitVersion string `json:"gitVersion,omitempty"`
}

// Live is the response to GET /livez.
type Live struct {
	Live bool `json:"live"` // always true
}

// Ready is the response to GET /readyz. A node that is not ready responds with a Problem.
type Ready struct {
	Ready bool `json:"ready"` // always true
}

// LogLevelRequest is the body of POST /v1/log-level.
type LogLevelRequest struct {
	Level     string `json:"level"`
	ForMillis int64  `json:"for_ms"` // how long the level applies before the normal level returns
}

// LogLevel is the response to POST /v1/log-level.
type LogLevel struct {
	Node      string `json:"node"`
	Level     string `json:"level"`
	ForMillis int64  `json:"for_ms"`
	Then      string `json:"then"`
}
