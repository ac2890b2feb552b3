package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"leasehold/httpapi/wire"
	"leasehold/supervise"
)

// The test takes a lease through its life cycle on the command line, and checks the output and the
// exit code of each step.
func TestRun_AcquireRenewReleaseGet(t *testing.T) {
	t.Parallel()
	node := newFakeNode()
	server := fakeServer(t, node.ServeHTTP)
	for _, tt := range []struct {
		line           string
		code           int
		stdout, stderr string
	}{
		{"get jobs/a", 0, "state  free\nlast   token 3 of w0, expired at index 9\n       no renewal of token 3", ""},
		{"acquire --holder w1 --ttl 5s jobs/a --request-id r1 --value here", 0, "token       1\nholder      w1\nttl         5s\n", ""},
		{"acquire --holder w1 --request-id r1 jobs/a", 0, "replayed    yes", ""},
		{"acquire jobs/a --holder w2", 75, "", "leasehold: held: token is live\nthe lease is held by w1, token 1\nretry after: 1.5s\n"},
		{"get jobs/a", 0, "remaining  7.2s", ""},
		{"get jobs/a", 0, "granted    1h30m ago", ""},
		{"renew --holder w1 --token 1 jobs/a", 0, "token       1\n", ""},
		{"renew --holder w2 --token 1 jobs/a", 1, "", "leasehold: not_holder: "},
		{"renew --holder w1 --token 9 jobs/a", 123, "", "leasehold: lease_lost: "},
		{"release jobs/a --holder w1 --token 9", 123, "", "leasehold: lease_lost: "},
		{"release jobs/a --holder w1 --token 1", 0, "jobs/a: token 1 released at index", ""},
		{"release jobs/a --holder w1 --token 1", 0, "jobs/a: token 1 already released at index", ""},
		{"acquire --holder w1 --request-id r1 jobs/a", 123, "", "leasehold: request_ended: "},
		{"acquire --holder w1 jobs/a --json", 0, `"holder":"w1"`, ""},
		{"acquire --holder w1 jobs/a --reclaim --json", 0, `"token":`, ""},
	} {
		t.Run(tt.line, func(t *testing.T) {
			run(t, server, strings.Fields(tt.line)...).expect(t, tt.code, tt.stdout, tt.stderr)
		})
	}
}

// Without --holder, each acquire generates a different holder.
func TestRun_Acquire_DefaultHolder_IsUnique(t *testing.T) {
	t.Parallel()
	server := fakeServer(t, newFakeNode().ServeHTTP)
	var holders []string
	for _, name := range []string{"a", "b"} {
		r := run(t, server, "acquire", name, "--json")
		var g wire.Grant
		if err := json.Unmarshal([]byte(r.stdout), &g); err != nil {
			t.Fatalf("decode the JSON output: %v in %q", err, r.stdout)
		}
		if g.TTLMillis != 10_000 || !strings.Contains(g.Holder, fmt.Sprint(os.Getpid())) {
			t.Errorf("grant %+v; want 10 s for a holder with the process id", g)
		}
		holders = append(holders, g.Holder)
	}
	if holders[0] == holders[1] {
		t.Errorf("both acquires used the holder %q, want different holders", holders[0])
	}
}

