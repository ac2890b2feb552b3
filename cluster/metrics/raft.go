package metrics

import (
	"regexp"
	"strings"
	"sync"
	"time"

	raftmetrics "github.com/hashicorp/go-metrics"
	"github.com/prometheus/client_golang/prometheus"
)

// raftSink receives the metrics of hashicorp/raft. The Prometheus sink of go-metrics is unsuitable:
// it keeps Raft's names, which do not follow Prometheus conventions, and it computes quantiles for
// every sample, which costs more than all other metrics of a log entry.
type raftSink struct {
	registry *prometheus.Registry

	mu    sync.Mutex                      // guards known
	known map[string]prometheus.Collector // by key and labels
}

// followRaft sends Raft's metrics to the registry from now on. Raft has one global sink, so if a
// process runs several nodes, the last caller receives the metrics of all of them.
func followRaft(r *prometheus.Registry) {
	sink := &raftSink{registry: r, known: make(map[string]prometheus.Collector)}
	_, _ = raftmetrics.NewGlobal(&raftmetrics.Config{TimerGranularity: time.Second, FilterDefault: true}, sink)
}

var _ raftmetrics.MetricSink = (*raftSink)(nil)

// IncrCounterWithLabels and the methods below implement raftmetrics.MetricSink.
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

// AddSampleWithLabels records a sample. Most samples are durations in seconds.
func (s *raftSink) AddSampleWithLabels(key []string, value float32, labels []raftmetrics.Label) {
	last := key[len(key)-1]
	if last == "lastContact" {
		value /= 1000 // the only sample that Raft reports in milliseconds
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

// collector returns the collector for a key and its labels, and creates it on first use.
func collector[C prometheus.Collector](s *raftSink, key []string, labels []raftmetrics.Label, create func(prometheus.Opts) C) C {
	id := make([]byte, 0, 128) // stays on the stack, because this runs for every log entry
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
	o := prometheus.Opts{Name: snake(path), Help: "The hashicorp/raft metric " + path + ".", ConstLabels: make(prometheus.Labels)}
	for _, l := range labels {
		o.ConstLabels[snake(l.Name)] = l.Value
	}
	c := create(o)
	s.known[string(id)] = c
	_ = s.registry.Register(c) // a collector that conflicts with another is not exported
	return c
}

var newWord = regexp.MustCompile(`([a-z])([A-Z])|([A-Z])([A-Z][a-z])`)

// snake turns raft.net.getRPCType into raft_net_get_rpc_type.
func snake(name string) string {
	name = newWord.ReplaceAllString(name, "${1}${3}_${2}${4}")
	return strings.ToLower(strings.ReplaceAll(name, ".", "_"))
}
