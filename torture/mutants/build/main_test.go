package main

import (
	"encoding/base64"
	"strconv"
	"strings"
	"testing"

	"leasehold/torture/mutants"
)

// An ID selects the mutant with that ID. A number selects a secret mutant, always the same one, and
// every mutant in the list drawn is selected by some number. The solution that answer returns names
// the mutant, but is encoded so that it cannot be read by accident.
func TestChoose_SelectsByIDOrSecretlyByNumber(t *testing.T) {
	all, err := mutants.All()
	if err != nil {
		t.Fatal(err)
	}
	if m, secret, err := choose(all, "M7"); m.ID != "M7" || secret || err != nil {
		t.Errorf("choose(M7) = %s, secret %v, %v; want M7, not secret", m.ID, secret, err)
	}
	seen := make(map[string]bool)
	for n := range 200 {
		m, secret, err := choose(all, strconv.Itoa(n))
		again, _, _ := choose(all, strconv.Itoa(n))
		if !secret || err != nil || again.ID != m.ID {
			t.Fatalf("choose(%d) returned %s and then %s, secret %v, %v; want the same secret mutant", n, m.ID, again.ID, secret, err)
		}
		seen[m.ID] = true
		decoded, err := base64.StdEncoding.DecodeString(strings.TrimSpace(answer(m)))
		if err != nil || !strings.HasPrefix(string(decoded), m.ID+" "+m.Breaks+" ") || strings.Contains(answer(m), m.Name) {
			t.Fatalf("the answer for %s decodes to %q, %v; want it to start with the ID and the violated property", m.ID, decoded, err)
		}
	}
	if len(seen) != len(drawn) {
		t.Errorf("200 numbers selected %d of the %d mutants, want all", len(seen), len(drawn))
	}
	for _, which := range []string{"M99", "m7", "", "-1", "M"} {
		if m, _, err := choose(all, which); err == nil {
			t.Errorf("choose(%q) = %s, want an error", which, m.ID)
		}
	}
}
