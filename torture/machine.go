package torture

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"time"

	"leasehold/torture/work"
)

// machine measures the delays of this computer. A busy computer delays processes and disk writes,
// and such delays must not count against the nodes.
type machine struct {
	path string

	mu   sync.Mutex    // guards the fields below
	cpu  time.Duration // longest delay of a timer
	disk time.Duration // longest write, including its fsync
}

func newMachine(dir string) *machine { return &machine{path: filepath.Join(dir, "disk-latency")} }

// watch measures until ctx ends.
func (m *machine) watch(ctx context.Context) {
	var both sync.WaitGroup
	both.Go(func() { m.watchTimer(ctx) })
	both.Go(func() { m.watchDisk(ctx) })
	both.Wait()
	_ = os.Remove(m.path)
}

func (m *machine) watchTimer(ctx context.Context) {
	const interval = 10 * time.Millisecond
	for last := time.Now(); work.Sleep(ctx, interval); {
		now := time.Now()
		m.record(now.Sub(last)-interval, 0)
		last = now
	}
}

func (m *machine) watchDisk(ctx context.Context) {
	f, err := os.Create(m.path)
	if err != nil {
		return // the nodes use the same directory, and will report the error
	}
	defer f.Close()
	for work.Sleep(ctx, 250*time.Millisecond) {
		begun := time.Now()
		if _, err := f.WriteAt([]byte{1}, 0); err != nil || f.Sync() != nil {
			return
		}
		m.record(0, time.Since(begun))
	}
}

func (m *machine) record(cpu, disk time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cpu, m.disk = max(m.cpu, cpu), max(m.disk, disk)
}

// late returns the longest scheduling delay and the longest disk write so far.
func (m *machine) late() (cpu, disk time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cpu, m.disk
}
