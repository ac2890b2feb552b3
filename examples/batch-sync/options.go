package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"time"
)

// options holds the command-line flags; see parse for their meaning.
type options struct {
	way  string // redis, leasehold or both
	seed uint64

	workers, batches, arrivals int
	tick, ttl, answer          time.Duration
	every                      int
	crashes, verbose           bool
	limit                      time.Duration

	redis, postgres, server string // server addresses; if empty, this process runs a substitute
}

// parse reads the command line. It writes its errors, and the help, to stderr.
func parse(args []string, stderr io.Writer) (o options, err error) {
	f := flag.NewFlagSet("batch-sync", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&o.way, "way", "both", "locking method: redis, leasehold or both")
	f.Uint64Var(&o.seed, "seed", 11, "random seed for the pauses")
	f.IntVar(&o.workers, "workers", 10, "number of workers")
	f.IntVar(&o.batches, "batches", 30, "number of batches; a quarter of them exist at the start")
	f.IntVar(&o.arrivals, "arrivals", 2, "number of new batches per tick")
	f.DurationVar(&o.tick, "tick", 100*time.Millisecond, "how often the timer of every worker fires")
	f.DurationVar(&o.ttl, "ttl", 200*time.Millisecond, "TTL of the lock and of the lease; a pause lasts 2 to 3 TTLs")
	f.DurationVar(&o.answer, "answer", 15*time.Millisecond, "response time of the accounting API")
	f.IntVar(&o.every, "pause-every", 20, "pause each worker during one of its first 3 batches, and then after every this many batches; 0 disables pauses")
	f.BoolVar(&o.crashes, "crashes", false, "replace half of the process pauses with crashes")
	f.BoolVar(&o.verbose, "verbose", false, "print each event")
	f.DurationVar(&o.limit, "limit", time.Minute, "time limit for each locking method")
	f.StringVar(&o.redis, "redis", "", "`URL` of a Redis server, instead of one in this process")
	f.StringVar(&o.postgres, "postgres", "", "`URL` of a PostgreSQL database, instead of a temporary SQLite file")
	f.StringVar(&o.server, "server", "", "comma-separated `addresses` of a leasehold cluster, instead of three nodes in this process")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	if f.NArg() > 0 {
		err = fmt.Errorf("unexpected argument %q", f.Arg(0))
	} else {
		err = o.validate()
	}
	if err != nil {
		fmt.Fprintln(stderr, "batch-sync:", err)
	}
	return o, err
}

func (o options) validate() error {
	switch {
	case o.way != "both" && o.way != "redis" && o.way != "leasehold":
		return fmt.Errorf("invalid -way %q: must be redis, leasehold or both", o.way)
	case o.workers < 1 || o.batches < 1 || o.arrivals < 1:
		return errors.New("-workers, -batches and -arrivals must be at least 1")
	case o.every < 0 || o.answer < 0:
		return errors.New("-pause-every and -answer must not be negative")
	case o.tick <= 0 || o.limit <= 0:
		return errors.New("-tick and -limit must be positive")
	case o.ttl < 100*time.Millisecond:
		return fmt.Errorf("invalid -ttl %v: must be at least 100ms", o.ttl)
	}
	return nil
}
