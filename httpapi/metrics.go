package httpapi

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"leasehold/cluster"
	"leasehold/internal/overload"
)

// Meter records the metrics of a server. *metrics.Metrics implements it.
type Meter interface {
	// Answered counts a response to a call. The code is "ok" or the code of a problem.
	Answered(call, code string)
	// Took records the latency of a call that did not wait in a lease's queue.
	Took(call string, d time.Duration)
	// Waited records how long an acquire waited in the queue before it was granted.
	Waited(d time.Duration)
	// Text returns the recorded metrics and the given current values in the Prometheus format.
	Text(g cluster.Gauges, streams int) (string, error)
}

// noMeter is a Meter that records nothing.
type noMeter struct{}

func (noMeter) Answered(_, _ string)           {}
func (noMeter) Took(_ string, _ time.Duration) {}
func (noMeter) Waited(time.Duration)           {}
func (noMeter) Text(cluster.Gauges, int) (string, error) {
	return "", fmt.Errorf("%w: this node does not collect metrics", errNotFound)
}

func (s *Server) metrics(*call) (response, error) {
	endTurn := s.turns.Take(overload.LongTurn) // The metrics are expensive, but must never be refused.
	defer endTurn()
	text, err := s.meter.Text(s.backend.Gauges(), s.streams.count())
	return response{text: text, contentType: "text/plain; version=0.0.4; charset=utf-8"}, err
}

// name returns the route's label value in the metrics: the first fixed segment of the path,
// prefixed by the method for PUT and DELETE. The value does not depend on the request, so clients
// cannot increase the number of time series.
func (rt route) name() string {
	path, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(rt.pattern, "/"), "v1/"), "/")
	if rt.method == "PUT" || rt.method == "DELETE" {
		return strings.ToLower(rt.method) + "-" + path
	}
	return strings.Trim(path, "{$}")
}

// count records a response in the metrics. err is nil if the code is "ok".
func (s *Server) count(c *call, code string, err error) {
	if c.name == "" {
		c.name = "none" // the request was refused before its route was known
	}
	s.meter.Answered(c.name, code)
	switch {
	case c.waited > 0:
		s.meter.Waited(c.waited)
	// The request waited without being granted, so its duration is not a latency.
	case errors.Is(err, cluster.ErrWaitTimeout), as[*cluster.Queued](err), errors.Is(err, errKeyRemoved):
	default:
		s.meter.Took(c.name, time.Since(c.began))
	}
}
