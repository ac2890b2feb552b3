package raftfix

import (
	"reflect"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
)

// Manual mode writes this private field through an unsafe pointer. If an upgrade of the library fails
// this test, adapt transferFlag.
func TestManual_TheLibraryKeepsItsTransferFlag(t *testing.T) {
	field, ok := reflect.TypeFor[raft.Raft]().FieldByName("candidateFromLeadershipTransfer")
	if !ok || field.Type != reflect.TypeFor[atomic.Bool]() {
		t.Fatalf("the field candidateFromLeadershipTransfer of raft.Raft is %+v, want a field of type atomic.Bool", field)
	}
	run(t, func(t *testing.T, f *fixture) {
		flag := transferFlag(f.raft)
		if flag.Load() {
			t.Fatal("the flag of a follower is set")
		}
		f.until("n1 campaigns", func() bool { return f.shim.Campaign(1) })
		f.until("TimeoutNow has set the flag", flag.Load)
	})
}
