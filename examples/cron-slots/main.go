// Command cron-slots runs one job per time slot on ten replicas, which are separate processes. It
// kills or pauses the replica that is running the job, and shows that every slot still gets exactly
// one result.
//
//	cron-slots            runs the demonstration and prints the results
//	cron-slots replica    runs a single replica
//
// Start reading at replica.go, which uses the lease, and records.go, which fences the writes.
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
		fmt.Fprintln(os.Stderr, "cron-slots:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out io.Writer) error {
	if len(args) > 0 && args[0] == "replica" {
		s, err := parse(args[1:], true)
		if err != nil {
			return err
		}
		if child.IsThis() {
			var stop context.CancelFunc
			ctx, stop = child.Context(ctx)
			defer stop()
		}
		return s.replicate(ctx, out)
	}
	s, err := parse(args, false)
	if err != nil {
		return err
	}
	r, err := demonstrate(ctx, s, out)
	if err != nil {
		return err
	}
	r.print(out)
	return r.verdict()
}

// settings holds the command-line flags. All replicas of a job have the same settings, except for
// the name.
type settings struct {
	name     string // name of this replica
	job      string
	servers  string // comma-separated addresses; if empty, the demonstration starts a cluster
	sqlite   string // path of the SQLite file
	postgres string // PostgreSQL URL; if set, it replaces the SQLite file
	schedule schedule
	work     time.Duration // how long the job of one slot takes
	ttl      time.Duration

	replicas, kills, pauses int // used only by the demonstration
}

// parse reads the command line.
func parse(args []string, replica bool) (settings, error) {
	var s settings
	first := ""
	f := flag.NewFlagSet("cron-slots", flag.ContinueOnError)
	f.StringVar(&s.servers, "server", os.Getenv("LEASEHOLD_SERVER"), "comma-separated leasehold addresses; if empty, three nodes run inside this process")
	f.StringVar(&s.postgres, "postgres", "", "URL of a PostgreSQL database for the results; if empty, an SQLite file is used")
	f.DurationVar(&s.schedule.every, "every", time.Second, "interval between slots")
	f.IntVar(&s.schedule.count, "slots", 24, "number of slots; for a replica, 0 means unlimited")
	f.DurationVar(&s.work, "work", 300*time.Millisecond, "how long the job of a slot takes")
	f.DurationVar(&s.ttl, "ttl", 2*time.Second, "TTL of the lease")
	if replica {
		f.StringVar(&s.name, "name", "", "unique name of this replica")
		f.StringVar(&s.job, "job", "report", "name of the job, the same for all replicas")
		f.StringVar(&s.sqlite, "sqlite", "", "SQLite file for the results")
		f.StringVar(&first, "first", "", "first slot, such as "+slotLayout)
	} else {
		f.IntVar(&s.replicas, "replicas", 10, "number of replicas")
		f.IntVar(&s.kills, "kills", 4, "number of times to kill the replica that is running a job")
		f.IntVar(&s.pauses, "pauses", 2, "number of times to pause the replica that is running a job")
	}
	if err := f.Parse(args); err != nil {
		return s, err
	}
	if f.NArg() > 0 {
		return s, fmt.Errorf("unexpected argument %q", f.Arg(0))
	}
	if s.schedule.every < time.Millisecond || s.work < 0 {
		return s, errors.New("--every must be at least 1ms, and --work must not be negative")
	}
	if !replica {
		if s.schedule.count < 1 || s.replicas < 2 {
			return s, errors.New("a demonstration needs at least 1 slot and 2 replicas")
		}
		return s, nil
	}
	if s.name == "" || s.servers == "" || first == "" || s.sqlite == "" && s.postgres == "" {
		return s, errors.New("a replica needs --name, --server, --first, and --sqlite or --postgres")
	}
	var err error
	s.schedule.first, err = parseSlot(first)
	return s, err
}

// arguments returns the command line of the replica with the given name.
func (s settings) arguments(name string) []string {
	return []string{
		"replica", "--name", name, "--job", s.job, "--server", s.servers, "--sqlite", s.sqlite, "--postgres", s.postgres,
		"--first", s.schedule.first.String(), "--every", s.schedule.every.String(), "--slots", fmt.Sprint(s.schedule.count),
		"--work", s.work.String(), "--ttl", s.ttl.String(),
	}
}

func (s settings) serverList() []string { return strings.Split(s.servers, ",") }
