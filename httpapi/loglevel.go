package httpapi

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/httpapi/wire"
	"leasehold/httpapi/wire/decode"
	"leasehold/internal/strictjson"
)

// LogLevels lists the log levels of a node, the most verbose first.
var LogLevels = []string{"trace", "debug", "info", "warn", "error"}

// logLevel changes the log level temporarily. The normal level returns automatically, so a
// forgotten debug level cannot fill the disk.
type logLevel struct {
	mu     sync.Mutex // guards what follows
	normal hclog.Level
	timer  *time.Timer // restores the normal level; nil while the normal level is in effect
}

// set changes the level of log, and of all loggers derived from it, for the duration d.
func (x *logLevel) set(log hclog.Logger, level hclog.Level, d time.Duration) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.timer != nil {
		x.timer.Stop()
	}
	x.normal = x.normalLocked(log)
	log.SetLevel(level)
	var timer *time.Timer
	timer = time.AfterFunc(d, func() {
		x.mu.Lock()
		defer x.mu.Unlock()
		if x.timer == timer { // otherwise a later call has replaced this timer
			log.SetLevel(x.normal)
			x.timer = nil
		}
	})
	x.timer = timer
}

func (x *logLevel) normalLocked(log hclog.Logger) hclog.Level {
	if x.timer != nil {
		return x.normal
	}
	return log.GetLevel()
}

// normalLevel returns the level that applies when no temporary level is in effect.
func (x *logLevel) normalLevel(log hclog.Logger) hclog.Level {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.normalLocked(log)
}

func (s *Server) setLogLevel(c *call) (response, error) {
	r, err := decodeLogLevel(c.body)
	if err != nil {
		return response{}, err
	}
	c.notes = []any{"level", r.Level, "for_ms", r.ForMillis}
	return response{
		body: wire.LogLevel{Node: s.nodeID, Level: r.Level, ForMillis: r.ForMillis, Then: s.level.normalLevel(s.log).String()},
		// Change the level last, because the new level might suppress the log line that records who
		// changed it.
		before: func() {
			s.level.set(s.log, hclog.LevelFromString(r.Level), time.Duration(r.ForMillis)*time.Millisecond)
		},
	}, nil
}

var (
	logLevelFields = strictjson.Fields{Names: []string{"level", "for_ms"}, Required: 2}
	logLevelBounds = decode.MillisBounds(time.Second, 24*time.Hour)
)

func decodeLogLevel(body []byte) (wire.LogLevelRequest, error) {
	var l wire.LogLevelRequest
	err := strictjson.ReadObject(body, logLevelFields, func(r *strictjson.Reader, name string) (err error) {
		if name == "for_ms" {
			var n uint64
			n, err = r.Uint(logLevelBounds)
			l.ForMillis = int64(n)
			return err
		}
		if l.Level, err = r.String(); err == nil && !slices.Contains(LogLevels, l.Level) {
			return r.Refuse("must be one of %s", strings.Join(LogLevels, ", "))
		}
		return err
	})
	return l, err
}
