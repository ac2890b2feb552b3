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

// A monitor that does not catch signals yet dies of one that goes to its whole group. That
// is a stop, and no failure.
func TestJob_MonitorDiesBeforeTheStart(t *testing.T) {
	for _, tt := range []struct {
		script string
		signal syscall.Signal // 0: it failed
	}{
		{"kill -INT $$", syscall.SIGINT}, // as Control-C does
		{"kill -HUP $$", syscall.SIGHUP},
		{"kill -KILL $$", 0},
		{"exit 2", 0},
	} {
		if signal.Ignored(tt.signal) {
			continue // as under nohup: the shell inherits that, and lives on
		}
		reports := make(chan message)
		close(reports)
		j := &job{monitor: exec.Command("sh", "-c", tt.script), monitorGone: make(chan struct{}), reports: reports}
		_ = j.monitor.Run()
		close(j.monitorGone)
		err := j.waitForStart()
		stopped, ok := errors.AsType[*SignalError](err)
		if err == nil || ok != (tt.signal != 0) || ok && stopped.Signal != tt.signal {
			t.Errorf("%s: error %v, want signal %v", tt.script, err, tt.signal)
		}
	}
}

// A guard that is slow to start hears of each renewal, and so starts the command although the
// first deadline has passed.
func TestJob_SlowGuard_HearsOfRenewals(t *testing.T) {
	c, err := client.New(client.Config{Servers: []string{"n1:1"}, Holder: "h", HTTPClient: &http.Client{Transport: renewing{}}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	l, err := c.Acquire(t.Context(), "x", client.AcquireOptions{TTL: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer closeAll(r, w)
	reports := make(chan message)
	j := &job{lease: l, orders: w, reports: reports, monitorGone: make(chan struct{})}
	close(j.monitorGone)
	started := make(chan error, 1)
	go func() { started <- j.waitForStart() }()
	orders, late := receive(r), time.After(startTimeout)
	var first, latest time.Duration
	for first == 0 || bootTime() < first {
		select {
		case order := <-orders:
			latest = time.Duration(order.number)
			first = cmp.Or(first, latest)
		case <-late:
			t.Fatal("it is told of no later deadline")
		}
	}
	if latest <= first {
		t.Errorf("the first deadline was %v, the latest is %v", first, latest)
	}
	reports <- message{word: reportStarted}
	if err := <-started; err != nil {
		t.Error(err)
	}
}

// renewing is a server that grants and renews.
type renewing struct{}

func (renewing) RoundTrip(r *http.Request) (*http.Response, error) {
	var body any = wire.Grant{Name: "x", Holder: "h", Token: 1, TTLMillis: 1000}
	if r.URL.Path == "/v1/renew-many" {
		body = wire.RenewMany{Results: []wire.RenewResult{{Name: "x", Token: 1, Renewed: true, TTLMillis: 1000}}}
	}
	answer := httptest.NewRecorder()
	err := json.NewEncoder(answer).Encode(body)
	return answer.Result(), err
}
