package fsm_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/fsm"
	"leasehold/lease"
)

// BenchmarkMachine_Apply measures how long a follower takes to apply each of the most common
// commands to a table of 10,000 leases. A leader also sets deadlines, which is not measured.
func BenchmarkMachine_Apply(b *testing.B) {
	for _, kind := range []string{"acquire", "renew", "release", "expire"} {
		b.Run(kind, func(b *testing.B) {
			l := newBenchLog(b)
			used := time.Duration(0)
			b.ReportAllocs()
			b.ResetTimer()
			for left := b.N; left > 0; left -= benchRound {
				b.StopTimer()
				if kind == "acquire" {
					l.apply(l.round("release"))
				}
				entries := l.round(kind)
				b.StartTimer()
				before := cpuTime()
				l.apply(entries[:min(left, benchRound)])
				used += cpuTime() - before
				b.StopTimer()
				l.apply(entries[min(left, benchRound):])
				if kind == "release" || kind == "expire" {
					l.apply(l.round("acquire"))
				}
				l.begin += benchRound
			}
			b.ReportMetric(float64(used.Nanoseconds())/float64(b.N), "cpu-ns/op")
		})
	}
}

// cpuTime returns the CPU time that this process has used. On a busy machine, it is more reliable
// than elapsed time.
func cpuTime() time.Duration {
	var u syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

const (
	benchLeases = 10_000
	benchRound  = 1000 // number of entries per timed round
)

// benchLog generates log entries and applies them.
type benchLog struct {
	b       *testing.B
	machine *fsm.Machine
	index   uint64
	tokens  [benchLeases]uint64
	renewed [benchLeases]uint64 // index of each lease's last renewal
	begin   int                 // number of the first lease of the round
}

func newBenchLog(b *testing.B) *benchLog {
	l := &benchLog{b: b, machine: fsm.New(fsm.Config{Fail: func(err error) { b.Fatal(err) }})}
	for ; l.begin < benchLeases; l.begin += benchRound {
		l.apply(l.round("acquire"))
	}
	return l
}

// round returns an entry of the given kind for each lease of the round. The leases are scattered
// across the table.
func (l *benchLog) round(kind string) []*raft.Log {
	entries := make([]*raft.Log, benchRound)
	for i := range entries {
		l.index++
		entries[i] = &raft.Log{
			Index: l.index, Term: 1, AppendedAt: time.UnixMilli(1_790_000_000_000),
			Data: fsm.EncodeCommand(l.command(kind, (l.begin+i)*7919%benchLeases)),
		}
	}
	return entries
}

func (l *benchLog) command(kind string, i int) lease.Command {
	name, holder, token := fmt.Sprint("jobs/nightly-", i), "worker-17.example.net-4711", l.tokens[i]
	switch kind {
	case "acquire":
		l.tokens[i], l.renewed[i] = l.index, l.index
		return lease.Acquire{Name: name, Holder: holder, RequestID: fmt.Sprintf("%016x", l.index), TTL: 10 * time.Second}
	case "renew":
		l.renewed[i] = l.index
		return lease.Renew{Name: name, Holder: holder, Token: token}
	case "release":
		return lease.Release{Name: name, Holder: holder, Token: token}
	}
	return lease.Expire{Name: name, Token: token, Renewal: l.renewed[i], Term: 1}
}

func (l *benchLog) apply(entries []*raft.Log) {
	for _, e := range entries {
		if r := l.machine.Apply(e).(lease.Result); r.Err != nil {
			l.b.Fatal(r.Err)
		}
	}
}
