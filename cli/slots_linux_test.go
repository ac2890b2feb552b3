package cli

import (
	"strings"
	"syscall"
	"testing"
)

func TestExec_Slots(t *testing.T) {
	t.Parallel()
	s := alone(t)
	job := func(flags ...string) *process {
		const script = `echo $LEASEHOLD_NAME $LEASEHOLD_SLOT $((LEASEHOLD_TOKEN - LEASEHOLD_GENERATION > 0)); exec sleep 100`
		return launch(t, s.address, append(append([]string{"exec", "--ttl", "1h"}, flags...), "db", "--", "sh", "-c", script)...)
	}
	expectLine := func(p *process, want string) {
		t.Helper()
		if got := p.line(t); got != want {
			t.Fatalf("the job printed %q, want %q", got, want)
		}
	}
	first := job("--slots", "2")
	expectLine(first, "db~1 1 0")
	second := job("--shared")
	expectLine(second, "db~2 2 1")
	if code := job("--slots", "2").code(t); code != 75 {
		t.Errorf("a third job exited with %d, want 75", code)
	}
	run(t, s.address, "get", "db").expect(t, exitDone, "2 held", "")
	run(t, s.address, "get", "db~2").expect(t, exitDone, "generation", "")

	writer := job("--wait", "1h")
	s.until(t, "the writer waits", func() bool { return s.lease(t, "db").Waiters == 1 })
	run(t, s.address, "acquire", "--shared", "db").expect(t, 75, "", "slots are in use")
	first.signal(t, syscall.SIGTERM)
	second.signal(t, syscall.SIGTERM)
	expectLine(writer, "db 0 0")
	writer.signal(t, syscall.SIGTERM)
	writer.code(t)
}

func TestSlots_BadInputIsAUsageError(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"acquire --slots 0 db":                         "must be from 1 to 1024",
		"exec --slots 1025 db -- true":                 "must be from 1 to 1024",
		"acquire --slots 2 --shared db":                "either --slots or --shared",
		"acquire db~1":                                 "acquire db with slots",
		"acquire --shared " + strings.Repeat("a", 251): "at most 250 bytes",
		"get db~01":                                    "without leading zeros",
	} {
		run(t, dead(t), strings.Fields(args)...).expect(t, exitUsage, "", want)
	}
}
