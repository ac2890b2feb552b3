package httpapi

import (
	"math"
	"time"

	"leasehold/lease"
	"leasehold/strictjson"
)

var (
	anyIndex = strictjson.Bounds{What: "a whole number", Min: 0, Max: math.MaxUint64}
	anyToken = strictjson.Bounds{What: "a whole number", Min: 1, Max: math.MaxUint64} // a token is a log index, and the log starts at 1
)

// millisBounds returns the bounds of a field that holds milliseconds. The field is checked before
// it is converted to a time.Duration, because the conversion could overflow.
func millisBounds(shortest, longest time.Duration) strictjson.Bounds {
	return strictjson.Bounds{What: "a whole number of milliseconds", Min: uint64(ceilMillis(shortest)), Max: uint64(longest.Milliseconds())}
}

var (
	waitBounds      = millisBounds(0, lease.MaxWait)
	slotsBounds     = strictjson.Bounds{What: "a whole number", Min: 1, Max: lease.MaxSlots}
	lockDelayBounds = millisBounds(0, lease.MaxLockDelay)
)

var (
	acquireFields = strictjson.Fields{Names: []string{"name", "holder", "ttl_ms", "wait_ms", "request_id", "value", "lock_delay_ms", "reclaim", "reclaim_token", "slots"}, Required: 3}
	renewFields   = strictjson.Fields{Names: []string{"name", "holder", "token", "ttl_ms", "value"}, Required: 3}
	releaseFields = strictjson.Fields{Names: []string{"name", "holder", "token"}, Required: 3}
)

// decodeAcquire reads the body of an acquire. RequestID is empty if the body has no request_id.
func decodeAcquire(body []byte, ttl strictjson.Bounds) (lease.Acquire, error) {
	var a lease.Acquire
	err := strictjson.ReadObject(body, acquireFields, func(r *strictjson.Reader, name string) (err error) {
		switch name {
		case "name":
			a.Name, err = checkedString(r, lease.CheckName)
		case "holder":
			a.Holder, err = checkedString(r, lease.CheckHolder)
		case "ttl_ms":
			a.TTL, err = millis(r, ttl)
		case "wait_ms":
			a.Wait, err = millis(r, waitBounds)
		case "lock_delay_ms":
			a.LockDelay, err = millis(r, lockDelayBounds)
		case "request_id":
			a.RequestID, err = checkedString(r, lease.CheckRequestID)
		case "value":
			a.Value, err = checkedString(r, lease.CheckValue)
		case "reclaim":
			a.Reclaim, err = r.Bool()
		case "reclaim_token":
			a.ReclaimToken, err = r.Uint(anyToken)
		case "slots":
			var slots uint64
			slots, err = r.Uint(slotsBounds)
			a.Slots = int(slots)
		}
		return err
	})
	return a, err
}

// decodeRenew reads the body of a renewal. TTL is 0 if the body has no ttl_ms (an explicit 0 is out
// of bounds), and Value is nil if the body has no value.
func decodeRenew(body []byte, ttl strictjson.Bounds) (lease.Renew, error) {
	var cmd lease.Renew
	err := strictjson.ReadObject(body, renewFields, func(r *strictjson.Reader, name string) (err error) {
		switch name {
		case "name":
			cmd.Name, err = checkedString(r, lease.CheckNameOrSlot)
		case "holder":
			cmd.Holder, err = checkedString(r, lease.CheckHolder)
		case "token":
			cmd.Token, err = r.Uint(anyToken)
		case "ttl_ms":
			cmd.TTL, err = millis(r, ttl)
		case "value":
			var value string
			value, err = checkedString(r, lease.CheckValue)
			cmd.Value = &value
		}
		return err
	})
	return cmd, err
}

// decodeRelease reads the body of a release.
func decodeRelease(body []byte) (lease.Release, error) {
	var cmd lease.Release
	err := strictjson.ReadObject(body, releaseFields, func(r *strictjson.Reader, name string) (err error) {
		switch name {
		case "name":
			cmd.Name, err = checkedString(r, lease.CheckNameOrSlot)
		case "holder":
			cmd.Holder, err = checkedString(r, lease.CheckHolder)
		case "token":
			cmd.Token, err = r.Uint(anyToken)
		}
		return err
	})
	return cmd, err
}

// checkedString reads a string and validates it with check, a function of package lease.
func checkedString(r *strictjson.Reader, check func(string) error) (string, error) {
	text, err := r.String()
	if err != nil {
		return "", err
	}
	if err := check(text); err != nil {
		_, detail := fieldOf(err)
		return "", r.Refuse("%s", detail)
	}
	return text, nil
}

// millis reads a number of milliseconds as a duration.
func millis(r *strictjson.Reader, bounds strictjson.Bounds) (time.Duration, error) {
	n, err := r.Uint(bounds)
	return time.Duration(n) * time.Millisecond, err
}
