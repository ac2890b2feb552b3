package client

import (
	"net/http"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/httpapi/wire"
)

// The last caller of a search ends it. One that comes at that moment begins another.
func TestAPI_Search_NobodyJoinsOneThatEnds(t *testing.T) {
	api := network{"a:1": hang}.client(t, Config{Servers: []string{"a:1"}})
	joined := make(chan *search)
	ends := &search{callers: 1, cancel: func() {
		go func() { joined <- api.joinSearch() }()
		for range 100 {
			runtime.Gosched()
		}
	}}
	api.search = ends
	api.leaveSearch(ends)
	s := <-joined
	defer api.leaveSearch(s)
	if s == ends {
		t.Error("it got the search that was cancelled")
	}
}

func TestAPI_Search_FindsLeaderElectedWhileServerIsSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const election = 120 * time.Millisecond
		began := time.Now()
		api := network{"a:1": hang, "b:2": func(r *http.Request) (*http.Response, error) {
			if time.Since(began) < election {
				return follows("a:1")(r)
			}
			return reply(wire.Status{Role: "leader", Term: 2})
		}}.client(t, Config{Servers: []string{"a:1", "b:2"}})
		found := api.findLeader(t.Context())
		if want := "http://b:2"; found.leader != want || !slices.Equal(found.alive, []string{want}) {
			t.Errorf("the search found %+v, want only %s, as the leader", found, want)
		}
		if took, limit := time.Since(began), election+statusRepeat+searchGrace; took > limit {
			t.Errorf("the search took %v, want at most %v", took, limit)
		}
	})
}

// Server b responds once, and is silent afterwards.
func TestAPI_Search_HasOneRequestPerServerInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var toA, toB atomic.Int32
		api := network{"a:1": func(r *http.Request) (*http.Response, error) {
			toA.Add(1)
			return hang(r)
		}, "b:2": func(r *http.Request) (*http.Response, error) {
			if toB.Add(1) == 1 {
				return follows("a:1")(r)
			}
			return hang(r)
		}}.client(t, Config{Servers: []string{"a:1", "b:2"}})
		api.findLeader(t.Context())
		if a, b := toA.Load(), toB.Load(); a != 1 || b != 2 {
			t.Errorf("the servers got %d and %d requests, want 1 and 2", a, b)
		}
	})
}
