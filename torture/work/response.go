package work

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"syscall"

	"leasehold/httpapi/wire"
	"leasehold/lease"
	"leasehold/torture/history"
)

// redirected is the outcome of an exchange whose response is only a redirect. Such an exchange is
// not recorded, but the exchange that follows the redirect is.
const redirected history.Outcome = "redirected"

// conclude fills in the outcome and the response of op, the i-th operation of the exchange. err is
// the error from sending the request or reading the response.
func (x *exchange) conclude(op *history.Operation, i int, err error) {
	if strings.Contains(x.query, "via=") {
		op.Redirects = 1
	}
	if err != nil {
		op.Outcome = history.Unknown
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) {
			op.Code = history.ConnectionEnded
		}
		return
	}
	if x.parts != nil && x.status == http.StatusOK {
		x.concludePart(op, i)
		return
	}
	op.Answer.Node = x.header.Get("X-Leasehold-Node")
	op.Answer.Term = number(x.header.Get("X-Leasehold-Term"))
	op.Answer.Index = number(x.header.Get("X-Leasehold-Index"))
	if x.status != http.StatusOK {
		x.refused(op)
		return
	}
	op.Outcome = history.OK
	headers := *op
	if err := x.answered(op, i); err != nil {
		*op = headers // discard the fields of a partly decoded body
		op.Outcome, op.Code = history.Unknown, "unreadable"
	}
}

func number(header string) uint64 {
	n, _ := strconv.ParseUint(header, 10, 64) // 0 if the header is missing
	return n
}

// decodeResponse decodes the JSON body of the response.
func decodeResponse[T any](x *exchange) (body T, err error) {
	err = json.Unmarshal(x.responseBody, &body)
	return body, err
}

// answered copies the fields of a response with status 200 into op.
func (x *exchange) answered(op *history.Operation, i int) error {
	a := &op.Answer
	switch op.Kind {
	case history.Acquire, history.Renew:
		g, err := decodeResponse[wire.Grant](x)
		a.Term, a.Index, a.Token, a.Holder, a.Replayed = g.Term, g.Index, g.Token, g.Holder, g.Replayed
		a.TTL, a.RemainingMillis, a.Value = millis(g.TTLMillis), &g.RemainingMillis, &g.Value
		a.Slot, a.Generation = g.Slot, g.Generation
		if op.Kind == history.Acquire && op.RequestID == "" {
			op.RequestID = g.RequestID
		}
		return err
	case history.RenewMany:
		return x.renewedMany(op, i)
	case history.Release:
		r, err := decodeResponse[wire.Release](x)
		a.Token, a.Already, a.EndedIndex = r.Token, r.Already, r.Index
		return err
	case history.Revoke:
		r, err := decodeResponse[wire.Revoke](x)
		a.Token, a.Already, a.EndedIndex = r.Token, r.Already, r.Index
		return err
	case history.Get, history.StaleGet:
		return x.read(op)
	case history.Lookup:
		known, err := decodeResponse[[]wire.Request](x)
		for _, one := range known {
			if name, _ := lease.SplitSlot(one.Name); name == op.Name && one.Holder == op.Holder {
				a.State, a.Token, a.Holder, a.How = one.State, one.Token, one.Holder, one.How
			}
		}
		return err
	case history.Write:
		w, err := decodeResponse[wire.Write](x)
		a.Term, a.Index, a.Token, a.HighestToken = w.Term, w.Index, w.Token, w.HighestToken
		return err
	case history.ReadValue:
		r, err := decodeResponse[wire.Register](x)
		a.Value, a.HighestToken = &r.Value, r.HighestToken
		return err
	}
	return nil
}

// renewedMany records the result of the i-th renewal of a batch.
func (x *exchange) renewedMany(op *history.Operation, i int) error {
	many, err := decodeResponse[wire.RenewMany](x)
	if err != nil {
		return err
	}
	a, result := &op.Answer, many.Results[i]
	a.Term, a.Index = many.Term, many.Index
	if !result.Renewed {
		op.Outcome, op.Code, a.How, a.EndedIndex = history.Refused, result.Code, result.How, result.Index
		return nil
	}
	a.Token, a.Holder, a.TTL, a.RemainingMillis = result.Token, op.Holder, millis(result.TTLMillis), &result.RemainingMillis
	return nil
}

// read copies the state of a lease from the response into op.
func (x *exchange) read(op *history.Operation) error {
	l, err := decodeResponse[wire.Lease](x)
	a := &op.Answer
	a.State, a.Holder, a.Token, a.TTL, a.RemainingMillis, a.Value = l.State, l.Holder, l.Token, millis(l.TTLMillis), l.RemainingMillis, &l.Value
	a.Generation, a.SlotsHeld = l.Generation, l.SlotsHeld
	if l.Index != 0 {
		a.Index = l.Index
	}
	if l.StaleRead != nil {
		a.Stale, a.Index = l.Stale, l.AppliedIndex
	}
	return err
}

// refused sets the outcome of op from a response with a status other than 200.
func (x *exchange) refused(op *history.Operation) {
	var p wire.Problem
	_ = json.Unmarshal(x.responseBody, &p) // an invalid body leaves the code empty
	op.Code = p.Code
	if op.Kind == history.Acquire && op.RequestID == "" {
		op.RequestID = p.RequestID
	}
	a := &op.Answer
	a.RetryAfterMillis, a.How, a.EndedIndex, a.HighestToken = p.RetryAfterMillis, p.How, p.Index, p.HighestToken
	if p.Lease != nil {
		a.State, a.Holder, a.Token, a.RemainingMillis = p.Lease.State, p.Lease.Holder, p.Lease.Token, p.Lease.RemainingMillis
	}
	if p.Code == "renewed" || p.Code == "not_upgraded" {
		// The leader refused the request without a log entry: either a read showed that the grant had
		// been renewed in the meantime, or some member may not understand slots.
		op.Outcome = history.Nothing
		return
	}
	switch x.status {
	case http.StatusConflict, http.StatusGone, http.StatusPreconditionFailed:
		op.Outcome = history.Refused
	case http.StatusTemporaryRedirect:
		op.Outcome = redirected
		switch op.Redirects++; {
		case op.Wait > 0 && op.Redirects > 1:
			// The request may have waited at the leader to which it was redirected, until that node
			// lost its leadership. This redirect therefore starts a new count.
			op.Redirects, op.Outcome = 1, history.Unknown
		case op.Wait > 0: // the leader may have changed while the request was queued
			op.Outcome = history.Unknown
		case op.Redirects > 1: // P14 allows only one redirect, so record the second
			op.Outcome = history.Nothing
		}
	case http.StatusServiceUnavailable:
		op.Outcome = history.Nothing
		if op.Wait > 0 && p.RequestID != "" { // the request may still be queued
			op.Outcome = history.Unknown
		}
	case http.StatusInternalServerError, http.StatusGatewayTimeout:
		op.Outcome = history.Unknown
	default:
		op.Outcome = history.Nothing
	}
}
