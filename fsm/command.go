package fsm

import (
	"fmt"
	"time"

	"leasehold/lease"
)

// commandVersion is the version of the encoding of commands. The data of a log entry is:
//
//	┌─────────┬────────┬─────────────────────────────────────────┐
//	│ version │ kind   │ the fields of the command, in order:    │
//	│ 1 byte  │ 1 byte │ uvarints and length-prefixed strings    │
//	└─────────┴────────┴─────────────────────────────────────────┘
//
// Existing logs must stay readable, so never renumber the kinds or reorder the fields. A new field
// requires a new kind, and a new kind requires a new level (see [lease.MaxLevel]).
//
// The encodings in this package use neither map iteration nor reflection, so equal commands and
// equal states produce equal bytes. BenchmarkEncoding compares this encoding with JSON and
// MessagePack.
const commandVersion = 2

// kind identifies the type of a command. Its values are stored in the log.
type kind byte

const (
	kindLead kind = iota + 1
	kindAcquire
	kindRenew
	kindRelease
	kindExpire
	kindReopen
	kindAbandon
	kindRevoke
	kindWrite
	kindRenewMany
	kindAcquireSlot // level 2
	kindAdmit       // level 2
)

// kindNames contains the results of [KindName]. They are not stored, but they are part of the HTTP
// API.
var kindNames = map[kind]string{
	kindLead: "lead", kindAcquire: "acquire", kindRenew: "renew",
	kindRelease: "release", kindExpire: "expire", kindReopen: "reopen",
	kindAbandon: "abandon", kindRevoke: "revoke", kindWrite: "write",
	kindRenewMany: "renew-many", kindAcquireSlot: "acquire", kindAdmit: "admit",
}

// UnknownCommandError reports a log entry with a command that this version of leasehold does not
// support. The node must stop.
type UnknownCommandError struct {
	Version, Kind byte
}

func (e *UnknownCommandError) Error() string {
	return fmt.Sprintf("unknown command of kind %d in encoding version %d: this version of leasehold reads encoding version %d; restart this node with a version that supports the command",
		e.Kind, e.Version, commandVersion)
}

// EncodeCommand encodes a command as the data of a log entry. Durations are stored in whole
// milliseconds.
func EncodeCommand(c lease.Command) []byte {
	w := &writer{buf: make([]byte, 0, 128)}
	head := func(k kind) { w.buf = append(w.buf, commandVersion, byte(k)) }
	switch c := c.(type) {
	case lease.Lead:
		head(kindLead)
		w.str(c.Node, c.Address, c.ClusterID)
	case lease.Acquire:
		if c.Slots != 0 {
			head(kindAcquireSlot)
			encodeAcquire(w, c)
			w.flag(c.Reclaim)
			w.num(c.ReclaimToken, uint64(c.Slots))
			break
		}
		head(kindAcquire)
		encodeAcquire(w, c)
		// ReclaimToken is not stored, so the caller must first remove it with Table.ResolveReclaim.
		// If the token is still set, the command is encoded as an ordinary acquire, because a
		// reclaim without the token would replace any grant of the holder.
		w.flag(c.Reclaim && c.ReclaimToken == 0)
	case lease.Renew:
		head(kindRenew)
		w.str(c.Name, c.Holder)
		w.num(c.Token, millis(c.TTL))
		w.optional(c.Value)
	case lease.RenewMany:
		head(kindRenewMany)
		w.str(c.Holder)
		w.num(uint64(len(c.Renewals)))
		for _, renewal := range c.Renewals {
			w.str(renewal.Name)
			w.num(renewal.Token)
		}
	case lease.Release:
		head(kindRelease)
		w.str(c.Name, c.Holder)
		w.num(c.Token)
	case lease.Expire:
		head(kindExpire)
		w.str(c.Name)
		w.num(c.Token, c.Renewal, c.Term)
	case lease.Reopen:
		head(kindReopen)
		w.str(c.Name)
		w.num(c.Token)
	case lease.Abandon:
		head(kindAbandon)
		w.str(c.Name, c.Holder, c.RequestID)
		w.num(c.Place)
		w.str(string(c.Reason))
	case lease.Revoke:
		head(kindRevoke)
		w.str(c.Name)
		w.num(c.Token)
		w.str(lease.SignedReason(c.Reason, c.By))
	case lease.Write:
		head(kindWrite)
		w.str(c.Register, c.Value)
		w.num(c.Token)
		w.str(c.Lease)
	case lease.Admit:
		head(kindAdmit)
		w.str(c.Name)
	default:
		// Only package lease can define commands, and each new command needs a case above.
		panic(fmt.Sprintf("no encoding for %T", c))
	}
	return w.buf
}

