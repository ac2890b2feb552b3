package cli

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func loggerAt(level hclog.Level) (hclog.Logger, *strings.Builder) {
	var log strings.Builder
	return newLogger(hclog.LoggerOptions{Name: "n1", Level: level, Output: &log, Exclude: isDisconnect}), &log
}

func expectInLog(t *testing.T, log fmt.Stringer, text string, want int) {
	t.Helper()
	if got := strings.Count(log.String(), text); got != want {
		t.Errorf("the log contains %q %d times, want %d:\n%s", text, got, want, log)
	}
}

func TestRepeats_LastingFailure_ShowsItsBeginningAndReminders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logger, log := loggerAt(hclog.Info)
		var writers sync.WaitGroup
		for i := range 10 + 2*300 {
			writers.Go(func() { logger.Named("raft").Info("entering candidate state", "term", uint64(3)) })
			writers.Go(func() {
				logger.Warn("rejected", "from", &net.TCPAddr{IP: net.IPv6loopback, Port: i}, "count", i,
					"time", time.Duration(i*i*i*i), "error", fmt.Errorf("read 127.0.0.1:%d", i))
			})
			time.Sleep(time.Second)
		}
		writers.Wait()
		expectInLog(t, log, "entering candidate state", 12)
		expectInLog(t, log, "rejected", 12)
		expectInLog(t, log, repeatsNotice, 2)
		expectInLog(t, log, "repeats_omitted=299\n", 4)
	})
}

func TestRepeats_SecondFailure_IsShownInFull(t *testing.T) {
	for name, between := range map[string]func(hclog.Logger){
		"after a minute": func(hclog.Logger) { time.Sleep(time.Minute) },
		"after an event": func(logger hclog.Logger) { logger.Info("became the leader") },
	} {
		for _, level := range []hclog.Level{hclog.Info, hclog.Warn} {
			synctest.Test(t, func(t *testing.T) {
				logger, log := loggerAt(level)
				for range 2 {
					for range 100 {
						logger.Named("raft").Warn(name)
					}
					between(logger)
				}
				expectInLog(t, log, name, 2*repeatsShown)
			})
		}
	}
}

func TestRepeats_RareError_IsShownOnceBetweenReminders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logger, log := loggerAt(hclog.Info)
		for range 10 {
			for range 60 {
				logger.Error("failed", "error", errors.New("n2 refuses"))
				time.Sleep(time.Second)
			}
			logger.Error("failed", "error", errors.New("n3 refuses"))
		}
		expectInLog(t, log, "n3 refuses", 2)
	})
}

func TestRepeats_OtherPeerOrTerm_IsNotARepeat(t *testing.T) {
	values := []any{
		"127.0.0.1:8002", "127.0.0.1:8003", uint64(2), uint64(3),
		&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)},
	}
	logger, log := loggerAt(hclog.Info)
	for range 100 {
		for _, value := range values {
			logger.Error("failed", "value", value)
		}
	}
	expectInLog(t, log, "failed", len(values)*repeatsShown)
}

func TestRepeats_EventsAndTheLevelDebug_OmitNothing(t *testing.T) {
	logger, log := loggerAt(hclog.Info)
	raft := logger.Named("raft")
	for range 100 {
		logger.Named("http").Info("admin", "call", "snapshot")
	}
	logger.SetLevel(hclog.Debug)
	for range 100 {
		raft.Error("failed")
	}
	expectInLog(t, log, "admin", 100)
	expectInLog(t, log, "failed", 100)
	expectInLog(t, log, "omitted", 0)
}

func TestRepeats_DiscardedLines_DoNotCount(t *testing.T) {
	const message = "failed to decode incoming command"
	logger, log := loggerAt(hclog.Error)
	for range 100 {
		logger.Warn("below the level")
		logger.Error(message, "error", io.ErrUnexpectedEOF)
	}
	logger.SetLevel(hclog.Info)
	for range 100 {
		logger.Warn("below the level")
		logger.Error(message, "error", errors.New("unknown rpc type"))
	}
	expectInLog(t, log, "below the level", repeatsShown)
	expectInLog(t, log, message, repeatsShown)
	expectInLog(t, log, repeatsNotice, 2)
}

func TestRepeats_ManyDifferentLines_UseBoundedMemory(t *testing.T) {
	r := repeats{series: map[string]*series{}}
	for i := range 3 * maxSeries {
		if _, isShown := r.add(fmt.Sprint(i), ""); !isShown || len(r.series) > maxSeries+1 {
			t.Fatalf("line %d: shown=%v with %d series, want it shown with about %d at most", i, isShown, len(r.series), maxSeries)
		}
	}
}
