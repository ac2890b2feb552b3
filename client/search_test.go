package client

import (
	"runtime"
	"testing"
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
