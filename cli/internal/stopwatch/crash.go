package stopwatch

import (
	"context"
	"io"
	"net/http"
	"time"
)

// A fast failover and a handover leave equally short gaps, so the stopwatch needs another way to
// tell them apart. It keeps an event stream open to every node. A node that stops gracefully ends
// the stream properly, and a node that only transfers leadership leaves it open. A crash breaks it.
//
// Three goroutines are involved. The probe opens the stream before it sends a request, so a node
// that has served is being watched. A reader per stream waits for its end. The stopwatch's loop
// asks whether the node has crashed, and there are two races:
//
//   - The new leader's response may reach the loop before the reader has noticed the break. So
//     the loop waits for crashGrace.
//   - A break may be left over from an earlier process of the node. So it counts only if it was
//     noticed after the last request that the node served had been sent.

// crashGrace is how long the stopwatch waits for a stream to break before it reports a handover.
const crashGrace = 100 * time.Millisecond

// crashDetector notices when the process of one node ends abruptly.
type crashDetector struct {
	url    string // of the event stream
	key    string
	client *http.Client
	idle   chan struct{}  // holds a value while no stream is open
	broke  chan time.Time // holds the time of the latest break
}

func newCrashDetector(baseURL, key string, transport http.RoundTripper) *crashDetector {
	d := &crashDetector{
		// Only the end of the stream matters. The slash excludes the event that each probe causes.
		url: baseURL + "/v1/events?prefix=" + neverGranted.Name + "/", key: key, client: &http.Client{Transport: transport},
		idle: make(chan struct{}, 1), broke: make(chan time.Time, 1),
	}
	d.idle <- struct{}{}
	return d
}

// watch tries to open a stream, unless one is open. The stream lasts at most until ctx ends.
func (d *crashDetector) watch(ctx context.Context) {
	select {
	case <-d.idle:
	default:
		return
	}
	stream, err := sendWithKey(ctx, d.client, d.key, http.MethodGet, d.url, nil)
	if err != nil {
		d.idle <- struct{}{}
		return
	}
	go func() {
		defer func() { d.idle <- struct{}{} }()
		defer stream.Body.Close()
		if _, err := io.Copy(io.Discard, stream.Body); err != nil && ctx.Err() == nil {
			select {
			case <-d.broke:
			default:
			}
			d.broke <- time.Now() // never blocks, because there is one reader at a time
		}
	}()
}

// crashedSince reports whether the stream has broken after the given time.
func (d *crashDetector) crashedSince(alive time.Time) bool {
	grace := time.After(crashGrace)
	for {
		select {
		case at := <-d.broke:
			if at.After(alive) {
				return true
			}
		case <-grace:
			return false
		}
	}
}
