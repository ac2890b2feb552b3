package cli

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"leasehold/httpapi/wire"
)

// "renew --keep" renews an existing grant until the command is stopped. It does not release the
// grant, because that is up to the script that acquired it. If the grant ends, the command exits.
func TestRenew_Keep(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	startKeeping := func(name string) *process {
		// The grant starts with a long TTL, because a busy machine can take seconds to start the
		// process. The first renewal shortens the TTL.
		g, err := s.api(t).Acquire(t.Context(), wire.AcquireRequest{Name: name, Holder: "script", TTLMillis: 60_000})
		if err != nil {
			t.Fatal(err)
		}
		p := launch(t, s.address, "renew", "--keep", "--ttl", "5s", "--holder", "script", "--token", fmt.Sprint(g.Token), name)
		p.line(t) // the first renewal
		return p
	}
	p := startKeeping("a")
	s.until(t, "the grant is renewed repeatedly", func() bool { return s.lease(t, "a").Renewals > 5 })
	p.signal(t, syscall.SIGTERM)
	if code := p.code(t); code != 128+int(syscall.SIGTERM) || p.stderr.String() != "" {
		t.Errorf("after SIGTERM: got exit code %d and stderr %q, want 143 and no message", code, p.stderr.String())
	}
	if l := s.lease(t, "a"); l.Last != nil && l.Last.How != "expired" {
		t.Errorf("after SIGTERM the lease is %+v, want it still held or expired", l)
	}
	p = startKeeping("b")
	s.until(t, "the grant is kept", func() bool { return s.lease(t, "b").Renewals > 2 })
	s.revoke(t, "b")
	begun := time.Now()
	if code := p.code(t); code != exitLost {
		t.Errorf("revoked: exit code %d, want %d, after %v", code, exitLost, time.Since(begun))
	}
}
