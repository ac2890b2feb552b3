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

// withLargeLeases returns a server for a node with count leases, each with a value that takes 8 KiB
// as JSON.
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

// getInPieces decodes a response, and fails the test if a single write was large.
func getInPieces[T any](t *testing.T, s *Server, target string) (body T) {
	t.Helper()
	w := &largestWrite{ResponseRecorder: httptest.NewRecorder()}
	s.ServeHTTP(w, httptest.NewRequest("GET", target, nil))
	if err := json.Unmarshal(w.Body.Bytes(), &body); err != nil || w.Code != 200 || w.bytes > 2*writePiece {
		t.Fatalf("%s: got %d in writes of up to %d bytes, %v", target, w.Code, w.bytes, err)
	}
	return body
}

func TestLists_LargeItemsAreCompleteAndSentInPieces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 150
		s := withLargeLeases(t, count)
		if page := getInPieces[wire.Leases](t, s, "/v1/leases?limit=149"); len(page.Leases) != count-1 || page.Next != "l0148" {
			t.Errorf("got %d leases with the next page after %q, want 149 and l0148", len(page.Leases), page.Next)
		}
		for _, limit := range []int{1, logStep, logStep + 1, 2 * logStep, 1000} {
			page := getInPieces[wire.Log](t, s, fmt.Sprint("/v1/log?from=1&limit=", limit))
			if page.Last < count || len(page.Entries) != min(limit, int(page.Last)) {
				t.Errorf("limit %d: got %d of %d entries", limit, len(page.Entries), page.Last)
			}
			for i, e := range page.Entries {
				if e.Index != uint64(i+1) {
					t.Fatalf("limit %d: entry %d has index %d", limit, i+1, e.Index)
				}
			}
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

// This response is not paginated, and a client would take a partial list to mean that a request had
// no effect.
func TestRequests_LongListIsCompleteAndSentInPieces(t *testing.T) {
	b := newFake()
	for i := range 3000 {
		b.views = append(b.views, cluster.RequestView{Name: fmt.Sprint(i), Holder: "h", Grant: fakeGrant})
	}
	if got := getInPieces[[]wire.Request](t, newServer(t, b), "/v1/requests/r1"); len(got) != len(b.views) {
		t.Errorf("got %d of %d requests", len(got), len(b.views))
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
		for range entriesPerWrite {
			b.apply(many)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		w := &largestWrite{ResponseRecorder: httptest.NewRecorder()}
		newServer(t, b).ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "/v1/events?since=0", nil))
		if got := strings.Count(w.Body.String(), "event: renewed"); got != 50*entriesPerWrite || w.bytes > 2*writePiece {
			t.Errorf("got %d of %d renewals in writes of up to %d bytes", got, 50*entriesPerWrite, w.bytes)
		}
	})
}
