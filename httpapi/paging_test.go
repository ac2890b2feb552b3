package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/httpapi/wire"
	"leasehold/lease"
)

// withLargeLeases serves a node with so many leases, each of whose values takes 8 KiB as JSON.
func withLargeLeases(t *testing.T, count int) *Server {
	node := clustertest.New(t, 1, clustertest.Options{}).Leader()
	for i := range count {
		c := lease.Acquire{Name: fmt.Sprintf("l%04d", i), Holder: "h", RequestID: "r", TTL: time.Hour, Value: strings.Repeat(`"`, lease.MaxValueLen)}
		if _, err := node.Acquire(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	return newServer(t, node)
}

func getPage[T any](t *testing.T, s *Server, target string) (page T) {
	t.Helper()
	w := askPage(s, "GET", target, "")
	if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || w.Code != 200 || w.Body.Len() > maxPageBytes+200 {
		t.Fatalf("%s: got %d with %d bytes, %v", target, w.Code, w.Body.Len(), err)
	}
	return page
}

func TestPaging_LargeItemsShortenPagesAndNoneIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 150
		s := withLargeLeases(t, count)
		seen := 0
		expectNext := func(name string) {
			if want := fmt.Sprintf("l%04d", seen); name != want {
				t.Fatalf("got %s, want %s", name, want)
			}
			seen++
		}
		for after, more := "", true; more; more = after != "" {
			page := getPage[wire.Leases](t, s, "/v1/leases?limit=1000&after="+after)
			for _, l := range page.Leases {
				expectNext(l.Name)
			}
			after = page.Next
		}
		listed := seen
		seen = 0
		for from, last := uint64(1), uint64(1); from <= last; {
			page := getPage[wire.Log](t, s, fmt.Sprint("/v1/log?limit=1000&from=", from))
			for _, e := range page.Entries {
				if e.Kind == "acquire" {
					expectNext(e.Name)
				}
			}
			from, last = page.Entries[len(page.Entries)-1].Index+1, page.Last
		}
		if listed != count || seen != count {
			t.Errorf("the list has %d leases and the log %d, want %d", listed, seen, count)
		}
		if page := getPage[wire.Log](t, s, fmt.Sprint("/v1/log?limit=", logStep+1)); len(page.Entries) != logStep+1 {
			t.Errorf("got %d entries, want the limit of %d", len(page.Entries), logStep+1)
		}
	})
}

// largestWrite records the size of the largest write.
type largestWrite struct {
	*httptest.ResponseRecorder
	bytes int
}

func (w *largestWrite) Write(p []byte) (int, error) {
	w.bytes = max(w.bytes, len(p))
	return w.ResponseRecorder.Write(p)
}

// The response has no pages, and a partial list would mean that a request had no effect.
func TestRequests_LongListIsCompleteAndSentInPieces(t *testing.T) {
	b := newFake()
	for i := range 3000 {
		b.views = append(b.views, cluster.RequestView{Name: fmt.Sprint(i), Holder: "h", Grant: fakeGrant})
	}
	w := &largestWrite{ResponseRecorder: httptest.NewRecorder()}
	newServer(t, b).ServeHTTP(w, httptest.NewRequest("GET", "/v1/requests/r1", nil))
	var got []wire.Request
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || len(got) != len(b.views) || w.bytes > 2*writePiece {
		t.Errorf("got %d of %d requests in writes of up to %d bytes, %v", len(got), len(b.views), w.bytes, err)
	}
}

func TestEvents_BacklogOfLargeEntriesIsSentInPieces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newEventBackend(t)
		many := lease.RenewMany{Holder: "h"}
		for i := range 50 {
			name := fmt.Sprint(i)
			many.Renewals = append(many.Renewals, lease.Renewal{Name: name, Token: b.acquire(name)})
		}
		for range eventsPerWrite {
			b.apply(many)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		w := &largestWrite{ResponseRecorder: httptest.NewRecorder()}
		newServer(t, b).ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "/v1/events?since=0", nil))
		if got := strings.Count(w.Body.String(), "event: renewed"); got != 50*eventsPerWrite || w.bytes > 2*writePiece {
			t.Errorf("got %d of %d renewals in writes of up to %d bytes", got, 50*eventsPerWrite, w.bytes)
		}
	})
}
