// Package decode reads the requests of the HTTP API into the commands of package lease. It does not
// depend on Raft, so that package clienttest can refuse exactly the requests that package httpapi
// refuses. Every error names the invalid field; see [FieldOf].
package decode

import (
	"errors"
	"math"
	"time"

	"leasehold/httpapi/wire/render"
	"leasehold/internal/strictjson"
	"leasehold/lease"
)

// These are the bounds of the numbers in a request, except for the TTL, which is configurable.
var (
	AnyIndex = strictjson.Bounds{What: "a whole number", Min: 0, Max: math.MaxUint64}
	AnyToken = strictjson.Bounds{What: "a whole number", Min: 1, Max: math.MaxUint64} // a token is a log index, and the log starts at 1

	WaitBounds      = MillisBounds(0, lease.MaxWait)
	SlotsBounds     = strictjson.Bounds{What: "a whole number", Min: 1, Max: lease.MaxSlots}
	LockDelayBounds = MillisBounds(0, lease.MaxLockDelay)
)

// MillisBounds returns the bounds of a field that holds milliseconds. The field is checked before
// it is converted to a time.Duration, because the conversion could overflow.
func MillisBounds(shortest, longest time.Duration) strictjson.Bounds {
	return strictjson.Bounds{What: "a whole number of milliseconds", Min: uint64(render.CeilMillis(shortest)), Max: uint64(longest.Milliseconds())}
}

// These are the fields of the bodies. The tests of package httpapi compare them with openapi.yaml.
var (
	AcquireFields = strictjson.Fields{Names: []string{"name", "holder", "ttl_ms", "wait_ms", "request_id", "value", "lock_delay_ms", "reclaim", "reclaim_token", "slots"}, Required: 3}
	RenewFields   = strictjson.Fields{Names: []string{"name", "holder", "token", "ttl_ms", "value"}, Required: 3}
	ReleaseFields = strictjson.Fields{Names: []string{"name", "holder", "token"}, Required: 3}
	RevokeFields  = strictjson.Fields{Names: []string{"name", "token", "reason"}, Required: 3}
	WriteFields   = strictjson.Fields{Names: []string{"value", "token", "lease", "unfenced"}, Required: 1}
)

// Acquire reads the body of an acquire. RequestID is empty if the body has no request_id.
func Acquire(body []byte, ttlBounds strictjson.Bounds) (lease.Acquire, error) {
	var a lease.Acquire
	err := strictjson.ReadObject(body, AcquireFields, func(r *strictjson.Reader, name string) (err error) {
		switch name {
		case "name":
			a.Name, err = checkedString(r, lease.CheckName)
		case "holder":
			a.Holder, err = checkedString(r, lease.CheckHolder)
		case "ttl_ms":
			a.TTL, err = millis(r, ttlBounds)
		case "wait_ms":
			a.Wait, err = millis(r, WaitBounds)
		case "lock_delay_ms":
			a.LockDelay, err = millis(r, LockDelayBounds)
		case "request_id":
			a.RequestID, err = checkedString(r, lease.CheckRequestID)
		case "value":
			a.Value, err = checkedString(r, lease.CheckValue)
		case "reclaim":
			a.Reclaim, err = r.Bool()
		case "reclaim_token":
			a.ReclaimToken, err = r.Uint(AnyToken)
		case "slots":
			var slots uint64
			slots, err = r.Uint(SlotsBounds)
			a.Slots = int(slots)
		}
		return err
	})
	if err == nil && a.Reclaim && a.ReclaimToken == 0 {
		return a, errNoReclaimToken
	}
	return a, err
}

// errNoReclaimToken refuses a reclaim whose delayed copy could end the grant of a later process.
// [lease.Acquire.Check] cannot refuse it, because the log stores a reclaim without its token.
var errNoReclaimToken = &lease.FieldError{Field: "reclaim_token", Detail: "is missing, but reclaim needs the token of the grant to replace; " +
	"to learn it, send the acquire without reclaim and wait_ms, and read lease.token in the refusal; with slots, read GET /v1/leases?prefix=NAME~"}

