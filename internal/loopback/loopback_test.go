package loopback

import (
	"errors"
	"slices"
	"testing"
)

func TestRestrict_LetsLocalhostLeadOnlyToLoopback(t *testing.T) {
	mixed := []string{"192.0.2.1", "::1", "127.0.1.1"}
	if got, err := Restrict("LocalHost", mixed); err != nil || !slices.Equal(got, mixed[1:]) {
		t.Errorf("localhost leads to %q, %v; want %q", got, err, mixed[1:])
	}
	if got, err := Restrict("localhost", mixed[:1]); !errors.Is(err, errElsewhere) {
		t.Errorf("localhost leads to %q, %v; want an error", got, err)
	}
	if got, err := Restrict("n1.example", mixed); err != nil || !slices.Equal(got, mixed) {
		t.Errorf("another name leads to %q, %v; want %q", got, err, mixed)
	}
}

func TestDialer_ConnectsLocalhostOnlyToLoopback(t *testing.T) {
	for _, c := range []struct {
		address, resolved string
		want              error
	}{
		{"localhost:1", "192.0.2.1:1", errElsewhere},
		{"localhost:1", "[::1]:1", nil},
		{"n1.example:1", "192.0.2.1:1", nil},
	} {
		if err := checkResolved(c.address, c.resolved); !errors.Is(err, c.want) {
			t.Errorf("%s at %s gives %v, want %v", c.address, c.resolved, err, c.want)
		}
	}
}
