package httpapi

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/httpapi/wire"
	"leasehold/strictjson"
)

// LogLevels are the levels that a node can log at, the most talkative first.
var LogLevels = []string{"trace", "debug", "info", "warn", "error"}

// logLevel is another level than the usual one, for a while: nobody has to remember to set
// it back, and no disk is full of it a week later.
type logLevel struct {
	mu     sync.Mutex // guards what follows
	normal hclog.Level
	timer  *time.Timer // brings the usual one back; nil while that is on
}

// set changes the level of a logger, and of all that were made from it.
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
		if x.timer == timer { // or another call has come just now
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

// then is the level that will come back.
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
		// Afterwards, for a level might hide the line that says who has set it.
		after: func() {
			s.level.set(s.log, hclog.LevelFromString(r.Level), time.Duration(r.ForMillis)*time.Millisecond)
		},
	}, nil
}

var (
	logLevelFields = strictjson.Fields{Names: []string{"level", "for_ms"}, Required: 2}
	logLevelBounds = millisBounds(time.Second, 24*time.Hour)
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
