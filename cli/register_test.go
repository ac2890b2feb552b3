package cli

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"leasehold/httpapi/wire"
	"leasehold/lease"
	"leasehold/supervise"
)

// This test shows fencing on the command line. A holder writes a register, its lease is revoked and
// granted to another holder, and its later writes are refused.
func TestRun_Register(t *testing.T) {
	t.Parallel()
	server := fakeServer(t, newFakeNode().ServeHTTP)
	for _, tt := range []struct {
		line           string
		code           int
		stdout, stderr string
	}{
		{"register get config/a", 0, "value          (never written)\nhighest token  none seen yet\nwrites         0 accepted, 0 refused\n", ""},
		{"acquire --holder w1 jobs/a", 0, "token       1\n", ""},
		{"register put --token 1 --lease jobs/a config/a one", 0, "verdict        accepted\nfenced         by token 1, which is live for jobs/a\nhighest token  1\n", ""},
		{"register put config/a two --token 1", 0, "fenced         by token 1\n", ""},
		{"revoke jobs/a --token 1 --reason stuck", 0, "jobs/a: token 1 revoked at index 4\n", ""},
		{"revoke --reason again jobs/a --token 1", 0, "jobs/a: token 1 already revoked at index 4\n", ""},
		{"revoke jobs/a --token 1 --reason stuck --json", 0, `{"name":"jobs/a","token":1,"index":4,"already":true}`, ""},
		{"register put config/a --lease jobs/a three --token 1", 1, "", "leasehold: stale_token: token is stale\n"},
		{"acquire --holder w2 jobs/a", 0, "token       8\n", ""},
		{"register put config/a four --token 8 --lease jobs/a", 0, "writes         3 accepted, 1 refused\n", ""},
		{"register put --token 1 config/a five", 1, "", "leasehold: stale_token: token is stale\n"},
		{"register put config/a six", 1, "", "token_required: the write has no token\npass the token of your grant with --token, or pass --unfenced\n"},
		{"register put config/a six --unfenced=false", 1, "", "token_required"},
		{"register put config/a six --unfenced", 0, "fenced         no: the write had no token, so nothing was checked\nhighest token  8\n", ""},
		{"register put --json --unfenced config/a -- -7", 0, `{"name":"config/a","value":"-7","index":12,"token":0,"lease":"","fenced":false,"verdict":"accepted",`, ""},
		{"register get config/a", 0, "value          -7\nhighest token  8\nwrites         5 accepted, 2 refused\n", ""},
		{"register get config/a", 0, "\nINDEX  TOKEN  LEASE   VERDICT      WHEN\n2      1      jobs/a  accepted     2h30m ago\n", ""},
		{"register get config/a", 0, "7      1      jobs/a  not_live     2h30m ago\n", ""},
		{"register get config/a", 0, "11     none   -       accepted     2h30m ago\n", ""},
		{"register get config/a --json", 0, `"highest_token":8,"accepted":5,"refused":2,"writes":[{"index":2,"token":1,"lease":"jobs/a","verdict":"accepted","at":"`, ""},
		{"revoke jobs/a --token 1 --reason x", 0, "already", ""},
		{"revoke jobs/a --token 99 --reason x", 123, "", "leasehold: lease_lost: no such grant\n"},
	} {
		t.Run(tt.line, func(t *testing.T) {
			run(t, server, strings.Fields(tt.line)...).expect(t, tt.code, tt.stdout, tt.stderr)
		})
	}
}

func TestRun_RegisterPut_AcceptsAnEmptyValue(t *testing.T) {
	t.Parallel()
	node := newFakeNode()
	server := fakeServer(t, node.ServeHTTP)
	run(t, server, "register", "put", "a", "").expect(t, exitDone, "accepted", "")
	if reg := node.table.Register("a"); reg == nil || reg.Value != "" || reg.Accepted != 1 {
		t.Errorf("the register is %+v, want one accepted write of an empty value", reg)
	}
}

// If the value is "-", the command writes its standard input, unchanged.
func TestRun_RegisterPut_StandardInput(t *testing.T) {
	t.Parallel()
	node := newFakeNode()
	server := fakeServer(t, node.ServeHTTP)
	put := func(ctx context.Context, stdin io.Reader) result {
		var stdout, stderr bytes.Buffer
		p := &program{stdin: stdin, stdout: &stdout, stderr: &stderr, env: onlyServers(server)}
		code := exitCode(p.run(ctx, []string{"leasehold", "register", "put", "a", "-"}))
		return result{code, stdout.String(), stderr.String()}
	}
	value := strings.Repeat("v\n", lease.MaxValueLen/2)
	put(t.Context(), strings.NewReader(value)).expect(t, exitDone, "accepted", "")
	if got := node.table.Register("a").Value; got != value {
		t.Errorf("%d bytes were written, want %d", len(got), len(value))
	}
	put(t.Context(), strings.NewReader(value+"x")).expect(t, exitUsage, "", "leasehold register put: value: is 4097 bytes long")
	put(t.Context(), strings.NewReader("\xff")).expect(t, exitUsage, "", "leasehold register put: value: is not valid UTF-8")
	put(t.Context(), failingReader{}).expect(t, exitError, "", "read standard input: it is broken")
	if got := node.table.Register("a").Accepted; got != 1 {
		t.Errorf("%d writes, want 1", got)
	}

	// A signal ends the command while it is blocked reading standard input.
	silent, w := io.Pipe()
	defer w.Close()
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(&supervise.SignalError{Signal: syscall.SIGINT})
	put(ctx, silent).expect(t, 128+int(syscall.SIGINT), "", "ended by signal")
}