// An invalid command line is refused before any server is contacted. The message is one line,
// followed by a hint.
func TestRun_UsageErrors(t *testing.T) {
	contacted := false
	server := fakeServer(t, func(http.ResponseWriter, *http.Request) { contacted = true })
	for _, tt := range []struct{ line, stderr string }{
		{"nosuch", `leasehold: unknown command "nosuch"` + "\n"},
		{"aquire a", `unknown command "aquire"; did you mean "acquire"?`},
		{"Stauts", `did you mean "status"?`},
		{"register pt a", `leasehold register: unknown command "pt"; did you mean "put"?`},
		{"kill n1", "run: leasehold cluster kill n1\n"},
		{"get a --server n2", `server "n2" is a node ID, not an address; with the default ports, use 127.0.0.1:8002`},
		{"fault cut --for 1s --server leader", `server "leader" is a role`},
		{"status --server 8002", "use 127.0.0.1:8002"},
		{"help nosuch", "nosuch"},
		{"--nosuch", "leasehold: flag provided but not defined: --nosuch"},
		{"--json get a", "leasehold: the flag --json goes after the command, as in: leasehold COMMAND --json"},
		{"-server=a:1 get a", "leasehold: the flag --server goes after the command"},
		{"acquire", "leasehold acquire: the NAME of a lease is missing"},
		{"acquire a b", "leasehold acquire: expected one NAME, got 2"},
		{"acquire a --nosuch", "leasehold acquire: flag provided but not defined: --nosuch"},
		{"acquire a//b", "leasehold acquire: name: "},
		{"acquire a --ttl 5", "flag --ttl: must be a duration such as"},
		{"acquire a --ttl 1500us", "flag --ttl: must be a whole number of milliseconds"},
		{"acquire a --ttl 0s", "flag --ttl: must be greater than 0"},
		{"acquire a --ttl -5s", "flag --ttl: must be greater than 0"},
		{"acquire a --holder=", "leasehold acquire: holder: is empty"},
		{"acquire a --request-id x/y", "leasehold acquire: request_id: "},
		{"acquire a --request-id=", "leasehold acquire: request_id: is empty"},
		{"acquire a --value " + strings.Repeat("v", 4097), "leasehold acquire: value: "},
		{"acquire a --server nowhere", `leasehold acquire: server "nowhere"`},
		{"renew a --token 7", "leasehold renew: --holder is missing"},
		{"renew a --holder h", `--token is missing; "leasehold acquire" prints the token, and "leasehold get NAME" shows it`},
		{"release a --holder h --token 0", "flag --token: must be a positive whole number"},
		{"release a --holder h --token 0x7", "flag --token: must be a positive whole number"},
		{"release a --holder h --token -7", "flag --token: must be a positive whole number"},
		{"list db", `use --prefix "db"`},
		{"list a b", "leasehold list: unexpected arguments"},
		{"list --stale false", "to turn a flag off"},
		{"list --json=off", `invalid value "off" for flag --json: must be true or false`},
		{"serve --fast-failover=", `invalid value "" for flag --fast-failover: must be true or false`},
		{"serve --fast-failover false --id n1", `["false"]; to turn a flag off, write --FLAG=false`},
		{"serve --fast-failover off", `["off"]; to turn a flag off, write --FLAG=false`},
		{"status a", "leasehold status: unexpected arguments"},
		{"bench --work nosuch", `leasehold bench: invalid --work "nosuch"`},
		{"bench --clients 0", "leasehold bench: invalid --clients 0"},
		{"bench --programs 17", "leasehold bench: invalid --programs 17"},
		{"stopwatch --outages 0", "leasehold stopwatch: invalid --outages 0"},
		{"stopwatch n1", "leasehold stopwatch: unexpected arguments"},
	} {
		t.Run(tt.line, func(t *testing.T) {
			r := run(t, server, strings.Fields(tt.line)...)
			r.expect(t, exitUsage, "", tt.stderr)
			if r.stdout != "" || strings.Count(r.stderr, "\n") != 2 && tt.line != "help nosuch" {
				t.Errorf("stdout %q, stderr %q; want two lines on stderr", r.stdout, r.stderr)
			}
		})
	}
	if contacted {
		t.Error("an invalid command line caused a request to the server")
	}
}

func TestRun_WithoutACommand_ListsTheCommands(t *testing.T) {
	r := run(t, "")
	r.expect(t, exitUsage, "", "leasehold: a command is missing")
	if r.stdout != "" || !strings.Contains(r.stderr, "run one node of a cluster") {
		t.Errorf("stdout %q, stderr %q; want the help on stderr", r.stdout, r.stderr)
	}
}

func TestRun_ArgumentRejectedByTheServer_IsAUsageError(t *testing.T) {
	t.Parallel()
	server := fakeServer(t, func(w http.ResponseWriter, _ *http.Request) {
		respond(w, 400, wire.Problem{Code: "invalid_argument", Detail: "ttl_ms is below 100", Field: "ttl_ms"})
	})
	run(t, server, "acquire", "a", "--ttl", "1ms").expect(t, exitUsage, "", "leasehold: invalid_argument: ttl_ms is below 100\n")
}

func TestRun_DurationOutOfRange_NamesTheFlag(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	for line, want := range map[string]string{
		"acquire --wait 24h a":                   "leasehold acquire: --wait is 24h0m0s, but must be from 0s to 10m0s\n",
		"acquire --lock-delay 2m a":              "--lock-delay is 2m0s, but must be from 0s to 1m0s\n",
		"hold --ttl 48h a":                       "leasehold hold: --ttl is 48h0m0s, but must be from ",
		"renew --holder h --token 1 --ttl 48h a": "--ttl is 48h0m0s",
	} {
		run(t, s.address, strings.Fields(line)...).expect(t, exitUsage, "", want)
	}
}

func TestRun_Help_ExplainsSurprisingBehavior(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ command, want string }{
		{"acquire", "does not store the number of slots"},
		{"exec", "does not store the number of slots"},
		{"exec", "ends by that signal even if COMMAND exited with 0"},
		{"get", "used only through slots has no last grant"},
		{"get", "only that nobody holds this slot"},
	} {
		run(t, "", tt.command, "--help").expect(t, exitDone, tt.want, "")
	}
}

