package httpapi

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"leasehold/cluster"
)

// Meter counts what a server answers. It is a *metrics.Metrics.
type Meter interface {
	// Answered: a call got an answer with that code, "ok" or that of a problem.
	Answered(call, code string)
	// Took is how long an answer took that did not wait in a queue.
	Took(call string, d time.Duration)
	// Waited is how long a grant took that did.
	Waited(d time.Duration)
	// Text is everything that was counted, with what can be read off the node now.
	Text(g cluster.Gauges, streams int) (string, error)
}

// noMeter counts nothing.
type noMeter struct{}

func (noMeter) Answered(_, _ string)           {}
func (noMeter) Took(_ string, _ time.Duration) {}
func (noMeter) Waited(time.Duration)           {}
func (noMeter) Text(cluster.Gauges, int) (string, error) {
	return "", fmt.Errorf("%w: this node does not collect metrics", errNotFound)
}

func (s *Server) metrics(*call) (response, error) {
	text, err := s.meter.Text(s.backend.Gauges(), s.streams.count())
	return response{text: text, contentType: "text/plain; version=0.0.4; charset=utf-8"}, err
}

// name is that of the call in metrics: the fixed part of its path, behind the method if
// that is neither GET nor POST. Whatever a client asks for, there are as many as routes.
func (rt route) name() string {
	path, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(rt.pattern, "/"), "v1/"), "/")
	if rt.method == "PUT" || rt.method == "DELETE" {
		return strings.ToLower(rt.method) + "-" + path
	}
	return strings.Trim(path, "{$}")
}

// count notes the answer to a call; err is nil if it has the code ok.
func (s *Server) count(c *call, code string, err error) {
	if c.name == "" {
		c.name = "none" // it was refused before it was known what it is
	}
	s.meter.Answered(c.name, code)
	switch {
	case c.waited > 0:
		s.meter.Waited(c.waited)
	case errors.Is(err, cluster.ErrWaitTimeout), as[*cluster.Queued](err), errors.Is(err, errKeyRemoved): // in vain
	default:
		s.meter.Took(c.name, time.Since(c.began))
	}
}
