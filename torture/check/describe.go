package check

import (
	"fmt"
	"strings"
	"time"

	"leasehold/lease"
	"leasehold/torture/history"
)

// Describe formats an operation as one line with its client, request, response and times.
func Describe(o history.Operation) string { return describe(o) }

// DescribeEntry formats a log entry as one line.
func DescribeEntry(e history.Entry) string { return describeEntry(e) }

func describe(o history.Operation) string {
	var b strings.Builder
	fmt.Fprintf(&b, "#%d %s %s", o.ID, o.Client, requestText(o))
	fmt.Fprintf(&b, " → %s", answerText(o))
	fmt.Fprintf(&b, "  [%s, %s]", seconds(o.Call), seconds(o.Return))
	return b.String()
}

func requestText(o history.Operation) string {
	about := o.Name
	if o.Register != "" {
		about = o.Register
	}
	s := fmt.Sprintf("%s %s", o.Kind, about)
	if o.Kind == history.Acquire {
		s += fmt.Sprintf(" request %s ttl %v", o.RequestID, o.TTL)
		if o.Slots > 0 {
			s += fmt.Sprintf(" slots %d", o.Slots)
		}
		if o.Wait > 0 {
			s += fmt.Sprintf(" wait %v", o.Wait)
		}
	}
	if o.Token != 0 {
		s += fmt.Sprintf(" token %d", o.Token)
	}
	return s
}

func answerText(o history.Operation) string {
	s := string(o.Outcome)
	if o.Code != "" {
		s += " " + o.Code
	}
	if o.Answer.State != "" {
		s += " " + o.Answer.State
	}
	if o.Answer.State == string(lease.Held) {
		s += " by " + o.Answer.Holder
	}
	if o.Answer.Token != 0 {
		s += fmt.Sprintf(" token %d", o.Answer.Token)
	}
	if o.Answer.Slot != 0 {
		s += fmt.Sprintf(" slot %d generation %d", o.Answer.Slot, o.Answer.Generation)
	}
	if o.Answer.Index != 0 {
		s += fmt.Sprintf(" at index %d", o.Answer.Index)
	}
	if o.Answer.Node != "" {
		s += fmt.Sprintf(" (%s, term %d)", o.Answer.Node, o.Answer.Term)
	}
	return s
}

func describeEntry(e history.Entry) string {
	switch c := e.Command.(type) {
	case nil:
		return fmt.Sprintf("entry %d term %d: %s", e.Index, e.Term, e.Kind)
	case lease.RenewMany:
		return fmt.Sprintf("entry %d term %d: %d renewals of %s", e.Index, e.Term, len(c.Renewals), c.Holder)
	default:
		return fmt.Sprintf("entry %d term %d: %s%+v", e.Index, e.Term, strings.TrimPrefix(fmt.Sprintf("%T", c), "lease."), c)
	}
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.3fs", d.Seconds()) }

// newViolation returns a violation with the operations that prove it. It skips nil operations.
func newViolation(what string, ops ...*history.Operation) Violation {
	v := Violation{What: what}
	for _, o := range ops {
		if o != nil {
			v.Operations = append(v.Operations, *o)
		}
	}
	return v
}

// withEntries adds entries to a violation.
func (v Violation) withEntries(entries ...history.Entry) Violation {
	v.Entries = append(v.Entries, entries...)
	return v
}
