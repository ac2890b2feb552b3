// Command leader-app is an HTTP service that runs as several copies, of which one is active. The
// other copies forward requests to the active copy, and one of them takes over if it fails.
//
//	leader-app --address 127.0.0.1:9001 --server 127.0.0.1:8001 --data data/app
//	leader-app demo
//
// The first form runs one copy. The second form starts three copies, sends requests to all of them,
// and kills and pauses the active copy.
//
// Start reading at app.go, which runs the election, and journal.go, which fences the writes.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"leasehold/examples/child"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "leader-app:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	if len(args) > 0 && args[0] == "demo" {
		s, err := parseDemo(args[1:])
		if err != nil {
			return err
		}
		r, err := s.demonstrate(ctx, out)
		if err != nil {
			return err
		}
		r.print(out)
		return r.verdict()
	}
	s, err := parseCopy(args)
	if err != nil {
		return err
	}
	if child.IsThis() {
		var stop context.CancelFunc
		ctx, stop = child.Context(ctx)
		defer stop()
	}
	return s.serve(ctx, out)
}

// copySettings holds the command-line flags of one copy of the service.
type copySettings struct {
	name    string
	address string
	servers string // comma-separated leasehold addresses
	lease   string // name of the lease that the active copy holds
	data    string // directory that all copies share
	ttl     time.Duration
	work    time.Duration

	unfenced bool
}

func (s *copySettings) define(f *flag.FlagSet) {
	f.StringVar(&s.servers, "server", os.Getenv("LEASEHOLD_SERVER"), "comma-separated leasehold addresses")
	f.DurationVar(&s.ttl, "ttl", 2*time.Second, "TTL of the lease")
	f.DurationVar(&s.work, "work", 20*time.Millisecond, "how long a request takes before it writes")
	f.BoolVar(&s.unfenced, "unfenced", false, "write without checking the fencing token, to show what goes wrong")
}

func parseCopy(args []string) (s copySettings, err error) {
	f := flag.NewFlagSet("leader-app", flag.ContinueOnError)
	f.StringVar(&s.name, "name", "", "name of this copy; if empty, its address is used")
	f.StringVar(&s.address, "address", "127.0.0.1:0", "address to listen on; the other copies must be able to reach it")
	f.StringVar(&s.lease, "lease", "services/leader-app", "name of the lease of the active copy")
	f.StringVar(&s.data, "data", "", "data directory that all copies share")
	s.define(f)
	if err := f.Parse(args); err != nil {
		return s, err
	}
	if f.NArg() > 0 || s.servers == "" || s.data == "" {
		return s, errors.New("a copy requires --server and --data and takes no arguments; to run the demonstration, use: leader-app demo")
	}
	return s, nil
}

// arguments returns the command line of a copy.
func (s copySettings) arguments() []string {
	return []string{
		"--name", s.name, "--address", s.address, "--server", s.servers, "--lease", s.lease, "--data", s.data,
		"--ttl", s.ttl.String(), "--work", s.work.String(), fmt.Sprintf("--unfenced=%v", s.unfenced),
	}
}

func (s copySettings) serverList() []string { return strings.Split(s.servers, ",") }

// demoSettings holds the command-line flags of the demonstration.
type demoSettings struct {
	copySettings
	copies, clients, kills, pauses int
}

func parseDemo(args []string) (s demoSettings, err error) {
	f := flag.NewFlagSet("leader-app demo", flag.ContinueOnError)
	f.IntVar(&s.copies, "copies", 3, "number of copies")
	f.IntVar(&s.clients, "clients", 6, "number of concurrent requests")
	f.IntVar(&s.kills, "kills", 3, "number of times to kill the active copy")
	f.IntVar(&s.pauses, "pauses", 1, "number of times to pause the active copy")
	s.define(f)
	if err := f.Parse(args); err != nil {
		return s, err
	}
	if f.NArg() > 0 || s.copies < 2 || s.copies > 26 || s.clients < 1 {
		return s, errors.New("the demonstration requires 2 to 26 copies and at least 1 client, and takes no arguments")
	}
	return s, nil
}
