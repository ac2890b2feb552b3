package wire

// Problem is the body of every error response (RFC 9457, application/problem+json).
type Problem struct {
	Type             string `json:"type"` // "about:blank"
	Title            string `json:"title"`
	Status           int    `json:"status"`
	Code             string `json:"code"`
	Detail           string `json:"detail"`
	Field            string `json:"field,omitempty"`
	Lease            *Lease `json:"lease,omitempty"`
	Leader           *Node  `json:"leader,omitempty"`
	RetryAfterMillis *int64 `json:"retry_after_ms,omitempty"`
	RequestID        string `json:"request_id,omitempty"`
	How              string `json:"how,omitempty"`
	By               string `json:"by,omitempty"` // for a revoke, the name of the operator's key
	Index            uint64 `json:"index,omitempty"`
	Token            uint64 `json:"token,omitempty"`
	HighestToken     uint64 `json:"highest_token,omitempty"` // highest token that the register has accepted
}
