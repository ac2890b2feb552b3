package check_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"leasehold/torture/check"
	"leasehold/torture/history"
)

// withNodes has three nodes, and a client that writes every 100 ms but in one time.
func withNodes(from, to time.Duration) *history.History {
	h := new(history.History)
	for _, id := range []string{"n1", "n2", "n3"} {
		h.Samples = append(h.Samples, history.Sample{Node: id})
	}
	for at := time.Duration(0); at < time.Minute; at += 100 * time.Millisecond {
		o := history.Operation{Client: "c", Kind: history.Write, Register: "r", Outcome: history.OK, Call: at, Return: at + time.Millisecond}
		if at >= from && at < to {
			o.Outcome = history.Unknown
		}
		h.Operations = append(h.Operations, o)
	}
	return h
}

func fault(kind string, from, to time.Duration, nodes ...string) history.Fault {
	return history.Fault{Kind: kind, From: from, To: to, Nodes: nodes}
}

// A node may stop, or not start, only for its disk, and never in silence.
func TestCheck_RunsWhileItCan(t *testing.T) {
	const s = time.Second
	for _, test := range []struct {
		what   string
		faults []history.Fault
		says   string // empty: no violation
	}{
		{"nothing", nil, ""},
		{"it stops", []history.Fault{fault("failed", 5*s, 6*s, "n2")}, "n2 stopped although its disk was healthy"},
		{"it does not start", []history.Fault{fault("no start", 5*s, 6*s, "n2")}, "n2 did not start although its disk was healthy"},
		{"its disk is full", []history.Fault{fault("disk_full", 2*s, 5*s, "n2"), fault("failed", 3*s, 4*s, "n2"), fault("no start", 4*s, 5*s, "n2")}, ""},
		{"a write has failed", []history.Fault{fault("bad write", 5*s, 5*s, "n2"), fault("failed", 5*s, 6*s, "n2")}, ""},
		{"another's disk is full", []history.Fault{fault("disk_full", 2*s, 5*s, "n1"), fault("failed", 3*s, 4*s, "n2")}, "n2 stopped"},
		{"its disk was full long before", []history.Fault{fault("disk_full", 1*s, 2*s, "n2"), fault("failed", 6*s, 7*s, "n2")}, "n2 stopped"},
		{"its disk is slow", []history.Fault{fault("slow_fsync", 2*s, 5*s, "n2"), fault("failed", 3*s, 4*s, "n2")}, "n2 stopped"},
		{"silence, on a full disk", []history.Fault{fault("disk_full", 2*s, 5*s, "n2"), fault("silent start", 3*s, 4*s, "n2")}, "n2 neither started nor reported an error"},
	} {
		t.Run(test.what, func(t *testing.T) {
			h := withNodes(0, 0)
			h.Faults = test.faults
			wants(t, check.Check(h, check.DefaultParams()), "P19", test.says)
		})
	}
}

// A majority that is well serves before long, also with slow disks, and beside one that
// hangs. Of other times nothing is said.
func TestCheck_BadDisksHoldUpLittle(t *testing.T) {
	const s = time.Second
	const long = "but none of the"
	for _, test := range []struct {
		what     string
		from, to time.Duration // nothing is written
		faults   []history.Fault
		says     string // empty: no violation
	}{
		{"all is well", 0, 0, nil, ""},
		{"one hangs, for as long as is promised", 10 * s, 23 * s, []history.Fault{fault("hung disk", 10*s, 40*s, "n1")}, ""},
		{"one hangs, and all do", 10 * s, 30 * s, []history.Fault{fault("hung disk", 10*s, 40*s, "n1")}, long},
		{"two hang", 10 * s, 30 * s, []history.Fault{fault("hung disk", 10*s, 40*s, "n1", "n2")}, ""},
		{"all are slow, and one is down", 10 * s, 30 * s, []history.Fault{fault("slow_fsync", 5*s, 40*s, "n1", "n2", "n3"), fault("kill", 10*s, 40*s, "n1")}, long},
		{"a link is cut", 10 * s, 30 * s, []history.Fault{fault("hung disk", 10*s, 40*s, "n1"), fault("cut", 9*s, 41*s, "n2")}, ""},
	} {
		t.Run(test.what, func(t *testing.T) {
			h := withNodes(test.from, test.to)
			h.Faults = test.faults
			wants(t, check.Check(h, check.DefaultParams()), "P20", test.says)
		})
	}
}

func wants(t *testing.T, r check.Report, id, says string) {
	t.Helper()
	res := r.Of(id)
	if says == "" && res.Status != check.OK || says != "" && (res.Status != check.Violated || !strings.Contains(fmt.Sprint(res.Violations), says)) {
		t.Errorf("%s is %s, want it to say %q: %v", id, res.Status, says, res.Violations)
	}
}
