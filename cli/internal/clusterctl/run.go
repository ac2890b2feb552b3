package clusterctl

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/internal/plain"
)

//go:embed help.txt
var help string

// The environment variables that help.txt describes.
const (
	directoryVariable = "LEASEHOLD_CLUSTER_DIR"
	serversVariable   = "LEASEHOLD_SERVER"
	basePortVariable  = "LEASEHOLD_BASE_PORT"
	binaryVariable    = "LEASEHOLD"
	flagsVariable     = "LEASEHOLD_SERVE_FLAGS"
)

// CommandVariable tells a node what the user types to run this command for its cluster. The node reports
// the value in its status.
const CommandVariable = "LEASEHOLD_CLUSTER_COMMAND"

// These first arguments are not meant for users.
const (
	// executableOption prints the path of this program. A wrapper uses it to find out whether a program
	// can run, and to bypass any script around the program, which is meant for the nodes.
	executableOption = "--executable"
	// wrapperOption is followed by the absolute path of the wrapper that runs the command.
	wrapperOption = "--wrapper"
	// wakeOption runs the process that ends a timed pause.
	wakeOption = "--wake"
	// gatewayOption runs the gateway of the cluster.
	gatewayOption = "--gateway"
)

const onWindows = runtime.GOOS == "windows"

// Options connects the command to the rest of the command line.
type Options struct {
	Stdout, Stderr io.Writer
	Getenv         func(string) string
	// Key is the API key for the nodes, if they require one.
	Key string
	// PrintMembers prints the members as "leasehold members" does.
	PrintMembers func(context.Context, *client.API, wire.Cluster) error
	// ExitOnClosedPipe ends the command as soon as nobody reads its output.
	ExitOnClosedPipe func()
	// RunCommand runs another command of leasehold in this process.
	RunCommand func(ctx context.Context, args []string) error
}

// cluster is a local cluster, for the duration of one command.
type cluster struct {
	Options
	directory
	invocation
	ctx context.Context
	api *client.API // only for requests to a single node

	binary     string        // the program that new nodes run
	givenFlags flagList      // from LEASEHOLD_SERVE_FLAGS
	wanted     map[mode]bool // the modes that the command line turns on or off
	started    map[string]*child
}

// Run runs the command with these arguments, reports any error, and returns the exit code. If ctx
// ends, Run returns without a report.
func Run(ctx context.Context, o Options, args []string) int {
	c := &cluster{
		Options: o, ctx: ctx, givenFlags: strings.Fields(o.Getenv(flagsVariable)),
		wanted: map[mode]bool{}, started: map[string]*child{},
	}
	if len(args) >= 2 && args[0] == wrapperOption {
		c.wrapper, args = args[1], args[2:]
	}
	err := c.run(args)
	if err == nil {
		return 0
	}
	if ctx.Err() != nil {
		return 1
	}
	name := "leasehold cluster"
	if c.wrapper != "" {
		name = filepath.Base(c.wrapper)
	}
	c.notef("%s: %v", name, err)
	if _, ok := errors.AsType[usageError](err); ok {
		c.notef("to list the commands: %s", c.command("help"))
		return 2
	}
	return 1
}

// parse returns the function that runs a command, or an error if the command is unknown or has the wrong
// number of arguments.
func (c *cluster) parse(name string, args []string) (func() error, error) {
	plain := map[string]func() error{"wipe": c.wipe, "status": c.status, "heal": c.heal, "add": c.add}
	withNode := map[string]func(string) error{
		"isolate": c.isolate, "remove": c.remove, "replace": c.replace, "timeout": c.timeout, "compact": c.compact,
	}
	withList := map[string]func([]string) error{
		"start": c.start, "restart": c.restart, "stop": c.stop, "logs": c.logs, "partition": c.partition,
		"kill": c.kill, "pause": c.pause, "resume": c.resume, "limit": c.limit, "control": c.control,
		wakeOption: c.wake, gatewayOption: c.serveGateway,
	}
	switch {
	case plain[name] != nil && len(args) > 0:
		return nil, usagef("too many arguments after %q", name)
	case plain[name] != nil:
		return plain[name], nil
	case withNode[name] != nil && len(args) != 1:
		return nil, needsOneNode(name)
	case withNode[name] != nil:
		return func() error { return withNode[name](args[0]) }, nil
	case withList[name] != nil:
		return func() error { return withList[name](args) }, nil
	}
	return nil, usagef("unknown command %q", name)
}

func needsOneNode(command string) error {
	return usagef("%q needs exactly one node ID, for example n2", command)
}

func (c *cluster) run(args []string) (err error) {
	if c.executable, err = executable(); err != nil {
		return err
	}
	if len(args) == 0 || args[0] == "" || slices.Contains(args, "--help") {
		args = []string{"help"}
	}
	switch args[0] {
	case executableOption:
		c.printf("%s", c.executable)
		return nil
	case "help", "-h":
		_, err := strings.NewReplacer("{command}", c.name(), "{program}", c.program()).WriteString(c.Stdout, help)
		return err
	}
	command, err := c.parse(args[0], args[1:])
	if err != nil {
		return err
	}

	if c.dir, err = canonical(c.clusterDirectory(c.Getenv)); err != nil {
		return err
	}
	c.binary = c.executable
	if given := c.Getenv(binaryVariable); given != "" {
		if c.binary, err = filepath.Abs(given); err != nil {
			return err
		}
	}
	// The API needs some server, but each request names its own.
	if c.api, err = client.NewAPI(client.Config{Servers: []string{"127.0.0.1:1"}, Key: c.Key, TryTimeout: faultTimeout}); err != nil {
		return err
	}
	defer c.api.Close()
	defer c.unlock()
	return command()
}

// printf prints a line of the result.
func (c *cluster) printf(format string, args ...any) { plain.Fprintf(c.Stdout, format+"\n", args...) }

// notef prints a line on standard error, where it does not disturb scripts that parse the result.
func (c *cluster) notef(format string, args ...any) { plain.Fprintf(c.Stderr, format+"\n", args...) }

// failf returns an error for the user. Unlike other errors, it is never wrapped, so it may consist of
// several sentences.
func failf(format string, args ...any) error { return plain.Errorf(format, args...) }

// usageError reports an invalid command line.
type usageError string

func (e usageError) Error() string { return string(e) }

func usagef(format string, args ...any) error { return usageError(fmt.Sprintf(format, args...)) }

// await polls a condition, and reports whether it became true within the limit and before the command
// was interrupted. It checks the condition at least once.
func (c *cluster) await(limit time.Duration, condition func() bool) bool {
	deadline := time.Now().Add(limit)
	for interval := 2 * time.Millisecond; !condition(); interval = min(2*interval, 50*time.Millisecond) {
		if time.Now().After(deadline) || !c.sleep(interval) {
			return false
		}
	}
	return true
}

// sleep waits, and returns false if the command is interrupted.
func (c *cluster) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-c.ctx.Done():
		return false
	}
}