// Renew reads the body of a renewal. TTL is 0 if the body has no ttl_ms (an explicit 0 is out
// of bounds), and Value is nil if the body has no value.
func Renew(body []byte, ttlBounds strictjson.Bounds) (lease.Renew, error) {
	var cmd lease.Renew
	err := strictjson.ReadObject(body, RenewFields, func(r *strictjson.Reader, name string) (err error) {
		switch name {
		case "name":
			cmd.Name, err = checkedString(r, lease.CheckNameOrSlot)
		case "holder":
			cmd.Holder, err = checkedString(r, lease.CheckHolder)
		case "token":
			cmd.Token, err = r.Uint(AnyToken)
		case "ttl_ms":
			cmd.TTL, err = millis(r, ttlBounds)
		case "value":
			var value string
			value, err = checkedString(r, lease.CheckValue)
			cmd.Value = &value
		}
		return err
	})
	return cmd, err
}

// Release reads the body of a release.
func Release(body []byte) (lease.Release, error) {
	var cmd lease.Release
	err := strictjson.ReadObject(body, ReleaseFields, func(r *strictjson.Reader, name string) (err error) {
		switch name {
		case "name":
			cmd.Name, err = checkedString(r, lease.CheckNameOrSlot)
		case "holder":
			cmd.Holder, err = checkedString(r, lease.CheckHolder)
		case "token":
			cmd.Token, err = r.Uint(AnyToken)
		}
		return err
	})
	return cmd, err
}

// Revoke reads the body of a revoke.
func Revoke(body []byte) (lease.Revoke, error) {
	var cmd lease.Revoke
	err := strictjson.ReadObject(body, RevokeFields, func(r *strictjson.Reader, name string) (err error) {
		switch name {
		case "name":
			cmd.Name, err = checkedString(r, lease.CheckNameOrSlot)
		case "token":
			cmd.Token, err = r.Uint(AnyToken)
		case "reason":
			cmd.Reason, err = checkedString(r, lease.CheckReason)
		}
		return err
	})
	return cmd, err
}

// Write reads the body of a write to the named register.
func Write(register string, body []byte) (lease.Write, error) {
	cmd := lease.Write{Register: register}
	err := strictjson.ReadObject(body, WriteFields, func(r *strictjson.Reader, name string) (err error) {
		switch name {
		case "value":
			cmd.Value, err = checkedString(r, lease.CheckValue)
		case "token":
			cmd.Token, err = r.Uint(AnyToken)
		case "lease":
			cmd.Lease, err = checkedString(r, lease.CheckNameOrSlot)
		case "unfenced":
			cmd.Unfenced, err = r.Bool()
		}
		return err
	})
	if err != nil {
		return cmd, err
	}
	return cmd, cmd.Check() // checks that token, lease and unfenced fit together
}

// checkedString reads a string and validates it with check, a function of package lease.
func checkedString(r *strictjson.Reader, check func(string) error) (string, error) {
	text, err := r.String()
	if err != nil {
		return "", err
	}
	if err := check(text); err != nil {
		_, detail := FieldOf(err)
		return "", r.Refuse("%s", detail)
	}
	return text, nil
}

// millis reads a number of milliseconds as a duration.
func millis(r *strictjson.Reader, bounds strictjson.Bounds) (time.Duration, error) {
	n, err := r.Uint(bounds)
	return time.Duration(n) * time.Millisecond, err
}

// FieldOf returns the invalid field of a request and what is wrong with it. Either package
// strictjson could not parse the field, or package lease rejected its value.
func FieldOf(err error) (field, detail string) {
	if e, ok := errors.AsType[*strictjson.FieldError](err); ok {
		return e.Field, e.Detail
	}
	if e, ok := errors.AsType[*lease.FieldError](err); ok {
		return e.Field, e.Detail
	}
	return "request", err.Error()
}
