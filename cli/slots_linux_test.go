package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"leasehold/httpapi/wire"
)

func TestExec_Slots(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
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
		"elect --slots 0 db -- true":                   "must be from 1 to 1024",
		"acquire --slots 2 --shared db":                "either --slots or --shared",
		"acquire db~1":                                 "acquire db with slots",
		"acquire --shared " + strings.Repeat("a", 251): "at most 250 bytes",
		"get db~01":                                    "without leading zeros",
	} {
		run(t, unusedAddress(t), strings.Fields(args)...).expect(t, exitUsage, "", want)
	}
}

// acquireSlot acquires one of two slots of db for the holder c, and returns the token.
func acquireSlot(t *testing.T, s *server) string {
	t.Helper()
	r := run(t, s.address, "acquire", "--slots", "2", "--holder", "c", "--ttl", "1h", "--json", "db")
	var g wire.Grant
	if err := json.Unmarshal([]byte(r.stdout), &g); err != nil {
		t.Fatalf("decode the grant: %v in %+v", err, r)
	}
	return number(g.Token)
}

func TestSlots_TokenWithTheWrongName_PointsToItsSlot(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	acquireSlot(t, s)
	token := acquireSlot(t, s)
	for _, command := range []string{"release --holder c", "renew --holder c", "revoke --reason stuck"} {
		for _, name := range []string{"db", "db~1", "db~3"} {
			r := expectLine(t, s.address, command+" --token "+token+" "+name, exitLost, "", "belongs to db~2, which is still held")
			if strings.Contains(r.stderr, "acquire") {
				t.Errorf("%s %s advises a new acquire: %s", command, name, r.stderr)
			}
		}
	}
	expectLine(t, s.address, "release --holder c --token "+token+" db~2", exitDone, "released", "")
	// No slot has the token now, so the server's advice is right.
	expectLine(t, s.address, "renew --holder c --token "+token+" db", exitLost, "", "acquire it again")
}

func TestSlots_Refusal_SaysHowToFindTheHolders(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	acquireSlot(t, s)
	for _, line := range []string{"acquire --slots 1 db", "acquire db", "acquire --wait 10ms db", "exec --slots 1 db -- true"} {
		expectLine(t, s.address, line, exitNotAcquired, "", "run: leasehold list --server "+s.address+" --prefix 'db~'\n")
	}
}

func TestSlots_Get_ReportsAReleaseOnce(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	expectLine(t, s.address, "release --holder c --token "+acquireSlot(t, s)+" db~1", exitDone, "", "")
	if r := run(t, s.address, "get", "db~1"); strings.Count(r.stdout, "released") != 1 {
		t.Errorf("want one line about the release:\n%s", r.stdout)
	}
}

func TestSlots_Refusal_NamesItsCause(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	expectLine(t, s.address, "acquire --slots 2 --ttl 1h --lock-delay 1m db", exitDone, "db~1", "")
	acquireSlot(t, s)
	expectLine(t, s.address, "acquire --slots 2 db", exitNotAcquired, "", "with a limit of 2, all slots are in use (2 held);")
	expectLine(t, s.address, "revoke --reason stuck db~1 --token "+number(s.lease(t, "db~1").Token), exitDone, "", "")
	expectLine(t, s.address, "acquire --slots 2 db", exitNotAcquired, "", "(1 held, 1 cooling in a lock delay)")
	expectLine(t, s.address, "acquire db", exitNotAcquired, "", "needs the whole lease, but slots are in use (1 held, 1 cooling")

	launch(t, s.address, "acquire", "--wait", "5m", "--holder", "carol", "db")
	s.until(t, "the writer waits", func() bool { return s.lease(t, "db").Waiters == 1 })
	expectLine(t, s.address, "acquire --shared db", exitNotAcquired, "", "cannot overtake the writer carol")
}

func TestSlots_ListAndGet_ShowTheQueue(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	acquireSlot(t, s)
	launch(t, s.address, "acquire", "--wait", "5m", "--holder", "carol", "db")
	s.until(t, "the writer waits", func() bool { return s.lease(t, "db").Waiters == 1 })
	expectLine(t, s.address, "list --json", exitDone, `"waiters":1`, "")
	expectLine(t, s.address, "get --json db~1", exitDone, `"queue":[{"holder":"carol"`, "")
}

func TestSlots_Register_ExplainsWhyALiveHolderIsRefused(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	first, second := acquireSlot(t, s), acquireSlot(t, s) // The first token is also the generation.
	const advice = "stale until all its slots have been free; nothing was written\n"
	put := "register put r value --token "
	expectLine(t, s.address, put+first+" --lease db~2", exitError, "", advice)
	expectLine(t, s.address, put+second+" --lease db~2", exitDone, "", "")
	expectLine(t, s.address, put+first+" --lease db~1", exitError, "", advice)
	expectLine(t, s.address, put+first, exitError, "", advice)

	// A writer that is really outdated gets the usual advice.
	expectLine(t, s.address, put+"1", exitError, "", "will never accept this token")
	expectLine(t, s.address, "release --holder c db~1 --token "+first, exitDone, "", "")
	expectLine(t, s.address, put+first+" --lease db~1", exitError, "", "will never accept this token")
}

func TestSlots_RenewManyAndBatch_NameTheSlotOfAToken(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	grant := `"name":"db","token":` + acquireSlot(t, s)
	for path, body := range map[string]string{
		"/v1/renew-many": `{"holder":"c","renewals":[{` + grant + `}]}`,
		"/v1/batch":      `{"calls":[{"release":{"holder":"c",` + grant + `}}]}`,
	} {
		response, err := (&http.Client{Timeout: time.Minute}).Post("http://"+s.address+path, "application/json", strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if got := string(text); !strings.Contains(got, "belongs to db~1") || strings.Contains(got, "no such grant") {
			t.Errorf("%s responded with %s, want a refusal that names db~1", path, got)
		}
	}
}

func TestElect_Slots(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	expectSuffix := func(p *process, want string) {
		t.Helper()
		if got := p.line(t); !strings.HasSuffix(got, want) {
			t.Fatalf("the process printed %q, want a line that ends with %q", got, want)
		}
	}
	observer := launch(t, s.address, "elect", "--observe", "db")
	expectSuffix(observer, "nobody")
	var leaders []*process
	for _, slot := range []string{"db~1", "db~2"} {
		p := launch(t, s.address, "elect", "--slots", "2", "--ttl", "1h", "--value", "at-"+slot, "db", "--", "sh", "-c", "echo $LEASEHOLD_NAME; exec sleep 100")
		expectSuffix(p, slot)
		leaders = append(leaders, p)
	}
	expectSuffix(observer, "shared")
	expectSuffix(launch(t, s.address, "elect", "--observe", "db~2"), "at-db~2")
	for _, p := range leaders {
		p.signal(t, syscall.SIGTERM)
		p.code(t)
	}
	expectSuffix(observer, "nobody")
}
