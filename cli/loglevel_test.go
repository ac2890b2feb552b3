package cli

import "testing"

func TestLogLevel_ChangesTheLevelTemporarily(t *testing.T) {
	t.Parallel()
	address := startSingleNode(t).address
	run(t, address, "log-level", "--for", "1m", "debug").expect(t, exitDone, "n1: debug for 1m0s, then info\n", "")
	run(t, address, "log-level", "--json", "info").expect(t, exitDone, `{"node":"n1","level":"info","for_ms":600000,"then":"info"}`, "")
	run(t, address, "log-level", "loud").expect(t, exitUsage, "", "expected one log level: trace, debug, info, warn, error")
	run(t, address, "log-level", "--for", "1ms", "debug").expect(t, exitUsage, "", "--for is 1ms, but must be from 1s to 24h0m0s")
}
