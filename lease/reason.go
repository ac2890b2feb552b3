package lease

import "strings"

// SignedReason combines the reason for a [Revoke] and the name of the operator's API key into one
// string, such as "the disk is full (by ops)". No cryptographic signature is involved. Log entries,
// snapshots and the state hash use this form.
//
// The name is not stored as a separate field because, during an upgrade, nodes of an earlier
// version would stop at an entry with an unknown field. Those nodes display the name as part of the
// reason. The space after "by" is a no-break space, which [CheckReason] rejects, so a client cannot
// forge the name of another key.
func SignedReason(reason, by string) string {
	if by == "" {
		return reason
	}
	return reason + signature + by + ")"
}

// signature separates the reason from the key name. Do not change it: it is stored in log entries
// and snapshots, and it enters the state hash.
const signature = " (by\u00a0"

// ReadReason is the inverse of [SignedReason].
func ReadReason(text string) (reason, by string) {
	reason, by, signed := strings.Cut(text, signature)
	if by, closed := strings.CutSuffix(by, ")"); signed && closed {
		return reason, by
	}
	return text, ""
}

// PlainReason formats a [SignedReason] for display, with an ordinary space after "by".
func PlainReason(text string) string {
	reason, by := ReadReason(text)
	if by == "" {
		return reason
	}
	return reason + " (by " + by + ")"
}
