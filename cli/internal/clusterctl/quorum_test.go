package clusterctl

import (
	"encoding/json"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"leasehold/client"
	"leasehold/faults"
	"leasehold/httpapi/wire"
	"leasehold/internal/process"
)

func TestNoLeaderAdvice_NamesWhatDecides(t *testing.T) {
	cut := func(d faults.Direction, peers ...string) wire.Status {
		return wire.Status{Faults: []wire.Fault{{Kind: faults.Cut, Direction: d, Peers: peers}}}
	}
	type statuses = map[string]wire.Status
	for name, test := range map[string]struct {
		running, paused string
		statuses        statuses
		lastTerms       map[string]uint64
		unknownVoters   bool
		unmanaged       nodeList
		want            string // C stands for the command
	}{
		"a majority runs":      {running: "n2 n3", want: "start an election, for example with: C timeout n2"},
		"a log is longer":      {running: "n2 n3", statuses: statuses{"n3": {LastIndex: 4, CommitIndex: 4}}, want: "start an election, for example with: C timeout n3"},
		"a voter is isolated":  {running: "n1 n2 n3", statuses: statuses{"n1": cut(faults.Both)}, want: "start an election, for example with: C timeout n2"},
		"one link is cut":      {running: "n1 n2 n3", statuses: statuses{"n1": cut(faults.In, "n2")}, want: "start an election, for example with: C timeout n1"},
		"unknown voters":       {running: "n3", unknownVoters: true, want: "check the nodes with: C status"},
		"a majority is dead":   {running: "n3", want: "there is no quorum: the active nodes include 1 of 3 voters, and a majority is 2; start voters with: C start n1 n2"},
		"a majority is paused": {running: "n3", paused: "n1 n2", want: "there is no quorum: the active nodes include 1 of 3 voters, and a majority is 2; resume voters with: C resume n1 n2"},
		"a shorter log has a later term": {
			running: "n2 n3", statuses: statuses{"n2": {LastIndex: 5}, "n3": {LastIndex: 4}}, lastTerms: map[string]uint64{"n2": 2, "n3": 3},
			want: "start an election, for example with: C timeout n3",
		},
		"a snapshot hides the term of a shorter log": {
			running: "n1 n3", statuses: statuses{"n1": {LastIndex: 9}, "n3": {LastIndex: 5, CommitIndex: 5, SnapshotIndex: 5}}, lastTerms: map[string]uint64{"n1": 2},
			want: "start an election with: C timeout NODE",
		},
		"a log could not be read": {
			running: "n1 n3", statuses: statuses{"n1": {LastIndex: 9}, "n3": {LastIndex: 5}}, lastTerms: map[string]uint64{"n3": 3},
			want: "start an election with: C timeout NODE",
		},
		"the majority depends on unmanaged voters": {
			running: "n2", unmanaged: nodeList{"x4", "x5"},
			want: "the active nodes include 1 of 5 voters, and a majority is 3 (the state of x4 x5 is unknown)",
		},
		"the logs of unmanaged voters are unknown": {
			running: "n1 n2 n3", unmanaged: nodeList{"x4", "x5"},
			want: "start an election with: C timeout NODE",
		},
		"a nonvoter runs": {
			running: "n3 n4",
			want:    "there is no quorum: the active nodes include 1 of 3 voters, and a majority is 2 (n4 is not a voter); start voters with: C start n1 n2",
		},
		"the only link is cut in one direction": {
			running: "n2 n3", statuses: statuses{"n3": cut(faults.Out, "n2")},
			want: "there is no quorum: links are cut, so no voter reaches 2 of the 3 voters; end the cuts with: C heal",
		},
	} {
		c := cluster{dir: t.TempDir(), nodes: firstNodes(4)}
		if err := c.write(manual.file(), ""); err != nil {
			t.Fatal(err)
		}
		s := survey{procs: processSet{}, statuses: test.statuses, lastTerms: test.lastTerms}
		if !test.unknownVoters {
			s.voters, s.unmanaged = append(firstNodes(3), test.unmanaged...), test.unmanaged
		}
		for node := range strings.FieldsSeq(test.running + " " + test.paused) {
			s.procs[node] = nodeProcess{Paused: strings.Contains(test.paused, node)}
		}
		if got, want := c.noLeaderAdvice(s), strings.ReplaceAll(test.want, "C ", c.command("")); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestSurvey_FindsTheNodesThatReachEveryPossibleLeader(t *testing.T) {
	type cuts = map[string]nodeList
	for name, test := range map[string]struct {
		cuts cuts
		want string
	}{
		"no link is cut":          {nil, "n1 n2 n3 n4"},
		"a voter is isolated":     {cuts{"n1": {"n2", "n3", "n4"}}, "n2 n3 n4"},
		"the nonvoter is cut off": {cuts{"n3": {"n1", "n2"}, "n4": {"n1", "n2"}}, "n1 n2"},
		"one link is cut":         {cuts{"n1": {"n3"}}, "n2 n4"},
		"no voter has a majority": {cuts{"n1": {"n2", "n3"}, "n2": {"n3"}}, ""},
	} {
		s := survey{procs: processSet{"n1": {}, "n2": {}, "n3": {}, "n4": {}}, statuses: map[string]wire.Status{}, voters: firstNodes(3)}
		for node, peers := range test.cuts {
			s.statuses[node] = wire.Status{Faults: []wire.Fault{{Kind: faults.Cut, Direction: faults.Out, Peers: peers}}}
		}
		if got := firstNodes(4).where(s.reachesEveryPossibleLeader).String(); got != test.want {
			t.Errorf("%s: the nodes %q reach every possible leader, want %q", name, got, test.want)
		}
	}
}

// surveyOfFakes surveys three nodes that respond to each request with the result of respond.
func surveyOfFakes(t *testing.T, respond func(*http.Request) any) survey {
	t.Helper()
	base, err := process.FreeBasePort(3)
	if err != nil {
		t.Fatal(err)
	}
	c := cluster{ctx: t.Context(), nodes: firstNodes(3), basePort: base}
	if c.api, err = client.NewAPI(client.Config{Servers: c.addresses(c.nodes)}); err != nil {
		t.Fatal(err)
	}
	defer c.api.Close()
	server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(respond(r)) // the survey may have given up
	})}
	defer server.Close()
	procs := processSet{}
	for _, node := range c.nodes {
		listener, err := net.Listen("tcp", c.address(node))
		if err != nil {
			t.Fatal(err)
		}
		go func() { _ = server.Serve(listener) }() // until Close
		procs[node] = nodeProcess{}
	}
	return c.surveyOf(procs)
}

