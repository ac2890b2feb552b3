package check_test

import (
	"testing"

	"leasehold/lease"
	"leasehold/torture/check"
	"leasehold/torture/history"
)

// A server that violates P3 (unique tokens) may use one token for two leases. The expiry of one of
// these leases must not be reported as a violation of P21 for the holder of the other.
func TestCheck_Belief_IgnoresExpiryOfAnotherLeaseWithSameToken(t *testing.T) {
	var s story
	o, token := s.logAcquire("a", "x", 0)
	s.op(0, 10*ms, o)
	end := s.entry(lease.Expire{Name: "a", Token: token, Renewal: token, Term: 1})
	s.op(1040*ms, 1050*ms, read("a", "free", "", 0, end))
	s.h.Beliefs = []history.Belief{{Client: "y", Name: "b", Token: token, From: 10 * ms, To: 1200 * ms, Said: true}}
	if report := check.Check(&s.h, check.DefaultParams()); report.Of("P21").Status != check.OK {
		t.Errorf("want P21 to be checked and to hold:\n%s", text(report))
	}
}
