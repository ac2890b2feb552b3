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

// A request whose response is dropped is still executed: the grant is made and kept, and a retry
// with the same request ID returns it. A follower does not drop redirects.
func TestFaults_DropReply(t *testing.T) {
	checkLab(t, func(t *testing.T, x *labNodes) {
		leader, follower := x.Leader().ID(), x.Follower().ID()
		for _, id := range []string{leader, follower} {
			x.must(id, "POST", "/v1/faults", `{"fault":"drop_reply","count":1,"duration_ms":60000}`)
		}
		if status, _, err := x.send(follower, "POST", "/v1/acquire", labAcquire); status != 307 {
			t.Errorf("acquire at the follower: got %d, %v, want 307", status, err)
		}
		if status, _, err := x.send(leader, "POST", "/v1/acquire", labAcquire); !errors.Is(err, io.EOF) {
			t.Errorf("acquire at the leader: got %d, %v, want a closed connection", status, err)
		}
		if left := x.Lab(follower).List(); len(left) != 1 || left[0].Left() != 1 {
			t.Error("a redirect was dropped")
		}
		if !x.Lab(leader).Empty() {
			t.Error("the fault is still active after it has dropped its one response")
		}
		time.Sleep(5 * time.Second) // long enough for the node to withdraw the grant, if it wrongly did so
		synctest.Wait()
		var l wire.Lease
		var g wire.Grant
		unmarshal(t, x.must(leader, "GET", "/v1/leases/jobs/a", ""), &l)
		unmarshal(t, x.must(leader, "POST", "/v1/acquire", labAcquire), &g)
		if l.Holder != "h" || !g.Replayed || g.Token != l.Token {
			t.Errorf("the lease is %+v and the retry got %+v, want the same grant to h, replayed", l, g)
		}
	})
}

// A drop_reply fault with a path drops only the responses for that path, including refusals by the
// lease table. A request that was rejected before it reached the log still gets its response.
func TestFaults_DropReply_Path(t *testing.T) {
	checkLab(t, func(t *testing.T, x *labNodes) {
		leader := x.Leader().ID()
		x.must(leader, "POST", "/v1/acquire", labAcquire)
		x.must(leader, "POST", "/v1/faults", `{"fault":"drop_reply","count":2,"path":"/v1/acquire","duration_ms":60000}`)
		if status, _, err := x.send(leader, "POST", "/v1/acquire", `{}`); err != nil || status != 400 {
			t.Errorf("an invalid request: got %d, %v, want 400", status, err)
		}
		x.must(leader, "PUT", "/v1/registers/a", `{"value":"v"}`)
		for range 2 {
			if status, _, err := x.send(leader, "POST", "/v1/acquire", `{"name":"jobs/a","holder":"g","ttl_ms":60000}`); !errors.Is(err, io.EOF) {
				t.Errorf("a refused acquire: got %d, %v, want a closed connection", status, err)
			}
		}
		if status, _, err := x.send(leader, "POST", "/v1/acquire", `{"name":"jobs/a","holder":"g","ttl_ms":60000}`); status != 409 {
			t.Errorf("after two dropped responses: got %d, %v, want 409", status, err)
		}
	})
}

// A wall_shift fault also shifts the Date header of responses.
func TestFaults_WallShift_Date(t *testing.T) {
	s := newServer(t, newFake())
	s.enableLab(lab.New(nil, 1))
	defer s.lab.Close()
	if _, err := s.lab.Begin(faults.Fault{Kind: faults.WallShift, ShiftMillis: 3_600_000, DurationMillis: 60_000}); err != nil {
		t.Fatal(err)
	}
	date, err := http.ParseTime(do(t, s, "GET", "/livez", "").Header().Get("Date"))
	if ahead := time.Until(date); err != nil || ahead < 59*time.Minute || ahead > 61*time.Minute {
		t.Errorf("the Date header is %v from now (error %v), want 1h", ahead, err)
	}
}
