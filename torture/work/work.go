package work

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"
)

// Config configures the workload.
type Config struct {
	// Servers lists the addresses of the nodes, as host:port.
	Servers []string
	// Dial returns the dial function for the named worker.
	Dial func(worker string) Dial
	// Seed determines all random choices of the workers.
	Seed uint64
	// Log records the workers' operations and observations.
	Log *Log

	Names          int           // number of lease names for which the workers compete
	MinTTL, MaxTTL time.Duration // range of the TTLs of those leases, in whole milliseconds
	// Slots enables the workers that request slots.
	Slots bool
	// LongestTTL and Waiters must match the servers' limits: the longest TTL that they grant, and
	// the number of requests that may wait for one lease.
	LongestTTL time.Duration
	Waiters    int
	// Until is the time, on the clock of Log, at which the workers stop.
	Until time.Duration
}

// DefaultConfig returns the default workload. The caller must set Servers, Dial and Log, and should
// set Seed.
func DefaultConfig() Config {
	return Config{Names: 24, Slots: true, MinTTL: 400 * time.Millisecond, MaxTTL: 2 * time.Second, LongestTTL: time.Duration(math.MaxInt64).Truncate(time.Millisecond), Waiters: 16, Until: time.Minute}
}

// Validate returns an error if the configuration is invalid.
func (c *Config) Validate() error {
	switch {
	case len(c.Servers) == 0 || c.Dial == nil || c.Log == nil:
		return errors.New("the servers, the network and the log are required")
	case c.Names < 1:
		return fmt.Errorf("invalid number of names %d: must be at least 1", c.Names)
	case c.LongestTTL < c.MaxTTL:
		return fmt.Errorf("LongestTTL (%v) must not be less than MaxTTL (%v)", c.LongestTTL, c.MaxTTL)
	case c.Waiters < 1:
		return fmt.Errorf("invalid number of waiters %d: must be at least 1", c.Waiters)
	case c.MinTTL < 10*time.Millisecond || c.MaxTTL < c.MinTTL:
		return fmt.Errorf("invalid TTL range %v to %v", c.MinTTL, c.MaxTTL)
	}
	return nil
}

func (c *Config) name(i int) string { return fmt.Sprintf("l%02d", i) }

// Role is the behavior of a worker. Play runs until ctx ends.
type Role struct {
	Name string
	Play func(ctx context.Context, p *Worker) error
}

// Roles returns one role for each worker. Several workers may have the same role.
func Roles() []Role {
	hold, contend := Role{"hold", hold}, Role{"contend", contend}
	queue, count := Role{"queue", queue}, Role{"count", count}
	batch, elect := Role{"batch", batch}, Role{"elect", elect}
	pool := Role{poolName, pool}
	return []Role{
		hold, hold, hold, contend, contend, queue, queue, count, count, batch, elect, elect,
		{"read", read},
		{"probe", probe},
		{"herd", herd},
		{"idle", idle},
		{"look", look},
		{"crowd", crowd},
		{"share", share},
		{"watch", watch},
		{"reset", reset},
		{"retry", retry},
		pool, pool, pool, pool, pool,
	}
}

// Run runs one worker for each of the [Roles] until cfg.Until is reached or ctx ends. It returns
// when all workers have stopped.
func Run(ctx context.Context, cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, cfg.Until-cfg.Log.Now())
	defer cancel()
	var all sync.WaitGroup
	errs := make([]error, len(Roles()))
	for i, role := range Roles() {
		if role.Name == poolName && !cfg.Slots {
			continue
		}
		all.Go(func() {
			w, err := newWorker(&cfg, fmt.Sprintf("c%02d-%s", i+1, role.Name), uint64(i))
			if err == nil {
				err = role.Play(ctx, w)
				w.close()
			}
			errs[i] = err
		})
	}
	all.Wait()
	return errors.Join(errs...)
}
