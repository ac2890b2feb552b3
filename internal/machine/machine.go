// Package machine measures the delays of this computer. A busy computer delays processes and disk
// writes, and such delays must not count against a program that is being checked. Start reading at
// [Watch].
package machine

import (
	"context"
	"fmt"
	"os"
	"sync"
	"time"
)

// Meter measures how late timers fire, and how long writes to the disk take. It is safe for
// concurrent use.
type Meter struct {
	cpu, disk probe
	// Stop ends the measurement, and returns when the meter has removed its file.
	Stop func()
}

// Watch starts a meter, which writes to a temporary file in dir. If dir is empty, it uses the default
// directory for temporary files.
func Watch(dir string) *Meter {
	ctx, cancel := context.WithCancel(context.Background())
	var both sync.WaitGroup
	m := &Meter{Stop: func() { cancel(); both.Wait() }}
	both.Go(func() { m.watchTimer(ctx) })
	both.Go(func() { m.watchDisk(ctx, dir) })
	return m
}

func (m *Meter) watchTimer(ctx context.Context) {
	const interval = 10 * time.Millisecond
	for ctx.Err() == nil {
		m.cpu.measure(interval, func() { time.Sleep(interval) })
	}
}

func (m *Meter) watchDisk(ctx context.Context, dir string) {
	f, err := os.CreateTemp(dir, "disk-latency")
	if err != nil {
		return // the check uses the same directory, and will report the error
	}
	defer os.Remove(f.Name())
	defer f.Close()
	for err == nil {
		select {
		case <-ctx.Done():
			return
		case <-time.After(250 * time.Millisecond):
		}
		m.disk.measure(0, func() {
			if _, err = f.WriteAt([]byte{1}, 0); err == nil {
				err = f.Sync()
			}
		})
	}
}

// Longest returns the longest delay of a timer and the longest disk write so far.
func (m *Meter) Longest() (cpu, disk time.Duration) {
	return m.cpu.read().longest, m.disk.read().longest
}

// Period is the time since a call of [Meter.Begin].
type Period struct {
	meter     *Meter
	begun     time.Time
	cpu, disk delays // at the beginning
}

// Begin starts a period.
func (m *Meter) Begin() Period { return Period{m, time.Now(), m.cpu.read(), m.disk.read()} }

// Stalled describes delays that can make a correct program miss a deadline, although the program
// has this much time to spare. It returns "" if there were no such delays.
func (p Period) Stalled(slack time.Duration) string { return p.describe(slack/4, 2.0/3) }

// Busy is like Stalled, for a limit on a long sequence of steps, in which short delays add up.
func (p Period) Busy(slack time.Duration) string { return p.describe(slack/4, 1.0/5) }

// describe tolerates stalls of less than the given total length, and delays that make up less than
// the given share of the period.
func (p Period) describe(stalls time.Duration, share float64) string {
	length := time.Since(p.begun)
	for _, part := range []struct {
		name        string
		before, now delays
	}{{"processor", p.cpu, p.meter.cpu.read()}, {"disk", p.disk, p.meter.disk.read()}} {
		stalled, total := part.now.stalls-part.before.stalls, part.now.total-part.before.total
		if stalled >= stalls || total >= stalls && total.Seconds() >= share*length.Seconds() {
			return fmt.Sprintf("this machine kept the check waiting for its %s during %.1f of %.1f seconds", part.name, total.Seconds(), length.Seconds())
		}
	}
	return ""
}

// minStall is the shortest delay that counts as a stall.
const minStall = 500 * time.Millisecond

// delays summarizes the delays of a probe.
type delays struct {
	longest time.Duration
	total   time.Duration
	stalls  time.Duration // the part of total that consists of stalls
}

func (d delays) plus(delay time.Duration) delays {
	d.longest, d.total = max(d.longest, delay), d.total+max(delay, 0)
	if delay >= minStall {
		d.stalls += delay
	}
	return d
}

// probe times an operation that one goroutine repeats.
//
// After a stall, the goroutine of the probe races with the goroutine whose timeout has expired in the
// stall. A reading therefore includes the delay of the operation that is still in progress.
type probe struct {
	mu       sync.Mutex // guards the fields below
	due      time.Time  // when the current operation should end; zero between operations
	finished delays
}

// measure runs an operation that should take the expected time.
func (p *probe) measure(expected time.Duration, operation func()) {
	p.mu.Lock()
	p.due = time.Now().Add(expected)
	p.mu.Unlock()
	operation()
	p.mu.Lock()
	p.finished, p.due = p.finished.plus(time.Since(p.due)), time.Time{}
	p.mu.Unlock()
}

func (p *probe) read() delays {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.due.IsZero() {
		return p.finished
	}
	return p.finished.plus(time.Since(p.due))
}
