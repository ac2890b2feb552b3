package httpapi

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/cluster"
	"leasehold/lease"
)

// Backup returns the state of the state machine.
func (b *eventBackend) Backup(context.Context, cluster.Consistency) (*lease.Snapshot, error) {
	return b.machine.State(), nil
}

// A backup takes as long as its reader needs, who may rest for a while. One who has given up
// is cut off, and cannot take what has come for all of it.
func TestSnapshot_SlowReader(t *testing.T) {
	for _, tt := range []struct {
		rest time.Duration
		want error
	}{{writeTimeout - time.Second, nil}, {writeTimeout + time.Second, io.ErrUnexpectedEOF}} {
		synctest.Test(t, func(t *testing.T) {
			b := newEventBackend(t)
			s, l := newServer(t, b), newPipeListener()
			go s.Serve(l)
			defer s.Close()
			for i := range 100 {
				b.apply(lease.Acquire{Name: fmt.Sprint("jobs/", i), Holder: "h", RequestID: "r", TTL: time.Second, Value: strings.Repeat("x", lease.MaxValueLen)})
			}
			conn := l.dial()
			defer conn.Close()
			send(conn, "GET /v1/snapshot HTTP/1.1\r\nHost: h1\r\n\r\n")
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil {
				t.Fatal(err)
			}
			for range 3 {
				if _, err = io.CopyN(io.Discard, resp.Body, 100_000); err != nil {
					break
				}
				time.Sleep(tt.rest)
			}
			if err == nil {
				_, err = io.Copy(io.Discard, resp.Body)
			}
			if !errors.Is(err, tt.want) {
				t.Errorf("a reader who rests for %v: %v, want %v", tt.rest, err, tt.want)
			}
		})
	}
}
