package metrics

import (
	"regexp"
	"strings"
	"sync"
	"time"

	raftmetrics "github.com/hashicorp/go-metrics"
	"github.com/prometheus/client_golang/prometheus"
)

// raftSink takes Raft's own metrics. The one that go-metrics brings keeps the names as
// Raft has them, which are not in the form of Prometheus, and quantiles of everything,
// which cost more than the rest of an entry's metrics.
type raftSink struct {
	registry *prometheus.Registry

	mu    sync.Mutex                      // guards what follows
	known map[string]prometheus.Collector // by key and labels
}

// followRaft has Raft tell the registry from now on. Raft has one place for it, so of
// several nodes in a process the last to ask has the metrics of all.
func followRaft(r *prometheus.Registry) {
	sink := &raftSink{registry: r, known: make(map[string]prometheus.Collector)}
	_, _ = raftmetrics.NewGlobal(&raftmetrics.Config{TimerGranularity: time.Second, FilterDefault: true}, sink)
}

var _ raftmetrics.MetricSink = (*raftSink)(nil)

// IncrCounterWithLabels implements raftmetrics.MetricSink, as the others do.
func (s *raftSink) IncrCounterWithLabels(key []string, by float32, labels []raftmetrics.Label) {
	collector(s, key, labels, func(o prometheus.Opts) prometheus.Counter {
		o.Name += "_total"
		return prometheus.NewCounter(prometheus.CounterOpts(o))
	}).Add(float64(by))
}

func (s *raftSink) SetGaugeWithLabels(key []string, value float32, labels []raftmetrics.Label) {
	collector(s, key, labels, func(o prometheus.Opts) prometheus.Gauge {
		return prometheus.NewGauge(prometheus.GaugeOpts(o))
	}).Set(float64(value))
}

// AddSampleWithLabels gets durations, in seconds, and a few numbers.
func (s *raftSink) AddSampleWithLabels(key []string, value float32, labels []raftmetrics.Label) {
	last := key[len(key)-1]
	if last == "lastContact" {
		value /= 1000 // the only one that Raft itself turns into milliseconds
	}
	collector(s, key, labels, func(o prometheus.Opts) prometheus.Summary {
		if last != "applyBatchNum" && last != "saturation" {
			o.Name += "_seconds"
		}
		return prometheus.NewSummary(prometheus.SummaryOpts{Name: o.Name, Help: o.Help, ConstLabels: o.ConstLabels})
	}).Observe(float64(value))
}

func (s *raftSink) IncrCounter(key []string, by float32) { s.IncrCounterWithLabels(key, by, nil) }

func (s *raftSink) SetGauge(key []string, value float32) { s.SetGaugeWithLabels(key, value, nil) }

func (s *raftSink) AddSample(key []string, value float32) { s.AddSampleWithLabels(key, value, nil) }
func (s *raftSink) EmitKey(key []string, value float32)   {}

// collector returns the one for a key, and makes it when it is first asked for.
func collector[C prometheus.Collector](s *raftSink, key []string, labels []raftmetrics.Label, create func(prometheus.Opts) C) C {
	id := make([]byte, 0, 128) // on the stack: Raft counts and times every entry
	for _, part := range key {
		id = append(append(id, part...), '.')
	}
	for _, l := range labels {
		id = append(append(id, 0), l.Value...)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if c, ok := s.known[string(id)]; ok {
		return c.(C)
	}
	path := strings.Join(key, ".")
	o := prometheus.Opts{Name: snake(path), Help: "Raft's own " + path + ".", ConstLabels: make(prometheus.Labels)}
	for _, l := range labels {
		o.ConstLabels[snake(l.Name)] = l.Value
	}
	c := create(o)
	s.known[string(id)] = c
	_ = s.registry.Register(c) // one that does not fit to the others is not shown
	return c
}

var newWord = regexp.MustCompile(`([a-z])([A-Z])|([A-Z])([A-Z][a-z])`)

// snake turns raft.net.getRPCType into raft_net_get_rpc_type.
func snake(name string) string {
	name = newWord.ReplaceAllString(name, "${1}${3}_${2}${4}")
	return strings.ToLower(strings.ReplaceAll(name, ".", "_"))
}
