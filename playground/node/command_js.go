package main

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"syscall/js"

	"leasehold/cli"
	"leasehold/supervise"
)

// runCommand runs the real command line, and returns its exit code. Each command is an instance of its own,
// so the machine can pause or kill it like a process.
func runCommand(instance js.Value) int {
	network, command := newNetwork(instance), instance.Get("command")
	// Without a DialContext, Go would send the requests to the real network, with the browser's fetch.
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return network.Dial(ctx, strings.Replace(address, "localhost:", "127.0.0.1:", 1))
		},
		DisableCompression: true,
	}
	http.DefaultTransport = reporter{transport, command}
	ctx, cancel := context.WithCancelCause(context.Background())
	defer cancel(nil)
	instance.Set("onsignal", js.FuncOf(func(_ js.Value, args []js.Value) any {
		cancel(&supervise.SignalError{Signal: syscall.Signal(args[0].Int())})
		return nil
	}))
	// Go limits os.Args to 8 KiB in a browser, so the arguments do not arrive there.
	args := []string{"leasehold"}
	for i := range command.Get("args").Length() {
		args = append(args, command.Get("args").Index(i).String())
	}
	return cli.Run(ctx, args, stream{command, 1}, stream{command, 2}, os.Getenv)
}

// reporter shows the page each request that can change the cluster, and its outcome. The page therefore knows what
// a command does without parsing its arguments or its output.
type reporter struct {
	next    http.RoundTripper
	command js.Value
}

func (r reporter) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method == http.MethodGet {
		return r.next.RoundTrip(req)
	}
	var body []byte
	if req.GetBody != nil {
		reader, _ := req.GetBody() // the body is in memory, so neither call fails
		body, _ = io.ReadAll(reader)
	}
	r.command.Call("notify", "send", req.URL.Path, string(body))
	resp, err := r.next.RoundTrip(req)
	if err == nil {
		r.command.Call("notify", "receive", resp.StatusCode)
	} else if !errors.Is(err, syscall.ECONNREFUSED) {
		r.command.Call("notify", "receive", 0)
	}
	return resp, err
}

// stream is the standard output or the standard error of a command.
type stream struct {
	command js.Value
	fd      int
}

func (s stream) Write(b []byte) (int, error) {
	s.command.Call("notify", "write", s.fd, string(b))
	return len(b), nil
}
