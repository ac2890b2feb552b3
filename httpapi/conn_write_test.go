package httpapi

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/lease"
)

const (
	getDescription = "GET /openapi.yaml HTTP/1.1\r\nHost: h1\r\n\r\n"
	getLargePage   = "GET /v1/leases?limit=1000 HTTP/1.1\r\nHost: h1\r\n\r\n"
)

// withLargePage returns a backend whose list of leases takes almost a megabyte.
func withLargePage() *fakeBackend {
	b := newFake()
	large := &lease.Lease{Name: "a", Grant: &lease.Grant{Token: 1, Value: strings.Repeat("x", lease.MaxValueLen)}}
	for range 230 {
		b.page.Leases = append(b.page.Leases, cluster.LeaseView{Name: "a", Lease: large})
	}
	return b
}

// readResponse reads one response to its end.
func readResponse(from io.Reader) error {
	resp, err := http.ReadResponse(bufio.NewReader(from), nil)
	if err == nil {
		_, err = io.Copy(io.Discard, resp.Body)
	}
	return err
}

// slowReader pauses before each read of at most 4 KiB.
type slowReader struct {
	from  io.Reader
	pause func()
}

func (r slowReader) Read(p []byte) (int, error) {
	r.pause()
	return r.from.Read(p[:min(len(p), 4<<10)])
}

func TestWrite_UnreadResponseEndsTheConnection(t *testing.T) {
	needsPipe(t)
	for name, request := range map[string]string{
		"text":                getDescription,
		"JSON":                rawAcquire,
		"problem":             "GET /nope HTTP/1.1\r\nHost: h1\r\n\r\n",
		"written by net/http": "not HTTP\r\n\r\n",
		"100 Continue":        "POST /v1/acquire HTTP/1.1\r\nHost: h1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, newFake(), func(t *testing.T, _ *Server, l *pipeListener) {
				patient, gone := l.dial(), l.dial()
				send(patient, request)
				send(gone, request)
				time.Sleep(writeTimeout - time.Second)
				if _, err := patient.Read(make([]byte, 1)); err != nil {
					t.Errorf("read before the write deadline: got %v, want data", err)
				}
				time.Sleep(2 * time.Second)
				closedAfter(t, gone, 0)
			})
		})
	}
}

func TestWrite_SlowSteadyReaderGetsEverything(t *testing.T) {
	inBubble(t, withLargePage(), func(t *testing.T, _ *Server, l *pipeListener) {
		conn, began := l.dial(), time.Now()
		send(conn, getLargePage)
		if err := readResponse(slowReader{conn, func() { time.Sleep(time.Second) }}); err != nil {
			t.Errorf("the slow read failed after %v: %v", time.Since(began), err)
		}
		if took := time.Since(began); took < 2*writeTimeout {
			t.Errorf("the read took only %v, want at least twice the write timeout", took)
		}
	})
}

func TestWrite_RequestedDeadlineOnlyShortens(t *testing.T) {
	for _, tc := range []struct{ requested, want time.Duration }{{time.Second, time.Second}, {time.Hour, writeTimeout}} {
		synctest.Test(t, func(t *testing.T) {
			ours, theirs := net.Pipe()
			defer theirs.Close()
			c, began := &clientConn{Conn: ours, clients: &connections{}}, time.Now()
			go func() {
				time.Sleep(time.Millisecond)
				_ = c.SetWriteDeadline(began.Add(tc.requested))
				_, _ = io.ReadFull(theirs, make([]byte, writePiece)) // writing the next piece must not extend the deadline
			}()
			_, err := c.Write(make([]byte, 2*writePiece))
			if took := time.Since(began).Truncate(time.Second); err == nil || took != tc.want {
				t.Errorf("with a deadline of %v: %v after %v, want a timeout after %v", tc.requested, err, took, tc.want)
			}
		})
	}
}

func TestConnections_StalledClientYieldsToANewOne(t *testing.T) {
	needsPipe(t)
	withTwoConnections(t, newFake(), func(t *testing.T, l *pipeListener) {
		first, second := l.dial(), l.dial()
		send(first, getDescription)
		time.Sleep(time.Millisecond)
		send(second, getDescription)
		synctest.Wait()
		closedAfter(t, l.dial(), 0) // rejected, because the first two do not count as stalled yet
		time.Sleep(stallForClient)
		getLivez(t, l.dial())
		closedAfter(t, first, 0)
		if err := readResponse(second); err != nil {
			t.Errorf("the second client: %v", err)
		}
	})
}

func TestConnections_UnreadResponsesAreBoundedInBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		clients, response := &connections{log: hclog.NewNullLogger()}, make([]byte, 1<<20)
		var writing atomic.Int32
		respond := func() net.Conn {
			ours, theirs := net.Pipe()
			t.Cleanup(func() { theirs.Close() })
			writing.Add(1)
			go func() {
				defer writing.Add(-1)
				_, _ = (&clientConn{Conn: ours, clients: clients}).Write(response)
			}()
			return theirs
		}
		steady, result := respond(), make(chan error)
		go func() {
			_, err := io.CopyN(io.Discard, slowReader{steady, func() { time.Sleep(20 * time.Millisecond) }}, int64(len(response)))
			result <- err
		}()
		for range 80 {
			respond()
			time.Sleep(50 * time.Millisecond)
		}
		if kept := int(writing.Load()) * len(response); kept != maxUnread {
			t.Errorf("responses of %d bytes are in memory, want %d", kept, maxUnread)
		}
		if err := <-result; err != nil {
			t.Errorf("the client that reads: %v", err)
		}
	})
}

// lingering is a connection whose Close waits for the client, as under TLS.
type lingering struct{ net.Conn }

func (c lingering) Abort() error { return c.Conn.Close() }

func (c lingering) Close() error {
	_, err := c.Write([]byte("close_notify"))
	return errors.Join(err, c.Conn.Close())
}

func TestConnections_EvictionDoesNotWaitForTheClient(t *testing.T) {
	withTwoConnections(t, newFake(), func(t *testing.T, l *pipeListener) {
		ours, theirs := net.Pipe()
		defer ours.Close()
		l.conns <- lingering{theirs}
		getLivez(t, ours)
		synctest.Wait()
		getLivez(t, l.dial())
		getLivez(t, l.dial())
		closedAfter(t, ours, 0)
	})
}
