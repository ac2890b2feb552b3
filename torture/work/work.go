package work

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"
)

// Config of the work.
type Config struct {
	// Servers of the cluster, each as host:port.
	Servers []string
	// Dial gives the network of a worker.
	Dial func(worker string) Dial
	// Seed of all that is random.
	Seed uint64
	// Log gets what the workers do and see.
	Log *Log

	Names          int           // to compete for
	MinTTL, MaxTTL time.Duration // of their leases, in whole milliseconds
	// LongestTTL that the servers grant, and Waiters, how many may wait for a lease there.
	LongestTTL time.Duration
	Waiters    int
	// Until: after so long the workers bring what they do to an end.
	Until time.Duration
}

// DefaultConfig lacks only servers, network, seed and log.
func DefaultConfig() Config {
	return Config{Names: 24, MinTTL: 400 * time.Millisecond, MaxTTL: 2 * time.Second, LongestTTL: time.Duration(math.MaxInt64).Truncate(time.Millisecond), Waiters: 16, Until: time.Minute}
}

// Validate says what is wrong with the configuration, if anything.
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

// Role is what a worker does until ctx ends.
type Role struct {
	Name string
	Play func(ctx context.Context, p *Worker) error
}

// Roles of the workers: twelve that hold leases, and others.
func Roles() []Role {
	hold, fight := Role{"hold", hold}, Role{"contend", contend}
	queue, count := Role{"queue", queue}, Role{"count", count}
	batch, elect := Role{"batch", batch}, Role{"elect", elect}
	return []Role{
		hold, hold, hold, fight, fight, queue, queue, count, count, batch, elect, elect,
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
	}
}

// Run lets the workers work until the time is up, or ctx ends, and returns when all
// of them have come to their end.
func Run(ctx context.Context, cfg Config) error {
	if err := cfg.Validate(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, cfg.Until-cfg.Log.Now())
	defer cancel()
	var all sync.WaitGroup
	errs := make([]error, len(Roles()))
	for i, role := range Roles() {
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
