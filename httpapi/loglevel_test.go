package httpapi

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// A level holds for its time and no longer, for all loggers of the node. A later call
// takes the place of an earlier one, and what comes back is the level of the start.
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
