package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
)

// membersLedBy returns the voters n1, n2 and so on, which have the addresses h1:1, h2:1 and so on.
func membersLedBy(leader string, voters int) cluster.Members {
	m := cluster.Members{ClusterID: "c1", Leader: cluster.Peer{ID: leader}, Voters: voters, Majority: voters/2 + 1}
	add := func(id, address, suffrage string) {
		member := cluster.Member{ID: id, Address: address, Suffrage: suffrage}
		m.Members = append(m.Members, cluster.MemberStatus{Member: member})
	}
	for i := 1; i <= voters; i++ {
		add(fmt.Sprint("n", i), fmt.Sprintf("h%d:1", i), "voter")
	}
	add("new", "new:1", "nonvoter")
	return m
}

func TestServersHeader_LeaderConfirmsOnlyAListThatItsMajorityDecides(t *testing.T) {
	for _, tc := range []struct {
		name, leader string
		voters       int
		list         string
		status       int
		listed       string
	}{
		{"all three", "n1", 3, "h1:1,h2:1, h3:1", 200, "true"},
		{"all five", "n1", 5, "h5:1,h4:1,h3:1,h2:1,h1:1", 200, "true"},
		{"a node that was reinstalled", "n1", 1, "h1:1,h2:1,h3:1", 421, ""},
		{"three of five, of which two may have left", "n1", 5, "h1:1,h2:1,h3:1", 421, ""},
		{"a tie", "n1", 3, "h1:1,h2:1,h3:1,other:1", 421, ""},
		{"a repeated address", "n1", 1, "h1:1,h1:1,other:1", 421, ""},
		{"a non-voter", "n1", 3, "h1:1,h2:1,new:1", 421, ""},
		{"a follower", "n2", 3, "h1:1,h2:1,h3:1", 200, ""},
		{"no list", "n1", 3, "", 200, ""},
	} {
		b := newFake()
		b.members = membersLedBy(tc.leader, tc.voters)
		w := doUnchecked(newServer(t, b), http.MethodGet, "/livez", "", serversHeader, tc.list)
		if listed := w.Header().Get(listedHeader); w.Code != tc.status || listed != tc.listed {
			t.Errorf("%s: got status %d and confirmation %q, want %d and %q", tc.name, w.Code, listed, tc.status, tc.listed)
		}
	}
}

func TestProblem_ClosesTheConnectionOnlyBehindALoadBalancer(t *testing.T) {
	redirect := &cluster.NotLeader{Leader: cluster.Peer{ID: "n2", Address: "h2:1"}}
	election := &cluster.Unavailable{Reason: cluster.NoLeader}
	overloaded := &cluster.Unavailable{Reason: "overloaded"}
	own := newFake().Status().Address
	for _, tc := range []struct {
		host string
		err  error
		want string
	}{
		{"balancer:80", redirect, "close"},
		{"balancer:80", election, "close"},
		{"balancer:80", overloaded, ""},
		{own, redirect, ""},
		{own, election, ""},
	} {
		b := newFake()
		b.err = tc.err
		r := httptest.NewRequest(http.MethodGet, "/v1/leases/a", nil)
		r.Host = tc.host
		if got := recorded(newServer(t, b), r).Header().Get("Connection"); got != tc.want {
			t.Errorf("%#v at %s: the Connection header is %q, want %q", tc.err, tc.host, got, tc.want)
		}
	}
}

func TestMembersHeader_NeedsAKeyAndACurrentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := &fakeBackend{}
		s := newServer(t, backend)
		key := requireKeys(t, s).secrets["reader"]
		check := func(path, key, want string) {
			t.Helper()
			time.Sleep(time.Second)
			if got := doWithHeaders(s, "GET", "http://h1:1"+path, "", "X-Leasehold-Key", key).Header().Get(membersHeader); got != want {
				t.Errorf("GET %s announces the members %q, want %q", path, got, want)
			}
		}
		join := func(address string) {
			member := cluster.Member{Address: address}
			backend.members.Members = append(backend.members.Members, cluster.MemberStatus{Member: member})
		}
		backend.members.Leader.ID = "n2"
		join("a:1")
		check("/v1/leases", key, "") // the node has not yet received the entry that adds it
		join(backend.Status().Address)
		check("/v1/leases", key, "a:1,h1:1")
		check("/v1/leases", "wrong", "")
		check("/livez", "", "")
		backend.members.Leader.ID = ""
		check("/v1/leases", key, "")
	})
}