// An error without a dedicated exit code exits with 1, and the message includes the API's error
// code.
func TestRun_OtherErrors_ExitWith1(t *testing.T) {
	t.Parallel()
	server := fakeServer(t, func(w http.ResponseWriter, _ *http.Request) {
		respond(w, 429, wire.Problem{Code: "too_many_leases", Detail: "there are 10 already"})
	})
	run(t, server, "acquire", "a").expect(t, exitError, "", "leasehold: too_many_leases: there are 10 already\n")
}

func TestRun_NoServer_ExitsWith125(t *testing.T) {
	for _, line := range []string{
		"acquire a", "renew --holder h --token 7 a", "release --holder h --token 7 a", "get a", "list",
		"status", "bench --duration 100ms", "stopwatch", "version --server " + unusedAddress(t),
	} {
		t.Run(line, func(t *testing.T) {
			run(t, unusedAddress(t), append(strings.Fields(line), "--timeout", "50ms")...).
				expect(t, exitUnavailable, "", "unreachable: ")
		})
	}
}

// A server without a quorum causes the same exit code as an unreachable server.
func TestRun_NoQuorum_ExitsWith125(t *testing.T) {
	t.Parallel()
	refuse := func(w http.ResponseWriter, _ *http.Request) {
		respond(w, 503, wire.Problem{Code: "no_quorum", Detail: "n1 reaches only itself"})
	}
	runUntilTimeout(t, refuse, "get", "a", "--timeout", "1s").expect(t, exitUnavailable, "", "leasehold: no_quorum: n1 reaches only itself\n")
}

// The user needs the request ID to find out whether the acquire was applied.
func TestRun_Acquire_UnknownOutcome_PrintsTheRequestID(t *testing.T) {
	t.Parallel()
	disconnect := func(w http.ResponseWriter, _ *http.Request) {
		if conn, _, err := w.(http.Hijacker).Hijack(); err == nil {
			conn.Close()
		}
	}
	runUntilTimeout(t, disconnect, "acquire", "a", "--request-id", "r-77", "--timeout", "1s").
		expect(t, exitError, "", "request id: r-77\n")
}

// Several servers can be given as a comma-separated list, or by repeating --server.
func TestRun_ServerFlag_OverridesTheEnvironmentAndAcceptsLists(t *testing.T) {
	t.Parallel()
	server := fakeServer(t, newFakeNode().ServeHTTP)
	for _, flags := range [][]string{
		{"--server", server},
		{"--server", unusedAddress(t) + "," + server},
		{"--server=" + unusedAddress(t), "--server", server},
	} {
		run(t, unusedAddress(t), append([]string{"get", "a"}, flags...)...).expect(t, exitDone, "free", "")
	}
	run(t, unusedAddress(t)+", "+server, "get", "a").expect(t, exitDone, "free", "")
}

func TestRun_SignalWhileWaiting_ExitsWith128AndItsNumber(t *testing.T) {
	t.Parallel()
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM} {
		ctx, cancel := context.WithCancelCause(t.Context())
		server := fakeServer(t, func(w http.ResponseWriter, _ *http.Request) {
			respond(w, 503, wire.Problem{Code: "no_leader", Detail: "an election is under way"})
			cancel(&supervise.SignalError{Signal: sig})
		})
		runWith(ctx, server, "get", "a").expect(t, 128+int(sig), "", "leasehold: cancelled: ended by signal")
	}
}

// A real signal to the process cancels the context, with the signal as the cause.
func TestSignals_TERM_EndsTheContext(t *testing.T) {
	ctx, signals := supervise.NewSignals(t.Context())
	signals.Catch()
	if err := syscall.Kill(os.Getpid(), syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	<-ctx.Done()
	if code := exitCode(context.Cause(ctx)); code != 128+15 {
		t.Errorf("exit code %d for %v, want 143", code, context.Cause(ctx))
	}
}

func TestRun_StdoutBroken_IsAnError(t *testing.T) {
	t.Parallel()
	server := fakeServer(t, newFakeNode().ServeHTTP)
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skip("no /dev/full here: ", err)
	}
	defer full.Close()
	for _, line := range []string{"get a", "get a --json", "acquire b", "list", "version", "status", "--version", "--help", "get --help", "register --help"} {
		var stderr strings.Builder
		code := Run(t.Context(), append([]string{"leasehold"}, strings.Fields(line)...), full, &stderr,
			onlyServers(server))
		if code != exitError {
			t.Errorf("%s: exit code %d, want 1; stderr %q", line, code, stderr.String())
		}
	}
}
