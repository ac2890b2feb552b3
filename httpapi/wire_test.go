package httpapi

import (
	"slices"
	"testing"

	"leasehold/cluster"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// The constants of package wire equal the strings that the server sends.
func TestWire_ConstantsMatchTheServer(t *testing.T) {
	for got, want := range map[string]any{
		wire.KindLeader: lease.KindLeader, wire.KindGranted: lease.KindGranted, wire.KindRenewed: lease.KindRenewed,
		wire.KindReleased: lease.KindReleased, wire.KindExpired: lease.KindExpired, wire.KindReclaimed: lease.KindReclaimed,
		wire.KindRevoked: lease.KindRevoked, wire.KindQueued: lease.KindQueued, wire.KindAbandoned: lease.KindAbandoned,
		wire.KindCooling: lease.KindCooling, wire.KindReopened: lease.KindReopened, wire.KindWritten: lease.KindWritten,
		wire.KindRefused: lease.KindRefused,
	} {
		if lease.Kind(got) != want {
			t.Errorf("kind %q, want %q", got, want)
		}
	}
	for got, want := range map[string]lease.How{
		wire.HowReleased: lease.Released, wire.HowExpired: lease.Expired, wire.HowReclaimed: lease.Reclaimed, wire.HowRevoked: lease.Revoked,
	} {
		if lease.How(got) != want {
			t.Errorf("how %q, want %q", got, want)
		}
	}
	for got, want := range map[string]lease.State{wire.StateHeld: lease.Held, wire.StateCooling: lease.Cooling, wire.StateFree: lease.Free} {
		if lease.State(got) != want {
			t.Errorf("state %q, want %q", got, want)
		}
	}
	for _, code := range []string{wire.CodeForbidden, wire.CodeNotFound, wire.CodeInternal} {
		if !slices.ContainsFunc(problemTable, func(r problemRow) bool { return r.code == code }) {
			t.Errorf("no error has the code %q", code)
		}
	}
	if wire.CodeTooManyRegisters != cluster.TooManyRegisters {
		t.Errorf("code %q, want %q", wire.CodeTooManyRegisters, cluster.TooManyRegisters)
	}
}
