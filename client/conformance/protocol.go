package conformance

import "time"

// command is one line of a driver's standard input. docs/use/write-a-client.md defines the protocol.
type command struct {
	ID int    `json:"id"`
	Op string `json:"op"`
	// Of is the ID of the earlier command to which this command refers.
	Of int `json:"of,omitempty"`

	Name       string `json:"name,omitempty"`
	TTLMillis  int64  `json:"ttl_ms,omitempty"`
	WaitMillis *int64 `json:"wait_ms,omitempty"` // always set in an acquire
	Value      string `json:"value,omitempty"`
	Slots      int    `json:"slots,omitempty"`

	Prefix    string `json:"prefix,omitempty"`
	Since     uint64 `json:"since,omitempty"`
	ForMillis int64  `json:"for_ms,omitempty"`

	TimeoutMillis        int64 `json:"timeout_ms,omitempty"`
	MaxRequestWaitMillis int64 `json:"max_request_wait_ms,omitempty"`
}

// reply is one line of a driver's standard output.
type reply struct {
	ID   int    `json:"id"`
	Type string `json:"type"`

	RenewsWhileBlocked bool `json:"renews_while_blocked"`
	Slots              bool `json:"slots"`
	FindsLeader        bool `json:"finds_leader"`

	Token      uint64 `json:"token"`
	Generation uint64 `json:"generation"`
	Holder     string `json:"holder"`
	Value      string `json:"value"`
	State      string `json:"state"`

	Error   string `json:"error"`
	Code    string `json:"code"`
	Message string `json:"message"`

	Index uint64 `json:"index"`
	Kind  string `json:"kind"`
	Name  string `json:"name"`

	at   time.Duration // in the story
	line string        // the text from which the reply was decoded
}

// The states of a lease, as a driver reports them.
const (
	held      = "held"
	uncertain = "uncertain"
	lost      = "lost"
	released  = "released"
)

// believesHeld reports whether a program may still be working under a lease in this state.
func believesHeld(state string) bool { return state == held || state == uncertain }
