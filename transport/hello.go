package transport

// Hello is what a node says of itself when another connects to it, and in
// answer to every probe.
type Hello struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	// Incarnation is drawn at random when a data folder is first used. A node
	// that comes back with another one has lost its memory.
	Incarnation string `json:"incarnation"`
	// ClusterID is empty while the node knows of no cluster.
	ClusterID string `json:"cluster_id,omitempty"`
	// Listed is the list of first members, as id to address: the one that the
	// cluster was formed with, before that the one that the node was started with.
	// Nil if it knows none.
	Listed map[string]string `json:"listed,omitempty"`
	// Founders maps the ids of the first members to their incarnations, once the
	// node has seen all of them. Nil before.
	Founders map[string]string `json:"founders,omitempty"`
	// MemberSince is the index of a configuration in which the node was a member: 1 for a
	// first member. 0 if it is none yet, or runs a version that does not say.
	MemberSince uint64 `json:"member_since,omitempty"`
	// AddressSince is the index of a configuration that has the node at the address it has saved.
	// It is 0 if the node does not know one.
	AddressSince uint64 `json:"address_since,omitempty"`
	// MovingFrom is the address that the node has saved, if that is not Address.
	MovingFrom string `json:"moving_from,omitempty"`
	// To is the member that the node means to reach. Only a preamble has it.
	To Member `json:"to,omitzero"`
	// Credential is the result of [Config.Credential]. Only the preamble of a Raft or join connection has it.
	Credential string `json:"credential,omitempty"`
	// Keys is the ID of the node's keys file. It is empty if the node has none, or runs a version
	// that sends no Credential.
	Keys string `json:"keys,omitempty"`
	// Formed: the node has Raft state, so it may have voted.
	Formed bool `json:"formed,omitempty"`
	// Running: Raft runs, and Term and LastIndex are its own.
	Running   bool   `json:"running,omitempty"`
	Term      uint64 `json:"term,omitempty"`
	LastIndex uint64 `json:"last_index,omitempty"`
	// Marks are recent hashes of the node's state. Older versions send none.
	Marks []Mark `json:"marks,omitempty"`
	// Unreachable lists the IDs of the members that do not respond to the node's probes.
	Unreachable []string `json:"unreachable,omitempty"`
	// Crash is set for a moment after the node has found its leader gone. Older versions never set it.
	Crash *CrashReport `json:"crash,omitempty"`
}

// CrashReport says that the leader of Term has closed all its connections to a follower, and refuses
// new ones.
type CrashReport struct {
	Term uint64 `json:"term"`
	// LastTerm and LastIndex identify the last entry in the follower's log.
	LastTerm  uint64 `json:"last_term"`
	LastIndex uint64 `json:"last_index"`
}

// Mark is the hash of a node's state after the log entry at Index.
type Mark struct {
	Index uint64 `json:"index"`
	Hash  uint64 `json:"hash"`
}
