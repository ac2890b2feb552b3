package stopwatch

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/lease"
)

// pipedStreams responds to each request with a body that the test ends.
type pipedStreams struct{ opened []*io.PipeWriter }

func (s *pipedStreams) RoundTrip(*http.Request) (*http.Response, error) {
	r, w := io.Pipe()
	s.opened = append(s.opened, w)
	return &http.Response{StatusCode: http.StatusOK, Body: r}, nil
}

// The detector keeps an event stream open to a node. Only a stream that broke recently indicates a
// crash. A stream that ended cleanly indicates a graceful stop.
func TestCrashDetector_CountsOnlyRecentBreaks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var streams pipedStreams
		d := newCrashDetector("http://node", "", &streams)
		// endAfter ends the stream with err, which is nil for a graceful stop.
		endAfter := func(delay time.Duration, err error) {
			d.watch(t.Context())
			stream := streams.opened[len(streams.opened)-1]
			time.AfterFunc(delay, func() { stream.CloseWithError(err) })
		}

		d.watch(t.Context())
		if d.crashedSince(time.Now()) {
			t.Error("an open stream counts as a crash")
		}
		endAfter(time.Millisecond, nil)
		if d.crashedSince(time.Now()) {
			t.Error("a graceful stop counts as a crash")
		}
		if len(streams.opened) != 1 {
			t.Errorf("opened %d streams, want 1", len(streams.opened))
		}

		for range 2 {
			endAfter(0, io.ErrUnexpectedEOF)
			time.Sleep(time.Second)
		}
		if d.crashedSince(time.Now()) {
			t.Error("the crash of an earlier process counts")
		}

		endAfter(crashGrace/2, io.ErrUnexpectedEOF)
		if !d.crashedSince(time.Now()) {
			t.Error("a break that was noticed late does not count")
		}
	})
}

// Every probe causes an event, and sending those events would load the cluster that is measured.
func TestCrashDetector_DoesNotSubscribeToProbes(t *testing.T) {
	stream, err := url.Parse(newCrashDetector("http://node", "", nil).url)
	if err != nil {
		t.Fatal(err)
	}
	prefix := stream.Query().Get("prefix")
	if err := lease.CheckPrefix(prefix); err != nil {
		t.Error(err)
	}
	if strings.HasPrefix(neverGranted.Name, prefix) {
		t.Errorf("the prefix %q matches the probes' lease %q", prefix, neverGranted.Name)
	}
}
