package httpapi

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A log level applies to all loggers of the node for the requested time. A later request replaces
// an earlier one, and afterwards the node returns to its original level.
func TestServer_LogLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, newFake())
		node := hclog.New(&hclog.LoggerOptions{Level: hclog.Info})
		s.log = node.Named("http")
		is := func(want hclog.Level) {
			t.Helper()
			synctest.Wait()
			if got := node.GetLevel(); got != want {
				t.Errorf("the level is %v, want %v", got, want)
			}
		}
		set := func(body, want string) {
			t.Helper()
			checkResponse(t, s, "POST", "/v1/log-level", body, want, "40")
		}
		set(`{"level":"debug","for_ms":60000}`, `{"node":"n1","level":"debug","for_ms":60000,"then":"info"}`)
		is(hclog.Debug)
		time.Sleep(59 * time.Second)
		set(`{"level":"trace","for_ms":60000}`, `{"node":"n1","level":"trace","for_ms":60000,"then":"info"}`)
		time.Sleep(59 * time.Second)
		is(hclog.Trace)
		time.Sleep(time.Second)
		is(hclog.Info)
	})
}
