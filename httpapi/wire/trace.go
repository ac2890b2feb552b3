package wire

// Trace is the response to GET /v1/trace.
type Trace struct {
	Node      string        `json:"node"`
	BootID    string        `json:"boot_id"` // changes when the node restarts
	NowMicros int64         `json:"now_us"`  // on the clock of TraceRecord.AtMicros
	Dropped   uint64        `json:"dropped"` // number of overwritten records between "after" and the last of Records
	More      bool          `json:"more"`    // "limit" has cut the response short
	Records   []TraceRecord `json:"records"`
}

// TraceRecord is a Raft message, a role change, a disk write or a control action that a node has
// observed. The fields up to LastIndex are always present. Which other fields are present depends
// on Type; httpapi/openapi.yaml lists them.
type TraceRecord struct {
	Seq          uint64 `json:"seq"`
	AtMicros     int64  `json:"t_us"` // monotonic time since the node started
	Type         string `json:"type"`
	Term         uint64 `json:"term"`
	Role         string `json:"role"`
	CommitIndex  uint64 `json:"commit_index"`
	LastIndex    uint64 `json:"last_index"`
	Peer         string `json:"peer,omitempty"`
	RPC          string `json:"rpc,omitempty"`
	RequestTerm  uint64 `json:"request_term,omitempty"`
	LogIndex     uint64 `json:"log_index,omitempty"`
	LogTerm      uint64 `json:"log_term,omitempty"`
	Entries      int    `json:"entries,omitempty"`
	Transfer     bool   `json:"transfer,omitempty"`
	Request      uint64 `json:"request,omitempty"` // seq of the sent record
	ResponseTerm uint64 `json:"response_term,omitempty"`
	Success      bool   `json:"success,omitempty"`
	Error        bool   `json:"error,omitempty"`
	Leader       string `json:"leader,omitempty"`
	LastTerm     uint64 `json:"last_term,omitempty"`
	LeaderCommit uint64 `json:"leader_commit,omitempty"`
	ComparedTerm uint64 `json:"compared_term,omitempty"`
	Stored       string `json:"stored,omitempty"`
	StoredTerm   uint64 `json:"stored_term,omitempty"`
	Kind         string `json:"kind,omitempty"`
	Action       string `json:"action,omitempty"`
	BeganMicros  int64  `json:"began_us,omitempty"`
}
