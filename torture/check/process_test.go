package check_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"leasehold/torture/check"
	"leasehold/torture/history"
)

// withNodes returns a history of three nodes and a client that writes every 100 ms for a minute. The
// writes between from and to have an unknown outcome, and all others succeed.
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

// P19: a node may stop or fail to start only because of a disk fault, and it must report the error.
func TestCheck_NodeMayStopOnlyAfterADiskFault(t *testing.T) {
	const s = time.Second
	for _, test := range []struct {
		what   string
		faults []history.Fault
		says   string // part of the expected violation, or empty if there must be none
	}{
		{"no fault", nil, ""},
		{"a healthy node stops", []history.Fault{fault("failed", 5*s, 6*s, "n2")}, "n2 stopped although its disk was healthy"},
		{"a healthy node does not start", []history.Fault{fault("no start", 5*s, 6*s, "n2")}, "n2 did not start although its disk was healthy"},
		{"its disk is full", []history.Fault{fault("disk_full", 2*s, 5*s, "n2"), fault("failed", 3*s, 4*s, "n2"), fault("no start", 4*s, 5*s, "n2")}, ""},
		{"a write has failed", []history.Fault{fault("bad write", 5*s, 5*s, "n2"), fault("failed", 5*s, 6*s, "n2")}, ""},
		{"another node's disk is full", []history.Fault{fault("disk_full", 2*s, 5*s, "n1"), fault("failed", 3*s, 4*s, "n2")}, "n2 stopped"},
		{"its disk was full long before", []history.Fault{fault("disk_full", 1*s, 2*s, "n2"), fault("failed", 6*s, 7*s, "n2")}, "n2 stopped"},
		{"its disk is slow", []history.Fault{fault("slow_fsync", 2*s, 5*s, "n2"), fault("failed", 3*s, 4*s, "n2")}, "n2 stopped"},
		{"it reports no error, with a full disk", []history.Fault{fault("disk_full", 2*s, 5*s, "n2"), fault("silent start", 3*s, 4*s, "n2")}, "n2 neither started nor reported an error"},
	} {
		t.Run(test.what, func(t *testing.T) {
			h := withNodes(0, 0)
			h.Faults = test.faults
			wantProperty(t, check.Check(h, check.DefaultParams()), "P19", test.says)
		})
	}
}

// P20: a healthy majority must resume service within a time limit, even if its disks are slow or
// another node's disk hangs. Without a healthy majority, the property requires nothing.
func TestCheck_DiskFaultsMayInterruptServiceOnlyBriefly(t *testing.T) {
	const s = time.Second
	const outageTooLong = "but none of the"
	for _, test := range []struct {
		what     string
		from, to time.Duration // the period in which no write succeeds
		faults   []history.Fault
		says     string // part of the expected violation, or empty if there must be none
	}{
		{"no fault", 0, 0, nil, ""},
		{"one disk hangs, outage within the limit", 10 * s, 23 * s, []history.Fault{fault("hung disk", 10*s, 40*s, "n1")}, ""},
		{"one disk hangs, outage beyond the limit", 10 * s, 30 * s, []history.Fault{fault("hung disk", 10*s, 40*s, "n1")}, outageTooLong},
		{"two disks hang", 10 * s, 30 * s, []history.Fault{fault("hung disk", 10*s, 40*s, "n1", "n2")}, ""},
		{"all disks are slow, and one node is down", 10 * s, 30 * s, []history.Fault{fault("slow_fsync", 5*s, 40*s, "n1", "n2", "n3"), fault("kill", 10*s, 40*s, "n1")}, outageTooLong},
		{"a link is cut", 10 * s, 30 * s, []history.Fault{fault("hung disk", 10*s, 40*s, "n1"), fault("cut", 9*s, 41*s, "n2")}, ""},
	} {
		t.Run(test.what, func(t *testing.T) {
			h := withNodes(test.from, test.to)
			h.Faults = test.faults
			wantProperty(t, check.Check(h, check.DefaultParams()), "P20", test.says)
		})
	}
}

func wantProperty(t *testing.T, r check.Report, id, says string) {
	t.Helper()
	res := r.Of(id)
	if says == "" && res.Status != check.OK || says != "" && (res.Status != check.Violated || !strings.Contains(fmt.Sprint(res.Violations), says)) {
		t.Errorf("%s is %s with the violations %v, want a violation containing %q (none if empty)", id, res.Status, res.Violations, says)
	}
}
