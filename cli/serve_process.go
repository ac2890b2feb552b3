package cli

import (
	"context"
	"fmt"
	"math"
	"net"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/hashicorp/go-hclog"
	urfave "github.com/urfave/cli/v2"

	"leasehold/cluster"
	"leasehold/internal/plain"
)

// This file adapts the process of a node to its environment: the format of its log, the available
// memory, and systemd.

// quotingLogger escapes backslashes in the values of all fields. hclog escapes quotes but not
// backslashes, so a user's text could otherwise swallow the fields after it, or forge new ones. It
// also escapes line breaks in messages, which hclog writes unchanged.
type quotingLogger struct{ hclog.Logger }

func (l quotingLogger) Log(level hclog.Level, message string, args ...any) {
	if level >= min(l.GetLevel(), hclog.Info) { // limitingLogger needs the events at every level
		l.Logger.Log(level, plain.Line(message), quoteValues(args)...)
	}
}

func (l quotingLogger) Trace(message string, args ...any) { l.Log(hclog.Trace, message, args...) }
func (l quotingLogger) Debug(message string, args ...any) { l.Log(hclog.Debug, message, args...) }
func (l quotingLogger) Info(message string, args ...any)  { l.Log(hclog.Info, message, args...) }
func (l quotingLogger) Warn(message string, args ...any)  { l.Log(hclog.Warn, message, args...) }
func (l quotingLogger) Error(message string, args ...any) { l.Log(hclog.Error, message, args...) }

func (l quotingLogger) With(args ...any) hclog.Logger {
	return quotingLogger{l.Logger.With(quoteValues(args)...)}
}

func (l quotingLogger) Named(name string) hclog.Logger { return quotingLogger{l.Logger.Named(name)} }

func (l quotingLogger) ResetNamed(name string) hclog.Logger {
	return quotingLogger{l.Logger.ResetNamed(name)}
}