// No node responds with its log until all nodes have received the request.
func TestSurvey_ReadsTheLogsConcurrently(t *testing.T) {
	var requests atomic.Int32
	allArrived := make(chan struct{})
	s := surveyOfFakes(t, func(r *http.Request) any {
		if r.URL.Path != "/v1/log" {
			return wire.Status{ID: "n", Role: "follower", LastIndex: 1}
		}
		if requests.Add(1) == 3 {
			close(allArrived)
		}
		select {
		case <-allArrived:
		case <-r.Context().Done():
		}
		return json.RawMessage(`{"entries":[{"index":1,"term":1}]}`)
	})
	if len(s.lastTerms) != 3 {
		t.Errorf("the survey found the last terms %v of %d nodes that responded, want 3 terms", s.lastTerms, len(s.statuses))
	}
}

func TestSurvey_CountsOnlyVoters(t *testing.T) {
	s := surveyOfFakes(t, func(r *http.Request) any {
		if r.URL.Path != "/v1/cluster" {
			return wire.Status{ID: "n", Role: "follower"}
		}
		return wire.Cluster{Members: []wire.Member{{ID: "n1", Suffrage: "voter"}, {ID: "n2", Suffrage: "nonvoter"}}}
	})
	if got := s.voters.String(); got != "n1" {
		t.Errorf("the survey found the voters %q, want only n1", got)
	}
}