type failingReader struct{}

func (failingReader) Read([]byte) (int, error) { return 0, errors.New("it is broken") }

// An invalid command line is refused before any server is contacted.
func TestRun_RegisterAndRevoke_UsageErrors(t *testing.T) {
	t.Parallel()
	contacted := false
	server := fakeServer(t, func(http.ResponseWriter, *http.Request) { contacted = true })
	for _, tt := range []struct{ line, stderr string }{
		{"register", "leasehold register: a command is missing\nsee leasehold register --help\n"},
		{"register nosuch", `leasehold register: unknown command "nosuch"`},
		{"register --token 1 get a", "leasehold register: flag provided but not defined: --token"},
		{"register put", "leasehold register put: expected a NAME and a VALUE, got 0 arguments\nsee leasehold register put --help\n"},
		{"register put a", "got 1 arguments"},
		{"register put a b c", "got 3 arguments"},
		{"register put a//b v", "leasehold register put: name: "},
		{"register put a v --lease b", "leasehold register put: --lease needs the --token of its grant"},
		{"register put a v --token 1 --lease b//c", "leasehold register put: --lease: "},
		{"register put a v --token 1 --lease=", "leasehold register put: --lease: "},
		{"register put a v --token 0", "flag --token: must be a positive whole number"},
		{"register put a v --token=", "flag --token: must be a positive whole number"},
		{"register put a v --unfenced --token 1", "--unfenced cannot be combined with --token or --lease"},
		{"register put a v --unfenced --lease b", "--unfenced cannot be combined with --token or --lease"},
		{"register put a v --token", "leasehold register put: flag needs an argument: --token"},
		{"register put a v --nosuch", "leasehold register put: flag provided but not defined: --nosuch"},
		{"register put a " + strings.Repeat("v", 4097), "leasehold register put: value: is 4097 bytes long"},
		{"register get", "leasehold register get: the NAME of a register is missing"},
		{"register get a b", "leasehold register get: expected one NAME, got 2"},
		{"revoke a --token 1", "leasehold revoke: --reason is missing"},
		{"revoke a --reason r", "leasehold revoke: --token is missing"},
		{"revoke --token 1 --reason r", "leasehold revoke: the NAME of a lease is missing"},
		{"revoke a --token 1 --reason=", "leasehold revoke: reason: is empty"},
		{"revoke a --token 1 --reason " + strings.Repeat("r", 256), "leasehold revoke: reason: is 256 bytes long"},
		{"requests", "leasehold requests: the ID of a request is missing"},
		{"requests a b", "leasehold requests: expected one request ID, got 2"},
		{"requests a/b", "leasehold requests: request_id: "},
	} {
		t.Run(tt.line, func(t *testing.T) {
			r := run(t, server, strings.Fields(tt.line)...)
			r.expect(t, exitUsage, "", tt.stderr)
			if r.stdout != "" || strings.Count(r.stderr, "\n") != 2 {
				t.Errorf("stdout %q, stderr %q; want two lines on stderr", r.stdout, r.stderr)
			}
		})
	}
	if contacted {
		t.Error("an invalid command line caused a request to the server")
	}
}

// If the outcome of a write is unknown, the command does not retry. It tells the user how to check
// whether the value was written.
func TestRun_RegisterPut_UnknownOutcome(t *testing.T) {
	t.Parallel()
	puts := 0
	server := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			puts++
		}
		respond(w, 504, wire.Problem{Code: "outcome_unknown", Detail: "leadership was lost"})
	})
	run(t, server, "register", "put", "a", "v").
		expect(t, exitError, "", "leasehold: outcome_unknown: leadership was lost\nto see whether the value was written, run: leasehold register get --server "+server+" a\n")
	if puts != 1 {
		t.Errorf("the write was sent %d times, want once", puts)
	}
}

func TestRun_RegisterAndRevoke_NoServer_ExitWith125(t *testing.T) {
	for _, line := range []string{"register put a v", "register get a", "revoke a --token 1 --reason r", "requests r1"} {
		run(t, unusedAddress(t), append(strings.Fields(line), "--timeout", "50ms")...).expect(t, exitUnavailable, "", "unreachable: ")
	}
}

// The help of register lists its subcommands, and each subcommand has its own help.
func TestRun_Register_Help(t *testing.T) {
	for _, line := range []string{"register --help", "register put --help", "register get a --help"} {
		r := run(t, unusedAddress(t), strings.Fields(line)...)
		r.expect(t, exitDone, "leasehold register", "")
	}
	run(t, unusedAddress(t), "register", "--help").expect(t, exitDone, "show the value of a register and its latest writes", "")
}
