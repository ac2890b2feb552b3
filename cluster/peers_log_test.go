package cluster

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func TestLink_LogsTheEndOfALongSilenceOnce(t *testing.T) {
	for failures, want := range map[int]int{0: 0, 1: 0, 10: 1} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			n := &Node{log: hclog.New(&hclog.LoggerOptions{Output: &log})}
			l := link{peer: Peer{ID: "n2"}}
			for range failures {
				l.failed(n, io.EOF)
				time.Sleep(time.Second)
			}
			l.succeeded(n)
			time.Sleep(time.Minute)
			l.succeeded(n)
			if got := strings.Count(log.String(), "responds again: node=n2"); got != want {
				t.Errorf("after %d s of failed probes, the return was logged %d times, want %d", failures, got, want)
			}
		})
	}
}