// DecodeCommand is the inverse of [EncodeCommand]. It returns an *[UnknownCommandError] for an
// unknown version or kind, and a different error if the data is malformed.
func DecodeCommand(data []byte) (lease.Command, error) {
	if len(data) < 2 {
		return nil, errMalformed
	}
	version, k := data[0], kind(data[1])
	if version != commandVersion {
		return nil, &UnknownCommandError{version, byte(k)}
	}
	r := &reader{buf: data[2:]}
	var c lease.Command
	switch k {
	case kindLead:
		c = lease.Lead{Node: r.str(), Address: r.str(), ClusterID: r.str()}
	case kindAcquire:
		c = decodeAcquire(r)
	case kindAcquireSlot:
		acquire := decodeAcquire(r)
		acquire.ReclaimToken, acquire.Slots = r.num(), int(r.between(1, lease.MaxSlots))
		c = acquire
	case kindRenew:
		c = lease.Renew{Name: r.str(), Holder: r.str(), Token: r.num(), TTL: duration(r), Value: r.optional()}
	case kindRenewMany:
		many := lease.RenewMany{Holder: r.str()}
		for n := r.num(); n > 0 && !r.malformed; n-- {
			many.Renewals = append(many.Renewals, lease.Renewal{Name: r.str(), Token: r.num()})
		}
		c = many
	case kindRelease:
		c = lease.Release{Name: r.str(), Holder: r.str(), Token: r.num()}
	case kindExpire:
		c = lease.Expire{Name: r.str(), Token: r.num(), Renewal: r.num(), Term: r.num()}
	case kindReopen:
		c = lease.Reopen{Name: r.str(), Token: r.num()}
	case kindAbandon:
		c = lease.Abandon{Name: r.str(), Holder: r.str(), RequestID: r.str(), Place: r.num(), Reason: lease.Reason(r.str())}
	case kindRevoke:
		revoke := lease.Revoke{Name: r.str(), Token: r.num()}
		revoke.Reason, revoke.By = lease.ReadReason(r.str())
		c = revoke
	case kindWrite:
		c = lease.Write{Register: r.str(), Value: r.str(), Token: r.num(), Lease: r.str()}
	case kindAdmit:
		c = lease.Admit{Name: r.str()}
	default:
		return nil, &UnknownCommandError{version, byte(k)}
	}
	return c, r.done()
}

// encodeAcquire encodes the fields that precede the reclaim flag in both kinds of acquire.
func encodeAcquire(w *writer, c lease.Acquire) {
	w.str(c.Name, c.Holder, c.RequestID)
	w.num(millis(c.TTL), millis(c.Wait), millis(c.LockDelay))
	w.str(c.Value)
}

func decodeAcquire(r *reader) lease.Acquire {
	return lease.Acquire{
		Name: r.str(), Holder: r.str(), RequestID: r.str(),
		TTL: duration(r), Wait: duration(r), LockDelay: duration(r), Value: r.str(), Reclaim: r.flag(),
	}
}

// KindName returns the name of an encoded command's kind, such as "acquire", or "unknown".
func KindName(data []byte) string {
	if len(data) < 2 || data[0] != commandVersion || kindNames[kind(data[1])] == "" {
		return "unknown"
	}
	return kindNames[kind(data[1])]
}

func millis(d time.Duration) uint64 { return uint64(d.Milliseconds()) }

func duration(r *reader) time.Duration {
	ms := r.num()
	if ms > uint64(maxDuration/time.Millisecond) {
		r.malformed = true
		return 0
	}
	return time.Duration(ms) * time.Millisecond
}

const maxDuration = time.Duration(1<<63 - 1)
