package clusterctl

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
)

//go:embed help.txt
var help string

// The environment variables that help.txt describes.
const (
	directoryVariable = "LEASEHOLD_CLUSTER_DIR"
	basePortVariable  = "LEASEHOLD_BASE_PORT"
	binaryVariable    = "LEASEHOLD"
	flagsVariable     = "LEASEHOLD_SERVE_FLAGS"
)

// These first arguments are not meant for users.
const (
	// executableOption prints the path of this program. A wrapper uses it to find out whether a program
	// has this command, and to bypass any script around the program, which is meant for the nodes.
	executableOption = "--executable"
	// wrapperOption is followed by the absolute path of the wrapper that runs the command.
	wrapperOption = "--wrapper"
	// wakeOption runs the process that ends a timed pause.
	wakeOption = "--wake"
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
}

// cluster is a local cluster, for the duration of one command.
type cluster struct {
	Options
	directory
	invocation
	ctx context.Context
	api *client.API // only for requests to a single node

	binary     string   // the program that new nodes run
	serveHelp  string   // the help of that program's serve command, once it has been read
	givenFlags flagList // from LEASEHOLD_SERVE_FLAGS
	wantSlow   *bool    // set by --slow and --no-slow
	started    map[string]*child
}

// Run runs the command with these arguments, reports any error, and returns the exit code. If ctx
// ends, Run returns without a report.
func Run(ctx context.Context, o Options, args []string) int {
	c := &cluster{Options: o, ctx: ctx, givenFlags: strings.Fields(o.Getenv(flagsVariable)), started: map[string]*child{}}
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

// commands lists the commands with the smallest and the largest number of arguments that they accept.
var commands = map[string]struct {
	least, most int
	run         func(*cluster, []string) error
}{
	"start":     {0, many, (*cluster).start},
	"restart":   {0, many, (*cluster).restart},
	"stop":      {0, many, (*cluster).stop},
	"wipe":      {0, 0, (*cluster).wipe},
	"status":    {0, 0, (*cluster).status},
	"logs":      {1, 2, (*cluster).logs},
	"kill":      {0, many, (*cluster).kill},
	"pause":     {0, many, (*cluster).pause},
	"resume":    {0, many, (*cluster).resume},
	"partition": {0, many, (*cluster).partition},
	"isolate":   {1, 1, (*cluster).isolate},
	"heal":      {0, 0, (*cluster).heal},
	"add":       {0, 0, (*cluster).add},
	"remove":    {1, 1, (*cluster).remove},
	"replace":   {1, 1, (*cluster).replace},
	"control":   {0, many, (*cluster).control},
	wakeOption:  {0, many, (*cluster).wake},
}

const many = 100

func (c *cluster) run(args []string) (err error) {
	if c.executable, err = executable(); err != nil {
		return err
	}
	if len(args) == 0 || args[0] == "" {
		args = []string{"help"}
	}
	name, args := args[0], args[1:]
	command, known := commands[name]
	switch {
	case name == executableOption:
		c.printf("%s", c.executable)
		return nil
	case name == "help", name == "-h", name == "--help":
		_, err := strings.NewReplacer("{command}", c.name(), "{program}", c.program()).WriteString(c.Stdout, help)
		return err
	case !known:
		return usagef("unknown command %q", name)
	case command.least == 1 && (len(args) == 0 || len(args) > command.most):
		return usagef("%q needs exactly one node ID, for example n2", name)
	case len(args) > command.most:
		return usagef("too many arguments after %q", name)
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
	return command.run(c, args)
}

// printf prints a line of the result.
func (c *cluster) printf(format string, args ...any) { fmt.Fprintf(c.Stdout, format+"\n", args...) }

// notef prints a line on standard error, where it does not disturb scripts that parse the result.
func (c *cluster) notef(format string, args ...any) { fmt.Fprintf(c.Stderr, format+"\n", args...) }

// failf returns an error for the user. Unlike other errors, it is never wrapped, so it may consist of
// several sentences.
func failf(format string, args ...any) error { return fmt.Errorf(format, args...) }

// usageError reports an invalid command line.
type usageError string

func (e usageError) Error() string { return string(e) }

func usagef(format string, args ...any) error { return usageError(fmt.Sprintf(format, args...)) }

// await polls a condition, and reports whether it became true within the limit and before the command
// was interrupted. It checks the condition at least once.
func (c *cluster) await(limit time.Duration, condition func() bool) bool {
	deadline := time.Now().Add(limit)
	for interval := 2 * time.Millisecond; !condition(); interval = min(2*interval, 50*time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
		select {
		case <-time.After(interval):
		case <-c.ctx.Done():
			return false
		}
	}
	return true
}

// invocation describes how the user runs this program, so that advice can be pasted into their shell.
type invocation struct {
	executable string
	wrapper    string // empty unless a wrapper runs the command
}

func executable() (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find this program: %w", err)
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		path = resolved
	}
	return path, nil
}

// repository returns the clone that contains the wrapper or this program, or "" if the program is
// installed elsewhere.
func (i invocation) repository() string {
	if i.wrapper != "" {
		return filepath.Dir(filepath.Dir(i.wrapper))
	}
	if root := filepath.Dir(filepath.Dir(i.executable)); exists(filepath.Join(root, "scripts", "cluster.sh")) {
		return root
	}
	return ""
}

// clusterDirectory returns the cluster directory. The path may be relative.
func (i invocation) clusterDirectory(getenv func(string) string) string {
	if dir := getenv(directoryVariable); dir != "" {
		return dir
	}
	return filepath.Join(i.repository(), "data", "cluster")
}

// program returns what the user types to run leasehold.
func (i invocation) program() string {
	if i.repository() != "" {
		return inRepository("bin", "leasehold")
	}
	return "leasehold"
}

// name returns what the user types to run this command.
func (i invocation) name() string {
	if i.wrapper != "" {
		return inRepository("scripts", filepath.Base(i.wrapper))
	}
	return i.program() + " cluster"
}

// inRepository returns what the user types to run a program of the repository.
func inRepository(dir, program string) string {
	if onWindows { // without the dot, PowerShell may take the directory for the name of a module
		return `.\` + filepath.Join(dir, program)
	}
	return filepath.Join(dir, program)
}

// self returns how messages refer to this command.
func (i invocation) self() string {
	if i.wrapper != "" {
		return "this script"
	}
	return "this command"
}

// command returns a command line with these arguments. variables are pairs of a name and a value.
func (i invocation) command(args string, variables ...string) string {
	line := ""
	for ; len(variables) > 0; variables = variables[2:] {
		line += assignment(variables[0], variables[1])
		if onWindows {
			line += ";"
		}
		line += " "
	}
	return line + i.name() + " " + args
}

var plainWord = regexp.MustCompile(`^([\w./:,-][\w./:=,-]*)?$`)

// assignment returns the text that sets an environment variable in a POSIX shell, or on Windows in
// PowerShell.
func assignment(name, value string) string {
	switch {
	case onWindows:
		return "$env:" + name + "='" + strings.ReplaceAll(value, "'", "''") + "'"
	case plainWord.MatchString(value):
		return name + "=" + value
	}
	return name + "='" + strings.ReplaceAll(value, "'", `'\''`) + "'"
}
