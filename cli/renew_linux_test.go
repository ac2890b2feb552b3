package cli

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"leasehold/httpapi/wire"
)

// With --keep a grant that a script has is renewed until the command is stopped, and is then
// the script's to release. When the grant is over, so is the command.
func TestRenew_Keep(t *testing.T) {
	t.Parallel()
	s := alone(t)
	keeping := func(name string) *process {
		// The TTL is short only once the program runs: on a busy machine its start takes seconds.
		g, err := s.api(t).Acquire(t.Context(), wire.AcquireRequest{Name: name, Holder: "script", TTLMillis: 60_000})
		if err != nil {
			t.Fatal(err)
		}
		p := launch(t, s.address, "renew", "--keep", "--ttl", "5s", "--holder", "script", "--token", fmt.Sprint(g.Token), name)
		p.line(t) // the first renewal
		return p
	}
	p := keeping("a")
	s.until(t, "the grant is renewed again and again", func() bool { return s.lease(t, "a").Renewals > 5 })
	p.signal(t, syscall.SIGTERM)
	if code := p.code(t); code != 128+int(syscall.SIGTERM) || p.stderr.String() != "" {
		t.Errorf("stopped: exit code %d, stderr %q", code, p.stderr.String())
	}
	if l := s.lease(t, "a"); l.Last != nil && l.Last.How != "expired" {
		t.Errorf("then the lease is %+v", l)
	}
	p = keeping("b")
	s.until(t, "the grant is kept", func() bool { return s.lease(t, "b").Renewals > 2 })
	s.revoke(t, "b")
	begun := time.Now()
	if code := p.code(t); code != exitLost {
		t.Errorf("revoked: exit code %d after %v", code, time.Since(begun))
	}
}
