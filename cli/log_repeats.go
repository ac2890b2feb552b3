package cli

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// This file keeps a lasting failure from filling the disk. A node without a quorum, for example, would
// log the same five lines in every round of pre-votes.
//
// Equal lines form a series, of which the log shows the beginning, each new error, and an occasional
// reminder. A series ends with a pause or with an event, so the next failure is logged in full. An event
// is a line that leasehold itself logs at the level info, such as a revoke or a change of leader.
// Events are never omitted, so code that retries must log its failures as warnings. Backups and failed
// admin calls end no series, even at the level info.

const (
	repeatsShown     = 10
	reminderInterval = 5 * time.Minute
	seriesPause      = 45 * time.Second // longer than the time between any two retries
	maxSeries        = 1000

	repeatsNotice = "most further repeats of this line are omitted"
)

// newLogger returns the logger of a node or a gateway.
func newLogger(options hclog.LoggerOptions) hclog.Logger {
	shared := &repeats{series: map[string]*series{}}
	limit := func(logger hclog.Logger) hclog.Logger {
		return limitingLogger{Logger: logger, repeats: shared, exclude: options.Exclude, isRaft: logger.Name() == options.Name+".raft"}
	}
	options.SubloggerHook = limit
	return quotingLogger{limit(hclog.New(&options))}
}

// limitingLogger omits repeated lines. It overrides only Log, through which quotingLogger sends every line.
type limitingLogger struct {
	hclog.Logger
	repeats *repeats
	exclude func(hclog.Level, string, ...any) bool // hclog's option Exclude; may be nil
	isRaft  bool                                   // the library also logs retries at the level info, so its lines are not events
}

func (l limitingLogger) Log(level hclog.Level, message string, args ...any) {
	isEvent := level == hclog.Info && !l.isRaft
	switch {
	case isEvent && isBackupOrFailedCall(message, args):
		l.Logger.Log(level, message, args...)
	case isEvent || l.GetLevel() <= hclog.Debug:
		l.repeats.endAll()
		l.Logger.Log(level, message, args...)
	case level < l.GetLevel() || l.exclude != nil && l.exclude(level, message, args...):
		// A line that hclog discards must not count, because it might be the line with the notice.
	default:
		if notice, isShown := l.repeats.add(identify(message, args)); isShown {
			l.Logger.Log(level, message, slices.Concat(args, notice)...)
		}
	}
}

// isBackupOrFailedCall recognizes these admin calls in the lines of package httpapi. A client may repeat
// them throughout a failure, so they end no series, although they are shown like other events.
func isBackupOrFailedCall(message string, args []any) bool {
	return message == "admin" && (slices.Contains(args, "GET /v1/snapshot") || slices.Contains(args, "error"))
}

// numberWord matches a word that begins with a digit, such as "15ms", but not "n2".
var numberWord = regexp.MustCompile(`\b[0-9]\w*`)

// identify returns the key of a line's series, and the line's error. Both lack the numbers that vary between
// attempts: durations, counts and source ports. Terms and indexes have the type uint64, and are part of the key.
//
// The error is not part of the key, because a rare variant of an error would begin a new series each time.
func identify(message string, args []any) (key, cause string) {
	key = message
	for _, arg := range args {
		switch arg := arg.(type) {
		case time.Duration, int:
		case error, hclog.Quote:
			cause += numberWord.ReplaceAllString(fmt.Sprint(arg), "")
		case net.Addr:
			host, _, _ := net.SplitHostPort(arg.String())
			key += " " + host
		default:
			key += " " + fmt.Sprint(arg)
		}
	}
	return key, cause
}

// repeats holds the series of all loggers of a process.
type repeats struct {
	mu     sync.Mutex // guards the map and its series
	series map[string]*series
}

type series struct {
	length int
	seenAt time.Time

	noticeAt time.Time       // time of the last notice that lines are omitted
	omitted  int             // number of lines that were omitted since noticeAt
	causes   map[string]bool // errors that were shown since noticeAt
}

func (r *repeats) endAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.series)
}

// add counts a line. It reports whether the log shows that line, and with which additional fields.
func (r *repeats) add(key, cause string) (notice []any, isShown bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.series) > maxSeries {
		clear(r.series)
	}
	now := time.Now()
	s := r.series[key]
	if s == nil || now.Sub(s.seenAt) >= seriesPause {
		s = &series{}
		r.series[key] = s
	}
	s.length++
	s.seenAt = now
	switch {
	case s.length < repeatsShown:
		return nil, true
	case s.length == repeatsShown:
		notice = []any{"note", repeatsNotice}
	case now.Sub(s.noticeAt) >= reminderInterval:
		notice = []any{"repeats_omitted", s.omitted}
	case !s.causes[cause]:
		s.causes[cause] = true
		return nil, true
	default:
		s.omitted++
		return nil, false
	}
	s.noticeAt, s.omitted = now, 0
	s.causes = map[string]bool{cause: true}
	return notice, true
}
