package decode

import (
	"crypto/rand"

	"leasehold/httpapi/wire"
	"leasehold/internal/strictjson"
	"leasehold/lease"
)

// These are the fields of the bodies that contain a list, and of the elements of those lists.
var (
	RenewManyFields = strictjson.Fields{Names: []string{"holder", "renewals"}, Required: 2}
	RenewalFields   = strictjson.Fields{Names: []string{"name", "token"}, Required: 2}
	BatchFields     = strictjson.Fields{Names: []string{"calls"}, Required: 1}
	CallFields      = strictjson.Fields{Names: []string{"acquire", "renew", "release"}}
)

// RenewMany reads the body of POST /v1/renew-many.
func RenewMany(body []byte) (lease.RenewMany, error) {
	var cmd lease.RenewMany
	names := make(map[string]bool)
	err := strictjson.ReadObject(body, RenewManyFields, func(r *strictjson.Reader, field string) (err error) {
		if field == "holder" {
			cmd.Holder, err = checkedString(r, lease.CheckHolder)
			return err
		}
		return r.Objects(lease.MaxRenewals, RenewalFields, func() func(string) error {
			cmd.Renewals = append(cmd.Renewals, lease.Renewal{})
			renewal := &cmd.Renewals[len(cmd.Renewals)-1]
			return func(field string) (err error) {
				if field == "token" {
					renewal.Token, err = r.Uint(AnyToken)
					return err
				}
				if renewal.Name, err = checkedString(r, lease.CheckNameOrSlot); err != nil {
					return err
				}
				if names[renewal.Name] {
					return r.Refuse("%s is given twice", renewal.Name)
				}
				names[renewal.Name] = true
				return nil
			}
		})
	})
	return cmd, err
}

// Call is one element of the "calls" array of a batch. If Err is nil, Command is ready to be
// proposed.
type Call struct {
	Kind    string // "acquire", "renew" or "release"; empty if the element names no call
	Name    string // name of the lease
	Command lease.Command
	Err     error
}

// Batch reads the body of a batch. It returns an error only if the list itself is invalid. An
// invalid call sets the Err field of its item.
func Batch(body []byte, ttlBounds strictjson.Bounds) (items []Call, err error) {
	err = strictjson.ReadObject(body, BatchFields, func(r *strictjson.Reader, _ string) error {
		return r.Texts(wire.MaxCalls, func(text []byte) { items = append(items, batchCall(text, ttlBounds)) })
	})
	return items, err
}

func batchCall(text []byte, ttlBounds strictjson.Bounds) (item Call) {
	item.Err = strictjson.ReadObject(text, CallFields, func(r *strictjson.Reader, call string) error {
		if item.Kind != "" {
			return r.Refuse("is a second call in the same object; put each call in its own object")
		}
		item.Kind = call
		body, err := r.Text()
		if err != nil {
			return err
		}
		switch call {
		case "acquire":
			var cmd lease.Acquire
			cmd, err = Acquire(body, ttlBounds)
			if cmd.RequestID == "" {
				cmd.RequestID = "r-" + rand.Text()
			}
			if err == nil && cmd.Wait > 0 {
				err = &lease.FieldError{Field: "wait_ms", Detail: "must be 0 in a batch; send a waiting acquire as a separate request"}
			}
			item.Name, item.Command = cmd.Name, cmd
		case "renew":
			var cmd lease.Renew
			cmd, err = Renew(body, ttlBounds)
			item.Name, item.Command = cmd.Name, cmd
		case "release":
			var cmd lease.Release
			cmd, err = Release(body)
			item.Name, item.Command = cmd.Name, cmd
		}
		return err
	})
	if item.Err == nil && item.Kind == "" {
		item.Err = &lease.FieldError{Field: "body", Detail: "has no call; it must contain one of " + CallFields.String()}
	}
	return item
}