// quoteValues returns a copy of the keys and values in which each value with a backslash is marked
// to be written as a Go string literal. So is an error with a line break, such as a joined error,
// which hclog would spread over lines without a timestamp. A stack trace keeps its lines.
func quoteValues(args []any) []any {
	args = slices.Clone(args)
	for i := 1; i < len(args); i += 2 {
		text := fmt.Sprint(args[i])
		if format, ok := args[i].(hclog.Format); ok {
			text = fmt.Sprintf(fmt.Sprint(format[0]), format[1:]...)
		}
		_, isError := args[i].(error)
		if strings.Contains(text, `\`) || isError && strings.Contains(text, "\n") {
			args[i] = hclog.Quote(text)
		}
	}
	return args
}

// relaxGarbageCollector lets the heap grow to up to five times the live data, instead of twice, before a
// collection. Under load, garbage collection takes a large part of a node's CPU time. Once the heap
// reaches half the memory of the machine or container, the collector runs as often as necessary to
// stay there. If GOGC or GOMEMLIMIT is set, the function changes nothing.
func relaxGarbageCollector(env func(string) string) {
	if env("GOGC") != "" || env("GOMEMLIMIT") != "" {
		return
	}
	if limit := memoryLimit(memlimit.FromCgroup, memlimit.FromSystem); limit > 0 {
		debug.SetMemoryLimit(limit)
		adaptGCPercent(0)
	}
}

// adaptGCPercent sets the collector's percentage now and after every collection.
func adaptGCPercent(current int) {
	percent := gcPercent(runtime.NumGoroutine())
	if percent != current {
		debug.SetGCPercent(percent)
	}
	runtime.AddCleanup(new(*byte), adaptGCPercent, percent) // The next collection frees this object.
}

// gcPercent returns a value for GOGC from 400 down to 50, in steps of 50. Every client connection has
// a goroutine and buffers, and five times the memory of thousands of connections would be too much.
func gcPercent(goroutines int) int {
	return 50 * min(max(20_000/goroutines, 1), 8)
}

// memoryLimit returns half of leastMemory.
func memoryLimit(sources ...memlimit.Provider) int64 { return leastMemory(sources...) / 2 }

// leastMemory returns the smallest amount of memory that a source reports, or 0 if none does.
func leastMemory(sources ...memlimit.Provider) int64 {
	least := uint64(math.MaxUint64)
	for _, source := range sources {
		if bytes, err := source(); err == nil && bytes > 0 {
			least = min(least, bytes)
		}
	}
	if least == math.MaxUint64 {
		return 0
	}
	return int64(min(least, math.MaxInt64))
}

// A node needs memoryPerStateByte times its quota, plus baseMemory for its connections, caches and garbage.
// A follower that installs a snapshot holds the state three times: the old state, the snapshot and the
// new state. minQuota keeps a node usable on a machine that has hardly more than baseMemory.
const (
	memoryPerStateByte = 5
	baseMemory         = 200_000_000
	minQuota           = 8_000_000
)

// defaultQuota returns the default of --max-state-bytes, or 0 if the available memory is unknown.
func defaultQuota(env func(string) string) int64 {
	var heapLimit int64
	if limit := debug.SetMemoryLimit(-1); env("GOMEMLIMIT") != "" && limit < math.MaxInt64 {
		heapLimit = limit // the runtime has parsed the variable
	}
	return quotaFor(leastMemory(memlimit.FromCgroup, memlimit.FromSystem), heapLimit)
}

// quotaFor returns the quota that fits into the machine's memory and into GOMEMLIMIT, each of which is
// 0 if it is unknown. The operator has already subtracted baseMemory from GOMEMLIMIT.
func quotaFor(memory, heapLimit int64) int64 {
	if memory == 0 {
		return heapLimit / memoryPerStateByte
	}
	quota := max((memory-baseMemory)/memoryPerStateByte, minQuota)
	if heapLimit == 0 {
		return quota
	}
	return min(quota, heapLimit/memoryPerStateByte)
}

// socketVariable names the socket on which systemd expects notifications from a service of
// Type=notify; see sd_notify(3).
const socketVariable = "NOTIFY_SOCKET"

// flagsVariable is how the packaged service gets its flags from /etc/default/leasehold.
const flagsVariable = "LEASEHOLD_SERVE_FLAGS"

// explainServiceFlags adds the likely cause to a usage error if systemd has started the node without
// its flags. systemd skips a file in UTF-16, and an assignment that follows a byte-order mark.
func (p *program) explainServiceFlags(c *urfave.Context, err error) error {
	if p.env(socketVariable) == "" || p.env(flagsVariable) != "" || c.IsSet("id") {
		return err
	}
	return usagef(c, "%v, and %s is empty. Set it in /etc/default/leasehold, which systemd reads only as UTF-8 without a byte-order mark",
		err, flagsVariable)
}

// notifySystemd tells systemd that the node has started, and then keeps its status up to date. The
// node counts as started even without a leader. Otherwise systemd would kill a node that is waiting
// for its peers.
func notifySystemd(ctx context.Context, socket string, node *cluster.Node, logger hclog.Logger) {
	if socket == "" {
		return
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		logger.Warn("cannot notify systemd that this node has started", "error", err)
		return
	}
	defer conn.Close()
	send := func(state string) {
		if _, err := conn.Write([]byte(state)); err != nil {
			logger.Warn("cannot send the status to systemd", "state", state, "error", err)
		}
	}
	send("READY=1\nSTATUS=" + oneLineStatus(node))
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for sent := ""; ; {
		select {
		case <-ticker.C:
			if now := oneLineStatus(node); now != sent {
				send("STATUS=" + now)
				sent = now
			}
		case <-ctx.Done():
			send("STOPPING=1")
			return
		}
	}
}

// oneLineStatus returns the node's status as `systemctl status` shows it.
func oneLineStatus(node *cluster.Node) string {
	if err := node.Ready(); err != nil {
		return strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	if leader, _ := node.Leader(); leader.ID != node.ID() {
		return "follows " + leader.ID
	}
	return "leads"
}
