package client_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// instant answers batches of acquires and releases at once, as a server without a log.
type instant struct{ token atomic.Uint64 }

func (s *instant) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	header := http.Header{"Content-Type": {"application/json"}, "X-Leasehold-Cluster": {"c"}}
	resp := func(answer any) (*http.Response, error) {
		text, err := json.Marshal(answer)
		return &http.Response{ContentLength: int64(len(text)), StatusCode: http.StatusOK, Header: header, Body: io.NopCloser(bytes.NewReader(text)), Request: r}, err
	}
	if r.URL.Path == "/v1/acquire" {
		var a wire.AcquireRequest
		if err := json.Unmarshal(body, &a); err != nil {
			return nil, err
		}
		return resp(s.grant(&a))
	}
	var batch wire.BatchRequest
	if err := json.Unmarshal(body, &batch); err != nil {
		return nil, err
	}
	var answer wire.Batch
	for _, c := range batch.Calls {
		g := s.grant(c.Acquire)
		answer.Results = append(answer.Results, wire.BatchResult{Acquire: &g})
	}
	return resp(answer)
}

func (s *instant) grant(a *wire.AcquireRequest) wire.Grant {
	return wire.Grant{Name: a.Name, Holder: a.Holder, Token: s.token.Add(1), TTLMillis: a.TTLMillis, RequestID: a.RequestID, ClusterID: "c"}
}

// BenchmarkAPI_Acquire is what a call costs its program when 64 goroutines share an API.
func BenchmarkAPI_Acquire(b *testing.B) {
	api, err := client.NewAPI(client.Config{Servers: []string{"127.0.0.1:1"}, HTTPClient: &http.Client{Transport: new(instant)}})
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	var all sync.WaitGroup
	var left atomic.Int64
	left.Store(int64(b.N))
	for i := range 64 {
		all.Go(func() {
			name, holder := fmt.Sprint("jobs/", i), fmt.Sprint("h", i)
			for left.Add(-1) >= 0 {
				if _, err := api.Acquire(b.Context(), wire.AcquireRequest{Name: name, Holder: holder, TTLMillis: 10_000}); err != nil {
					b.Error(err)
				}
			}
		})
	}
	all.Wait()
}
