//go:build unix

package supervise

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

// A signal to the whole process group can kill the monitor before it has installed its handlers. For
// INT and HUP, the job reports a SignalError instead of a failure.
func TestJob_MonitorKilledBeforeTheStart_ReportsTheSignal(t *testing.T) {
	for _, tt := range []struct {
		script string
		signal syscall.Signal // 0 means an ordinary failure
	}{
		{"kill -INT $$", syscall.SIGINT}, // as Control-C does
		{"kill -HUP $$", syscall.SIGHUP},
		{"kill -KILL $$", 0},
		{"exit 2", 0},
	} {
		if signal.Ignored(tt.signal) {
			continue // under nohup, for example, the shell inherits the ignored signal and survives
		}
		reports := make(chan message)
		close(reports)
		j := &job{monitor: exec.Command("sh", "-c", tt.script), monitorGone: make(chan struct{}), reports: reports}
		_ = j.monitor.Run()
		close(j.monitorGone)
		err := j.waitForStart()
		stopped, ok := errors.AsType[*SignalError](err)
		if err == nil || ok != (tt.signal != 0) || ok && stopped.Signal != tt.signal {
			t.Errorf("%s: waitForStart returned %v, want signal %v", tt.script, err, tt.signal)
		}
	}
}

// While the guard is still starting, the job sends it the new deadline after each renewal. A slow guard
// can therefore start the command even after the first deadline has passed.
func TestJob_SlowGuard_ReceivesRenewedDeadlines(t *testing.T) {
	c, err := client.New(client.Config{Servers: []string{"n1:1"}, Holder: "h", HTTPClient: &http.Client{Transport: renewing{ttl: time.Hour}}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	l, err := c.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer closeAll(r, w)
	reports := make(chan message, 1) // waitForStart may have failed before the report
	j := &job{lease: l, orders: w, reports: reports, monitorGone: make(chan struct{})}
	close(j.monitorGone)
	started := make(chan error, 1)
	go func() { started <- j.waitForStart() }()
	orders, late := receive(r), time.After(startTimeout)
	nextDeadline := func() time.Duration {
		select {
		case order := <-orders:
			return time.Duration(order.number)
		case <-late:
			t.Fatal("the guard received no new deadline")
			return 0
		}
	}
	first := nextDeadline()
	if err := l.SetValue(t.Context(), "v"); err != nil { // This renews the lease.
		t.Fatal(err)
	}
	if latest := nextDeadline(); latest <= first {
		t.Errorf("the first deadline was %v and the latest is %v, want a later deadline", first, latest)
	}
	reports <- message{word: reportStarted}
	if err := <-started; err != nil {
		t.Error(err)
	}
}

// renewing is a fake server that accepts every acquire and renewal.
type renewing struct {
	ttl time.Duration // the TTL of every grant; 0 means one second
}

func (s renewing) RoundTrip(r *http.Request) (*http.Response, error) {
	ttl := cmp.Or(s.ttl, time.Second).Milliseconds()
	var body any = wire.Grant{Name: "x", Holder: "h", Token: 1, Generation: 1, TTLMillis: ttl}
	if r.URL.Path == "/v1/renew-many" {
		body = wire.RenewMany{Results: []wire.RenewResult{{Name: "x", Token: 1, Renewed: true, TTLMillis: ttl}}}
	}
	recorder := httptest.NewRecorder()
	err := json.NewEncoder(recorder).Encode(body)
	return recorder.Result(), err
}
