package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/httpapi"
	"leasehold/lease"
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

// adminBackend ends every backup and every revoke with err.
type adminBackend struct {
	httpapi.Backend
	err error
}

func (adminBackend) ID() string               { return "n1" }
func (adminBackend) Status() cluster.Status   { return cluster.Status{} }
func (adminBackend) Members() cluster.Members { return cluster.Members{} }
func (adminBackend) Applied() lease.Entry     { return lease.Entry{} }

func (b adminBackend) Backup(context.Context, cluster.Consistency) (*lease.Snapshot, error) {
	return new(lease.Table).Snapshot(), b.err
}

func (b adminBackend) Revoke(context.Context, lease.Revoke) (cluster.Outcome, error) {
	return cluster.Outcome{}, b.err
}

func TestRepeats_RepeatedAdminCall_KeepsTheLimit(t *testing.T) {
	const attempts = 100
	type call struct{ method, path, body, from string }
	backup := call{"GET", "/v1/snapshot", "", "192.0.2.1"}
	revoke := call{"POST", "/v1/revoke", `{"name":"job-1","token":7,"reason":"stuck"}`, "192.0.2.1"}
	otherLease := call{"POST", "/v1/revoke", `{"name":"job-2","token":7,"reason":"stuck"}`, "192.0.2.1"}
	otherCaller := call{"POST", "/v1/revoke", revoke.body, "192.0.2.2"}
	setLevel := call{"POST", "/v1/log-level", `{"level":"info","for_ms":1000}`, "192.0.2.1"}
	noQuorum := &cluster.Unavailable{Reason: cluster.NoQuorum, Detail: "no quorum"}

	for name, tc := range map[string]struct {
		calls                 []call
		err                   error
		infos, warnings, raft int // expected numbers of admin lines by level, and of Raft's lines
	}{
		"backup without a quorum":    {calls: []call{backup}, err: noQuorum, warnings: repeatsShown, raft: repeatsShown},
		"revokes without a quorum":   {calls: []call{revoke, otherLease, otherCaller}, err: noQuorum, warnings: 3 * repeatsShown, raft: repeatsShown},
		"unknown outcome":            {calls: []call{revoke}, err: &cluster.Unknown{Cause: noQuorum}, infos: attempts, raft: repeatsShown},
		"refusal":                    {calls: []call{revoke}, err: lease.ErrLost, infos: attempts, raft: repeatsShown},
		"successful backup":          {calls: []call{backup}, infos: attempts, raft: repeatsShown},
		"a change is still an event": {calls: []call{setLevel}, infos: attempts, raft: attempts},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				logger, log := loggerAt(hclog.Info)
				cfg := httpapi.DefaultConfig()
				cfg.Backend, cfg.Logger = adminBackend{err: tc.err}, logger.Named("http")
				cfg.Insecure = true // package httptest uses the public name example.com
				api, err := httpapi.New(cfg)
				if err != nil {
					t.Fatal(err)
				}
				defer api.Close()
				for attempt := range attempts {
					logger.Named("raft").Warn("election timeout reached")
					for _, c := range tc.calls {
						r := httptest.NewRequest(c.method, c.path, strings.NewReader(c.body))
						r.RemoteAddr = fmt.Sprintf("%s:%d", c.from, 40000+attempt)
						api.ServeHTTP(httptest.NewRecorder(), r)
					}
					time.Sleep(time.Second)
				}
				expectInLog(t, log, "[INFO]  n1.http: admin", tc.infos)
				expectInLog(t, log, "[WARN]  n1.http: admin", tc.warnings)
				expectInLog(t, log, "election timeout reached", tc.raft)
				if tc.err != nil {
					expectInLog(t, log, tc.err.Error(), tc.infos+tc.warnings)
				}
			})
		})
	}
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
