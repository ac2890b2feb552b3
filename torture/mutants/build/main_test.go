package main

import (
	"encoding/base64"
	"strconv"
	"strings"
	"testing"

	"leasehold/torture/mutants"
)

// An ID selects that mutant. A number always selects the same secret mutant, and every mutant in drawn
// has some number. The answer names the mutant, but not in plain text.
func TestChoose(t *testing.T) {
	all, err := mutants.All()
	if err != nil {
		t.Fatal(err)
	}
	if m, secret, err := choose(all, "M7"); m.ID != "M7" || secret || err != nil {
		t.Errorf("M7 gives %s, secret %v, %v", m.ID, secret, err)
	}
	seen := make(map[string]bool)
	for n := range 200 {
		m, secret, err := choose(all, strconv.Itoa(n))
		again, _, _ := choose(all, strconv.Itoa(n))
		if !secret || err != nil || again.ID != m.ID {
			t.Fatalf("%d gives %s and %s, secret %v, %v", n, m.ID, again.ID, secret, err)
		}
		seen[m.ID] = true
		told, err := base64.StdEncoding.DecodeString(strings.TrimSpace(answer(m)))
		if err != nil || !strings.HasPrefix(string(told), m.ID+" "+m.Breaks+" ") || strings.Contains(answer(m), m.Name) {
			t.Fatalf("the answer for %s is %q, %v", m.ID, told, err)
		}
	}
	if len(seen) != len(drawn) {
		t.Errorf("%d of %d mutants are drawn", len(seen), len(drawn))
	}
	for _, which := range []string{"M99", "m7", "", "-1", "M"} {
		if m, _, err := choose(all, which); err == nil {
			t.Errorf("%q gives %s", which, m.ID)
		}
	}
}
