package httpapi

import (
	"errors"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/httpapi/wire"
)

// A request whose answer is dropped was carried out: the grant is made, stays, and the
// same request id gets it again. A node that only sends the request on drops nothing.
func TestFaults_DropReply(t *testing.T) {
	checkLab(t, func(t *testing.T, x *labNodes) {
		leader, follower := x.Leader().ID(), x.Follower().ID()
		for _, id := range []string{leader, follower} {
			x.must(id, "POST", "/v1/faults", `{"fault":"drop_reply","count":1,"duration_ms":60000}`)
		}
		if status, _, err := x.send(follower, "POST", "/v1/acquire", labAcquire); status != 307 {
			t.Errorf("from the follower: %d, %v", status, err)
		}
		if status, _, err := x.send(leader, "POST", "/v1/acquire", labAcquire); !errors.Is(err, io.EOF) {
			t.Errorf("got %d, %v, want a connection that was closed", status, err)
		}
		if left := x.Lab(follower).List(); len(left) != 1 || left[0].Left() != 1 {
			t.Error("a redirect was dropped")
		}
		if !x.Lab(leader).Empty() {
			t.Error("the fault has done its count and goes on")
		}
		time.Sleep(5 * time.Second) // time to take it back, if the node thought that nobody has it
		synctest.Wait()
		var l wire.Lease
		var g wire.Grant
		unmarshal(t, x.must(leader, "GET", "/v1/leases/jobs/a", ""), &l)
		unmarshal(t, x.must(leader, "POST", "/v1/acquire", labAcquire), &g)
		if l.Holder != "h" || !g.Replayed || g.Token != l.Token {
			t.Errorf("the lease is %+v, the repeated acquire got %+v", l, g)
		}
	})
}

// With a path only answers to requests of that path are dropped, refusals by the log
// too; what was not carried out is answered.
func TestFaults_DropReply_Path(t *testing.T) {
	checkLab(t, func(t *testing.T, x *labNodes) {
		leader := x.Leader().ID()
		x.must(leader, "POST", "/v1/acquire", labAcquire)
		x.must(leader, "POST", "/v1/faults", `{"fault":"drop_reply","count":2,"path":"/v1/acquire","duration_ms":60000}`)
		if status, _, err := x.send(leader, "POST", "/v1/acquire", `{}`); err != nil || status != 400 {
			t.Errorf("a bad request: %d, %v", status, err)
		}
		x.must(leader, "PUT", "/v1/registers/a", `{"value":"v"}`)
		for range 2 {
			if status, _, err := x.send(leader, "POST", "/v1/acquire", `{"name":"jobs/a","holder":"g","ttl_ms":60000}`); !errors.Is(err, io.EOF) {
				t.Errorf("a refusal: %d, %v", status, err)
			}
		}
		if status, _, err := x.send(leader, "POST", "/v1/acquire", `{"name":"jobs/a","holder":"g","ttl_ms":60000}`); status != 409 {
			t.Errorf("after the count: %d, %v", status, err)
		}
	})
}

// A node whose wall clock is wrong says so in the date of its answers.
func TestFaults_WallShift_Date(t *testing.T) {
	s := newServer(t, newFake())
	s.enableLab(lab.New(nil, 1))
	defer s.lab.Close()
	if _, err := s.lab.Begin(faults.Fault{Kind: faults.WallShift, ShiftMillis: 3_600_000, DurationMillis: 60_000}); err != nil {
		t.Fatal(err)
	}
	date, err := http.ParseTime(do(t, s, "GET", "/livez", "").Header().Get("Date"))
	if ahead := time.Until(date); err != nil || ahead < 59*time.Minute || ahead > 61*time.Minute {
		t.Errorf("the date is %v from now, %v", ahead, err)
	}
}
