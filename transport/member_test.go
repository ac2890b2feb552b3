package transport

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

var otherMembers = []Member{{ID: "n3"}, {ID: "n3", Incarnation: "a"}, {ID: "n2", Incarnation: "b"}}

func TestDial_NamedMember_IsRefusedByOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, n1, _ := openPair(t)
		open(t, "n2", m.Host("at:1"), "at:1", func(cfg *Config) {
			cfg.Self = func() Hello { return Hello{ID: "n2", Incarnation: "a"} }
		})
		for _, to := range []Member{{}, {ID: "n2"}, {ID: "n2", Incarnation: "a"}} {
			if _, err := n1.ProbeTarget(soon(t), Target{Member: to, Address: "at:1"}); err != nil {
				t.Errorf("probe of %+v: %v", to, err)
			}
		}
		for _, to := range otherMembers {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			_, probeErr := n1.ProbeTarget(ctx, Target{Member: to, Address: "at:1"})
			_, raftErr := n1.DialRaft(ctx, to, "at:1")
			cancel()
			for _, err := range []error{probeErr, raftErr} {
				if _, refused := errors.AsType[*RefusedError](err); !refused {
					t.Errorf("dial of %+v: got %v, want a refusal", to, err)
				}
			}
		}
	})
}

// The dialer checks who responded, even if that node has accepted a preamble that names another member.
func TestDial_NamedMember_ChecksWhoResponds(t *testing.T) {
	accepted, err := newFrame(kindOK, Hello{ID: "n2", Incarnation: "a"})
	if err != nil {
		t.Fatal(err)
	}
	for _, to := range append([]Member{{ID: "n2", Incarnation: "a"}}, otherMembers...) {
		synctest.Test(t, func(t *testing.T) {
			m, n1, _ := openPair(t)
			respondWith(t, m, "old:1", string(accepted.bytes()))
			_, err := n1.ProbeTarget(soon(t), Target{Member: to, Address: "old:1"})
			if want := (to == Member{ID: "n2", Incarnation: "a"}); (err == nil) != want {
				t.Errorf("probe of %+v: got %v, want success: %v", to, err, want)
			}
		})
	}
}