func TestMembersHeader_ReturnsAsSoonAsThereIsALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // No time passes, so the cached members do not expire.
		backend := newFake()
		s := newServer(t, backend)
		for _, leader := range []string{"", "n1"} {
			backend.members = membersLedBy(leader, 3)
			got := doWithHeaders(s, "GET", "http://h1:1/v1/leases", "").Header().Get(membersHeader)
			if want := leader != ""; (got != "") != want {
				t.Errorf("with the leader %q, the node announces the members %q, want a list: %v", leader, got, want)
			}
		}
	})
}

// A client replaces its own list with the list of each response, so a list from before a wait would
// make it forget the nodes that have moved since.
func TestMembersHeader_IsCurrentAfterAWait(t *testing.T) {
	const before, after = "h1:1,h2:1,h3:1,new:1", "h1:1,moved:1,h3:1,new:1"
	redirect := &cluster.NotLeader{Leader: cluster.Peer{ID: "n2", Address: "moved:1"}}
	noLeader := &cluster.Unavailable{Reason: cluster.NoLeader}
	for name, tc := range map[string]struct {
		wait               time.Duration
		moves, withdrawKey bool   // during the wait
		leader             string // after the wait
		err                error
		status             int
		want               string
	}{
		"granted":                 {wait: time.Minute, moves: true, leader: "n1", status: 200, want: after},
		"granted soon":            {wait: time.Second, moves: true, leader: "n1", status: 200, want: after},
		"redirected":              {wait: time.Minute, moves: true, leader: "n2", err: redirect, status: 307, want: after},
		"no leader":               {wait: time.Minute, err: noLeader, status: 503},
		"no leader soon":          {wait: time.Second, err: noLeader, status: 503, want: before},
		"no leader soon, changed": {wait: time.Second, moves: true, err: noLeader, status: 503},
		"key withdrawn":           {wait: time.Minute, withdrawKey: true, leader: "n1", err: context.Canceled, status: 401},
	} {
		synctest.Test(t, func(t *testing.T) {
			backend := newFake()
			backend.members, backend.err = membersLedBy("n1", 3), tc.err
			s := newServer(t, backend)
			ring := requireKeys(t, s)
			backend.before = func(context.Context) {
				if tc.withdrawKey {
					ring.removeKey(t, "writer")
				}
				time.Sleep(tc.wait)
				backend.members = membersLedBy(tc.leader, 3)
				if tc.moves {
					backend.members.Members[1].Address = "moved:1"
				}
			}
			const body = `{"name":"jobs/a","holder":"h","ttl_ms":10000,"wait_ms":600000}`
			w := doWithHeaders(s, "POST", "http://h1:1/v1/acquire", body, "X-Leasehold-Key", ring.secrets["writer"])
			if got := w.Header().Get(membersHeader); w.Code != tc.status || got != tc.want {
				t.Errorf("%s: the response has status %d and the members %q, want %d and %q", name, w.Code, got, tc.status, tc.want)
			}
		})
	}
}

func TestMembersHeader_NeedsTheNodesOwnPort(t *testing.T) {
	for _, tc := range []struct {
		scheme, address, host string
		want                  bool
	}{
		{"http", "n1:8001", "n1:8001", true},
		{"http", "127.0.0.1:8001", "localhost:8001", true},
		{"http", "n1:8001", "[::1]:8001", true},
		{"http", "n1:80", "n1", true},
		{"https", "n1:443", "[::1]", true},
		{"http", "n1:8001", "n1:18001", false},
		{"http", "n1:8001", "proxy", false},
		{"https", "n1:80", "proxy", false},
	} {
		backend := &fakeBackend{}
		backend.members.Leader.ID = "n1"
		backend.members.Members = []cluster.MemberStatus{{Address: tc.address}}
		s := newServer(t, backend)
		s.scheme, s.address = tc.scheme, func() string { return tc.address }
		header := make(http.Header)
		s.announceMembers(header, &http.Request{Host: tc.host})
		if got := header.Get(membersHeader) != ""; got != tc.want {
			t.Errorf("the node %s://%s announces the members to Host %s: %v, want %v", tc.scheme, tc.address, tc.host, got, tc.want)
		}
	}
}
