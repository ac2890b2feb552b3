package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/lease"
)

// oneName returns the only argument of a command, which names a lease.
func oneName(c *urfave.Context) (string, error) { return oneNameOf(c, "lease", lease.CheckName) }

// oneNameOrSlot is like oneName, for a command that also accepts the name of a slot.
func oneNameOrSlot(c *urfave.Context) (string, error) {
	return oneNameOf(c, "lease", lease.CheckNameOrSlot)
}

func oneNameOf(c *urfave.Context, what string, check func(string) error) (string, error) {
	switch c.NArg() {
	case 1:
	case 0:
		return "", usagef(c, "the NAME of a %s is missing", what)
	default:
		return "", usagef(c, "expected one NAME, got %d: %q", c.NArg(), c.Args().Slice())
	}
	name := c.Args().First()
	return name, asUsageError(c, check(name))
}

// noArguments returns a usage error if the command was given arguments.
func noArguments(c *urfave.Context) error {
	if !c.Args().Present() {
		return nil
	}
	hint := ""
	if isOff(c.Args().First()) {
		hint = "; to turn a flag off, write --FLAG=false"
	}
	return usagef(c, "unexpected arguments: %q%s", c.Args().Slice(), hint)
}

// isOff reports whether an argument was probably meant as the value of a boolean flag, which does not
// consume the next word.
func isOff(word string) bool { return slices.Contains([]string{"false", "off", "no", "0"}, word) }

// required returns a usage error if the flag is not set. The library's own check would print the
// whole help text.
func required(c *urfave.Context, flag string) error {
	if !c.IsSet(flag) {
		return usagef(c, "--%s is missing", flag)
	}
	return nil
}

// protectiveFlags turn on a protection. An unset shell variable must not turn it off again.
var protectiveFlags = []string{"keys", "tls-cert", "tls-key", "tls-ca", "ca", "key-file", "cluster-id"}

// noEmptyProtection returns a usage error if one of the protectiveFlags has an empty value.
func noEmptyProtection(c *urfave.Context) error {
	for _, flag := range protectiveFlags {
		if c.IsSet(flag) && c.String(flag) == "" {
			return usagef(c, "--%s is empty; give it a value, or omit it", flag)
		}
	}
	return nil
}

// asUsageError converts the error of a failed check to a usage error. If a signal interrupted the
// check, it returns the signal's error instead.
func asUsageError(c *urfave.Context, err error) error {
	if err == nil {
		return nil
	}
	return cmp.Or(context.Cause(c.Context), usagef(c, "%v", err))
}

// millis is the value of a duration flag, in Go's syntax. It must be positive and a whole number of
// milliseconds, which is the unit of the API.
type millis int64

func (m *millis) Set(text string) error {
	d, err := time.ParseDuration(text)
	switch {
	case err != nil:
		return errors.New("must be a duration such as 500ms, 10s or 1m30s")
	case d <= 0:
		return errors.New("must be greater than 0")
	case d%time.Millisecond != 0:
		return errors.New("must be a whole number of milliseconds")
	}
	*m = millis(d.Milliseconds())
	return nil
}

func (m millis) String() string {
	switch {
	case m > math.MaxInt64/millis(time.Millisecond):
		return strconv.FormatInt(int64(m), 10) + "ms" // a value from a server that would overflow a Duration
	case m == 0:
		return ""
	}
	return m.duration().String()
}

func (m millis) duration() time.Duration { return time.Duration(m) * time.Millisecond }

// millisOrZero is the value of a duration flag that also accepts 0.
type millisOrZero struct{ millis }

func (m *millisOrZero) Set(text string) error {
	d, err := time.ParseDuration(text)
	switch {
	case err == nil && d < 0:
		return errors.New("must not be negative")
	case err == nil && d == 0:
		m.millis = 0
		return nil
	}
	return m.millis.Set(text)
}

// token is the value of a flag for a fencing token. It is always decimal.
type token uint64

func (t *token) Set(text string) error {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return errors.New("must be a positive whole number")
	}
	*t = token(n)
	return nil
}

func (t token) String() string {
	if t == 0 {
		return ""
	}
	return strconv.FormatUint(uint64(t), 10)
}

// byteSize is the value of a flag for a positive number of bytes. It is 0 if the flag is not set.
type byteSize int64

var byteUnits = map[string]int64{
	"": 1, "B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12,
	"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
}

func (b *byteSize) Set(text string) error {
	unit := strings.TrimLeft(text, "0123456789")
	count, err := strconv.ParseInt(strings.TrimSuffix(text, unit), 10, 64)
	factor, known := byteUnits[strings.TrimSpace(unit)]
	switch {
	case !known || errors.Is(err, strconv.ErrSyntax):
		return errors.New("must be a whole number with an optional unit, such as 65536, 500MB or 2GiB")
	case err != nil || count > math.MaxInt64/factor:
		return errors.New("the size is too large")
	case count == 0:
		return errors.New("must be greater than 0")
	}
	*b = byteSize(count * factor)
	return nil
}

func (b *byteSize) String() string { return strconv.FormatInt(int64(*b), 10) }

// logIndex is the value of a flag for a log index. Unlike a token, it may be 0, which differs from
// not being set.
type logIndex struct{ given *uint64 }

func (i *logIndex) Set(text string) error {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return errors.New("must be a whole number, 0 or greater")
	}
	i.given = &n
	return nil
}

func (i *logIndex) String() string {
	if i == nil || i.given == nil {
		return ""
	}
	return strconv.FormatUint(*i.given, 10)
}

// listFlag is the value of a flag for a comma-separated list. A repeated flag adds the items that are new.
type listFlag []string

func (l *listFlag) Set(text string) error {
	isKnown := func(item string) bool { return slices.Contains(*l, item) }
	*l = append(*l, slices.DeleteFunc(splitList(text), isKnown)...)
	return nil
}

func (l *listFlag) String() string { return strings.Join(*l, ",") }

// The following flags are shared by the commands that acquire a lease.

const noWait = "do not wait"

func holderFlag(holder *string) urfave.Flag {
	return &urfave.StringFlag{Name: "holder", Destination: holder, DefaultText: "the host name, the process ID and a random suffix", Usage: "identify this client by the name `HOLDER`"}
}

func ttlFlag(ttl *millis) urfave.Flag {
	return &urfave.GenericFlag{Name: "ttl", Value: ttl, Usage: "the time to live: the grant expires after `DURATION` unless it is renewed"}
}

// waitFlag takes a description of what the command does if the flag is not given.
func waitFlag(wait *millis, without string) *urfave.GenericFlag {
	return &urfave.GenericFlag{Name: "wait", Value: wait, DefaultText: without, Usage: "if the lease is held, wait in its queue for up to `DURATION`"}
}

func valueFlag(value *string) urfave.Flag {
	return &urfave.StringFlag{Name: "value", Destination: value, Usage: "publish `TEXT` with the grant, for example the holder's address"}
}

func lockDelayFlag(delay *millis) urfave.Flag {
	return &urfave.GenericFlag{Name: "lock-delay", Value: delay, Usage: "if this grant expires or is revoked, nobody can acquire the lease for `DURATION` (at most 1m)"}
}

// grantFlags identify a grant, for renew and release.
type grantFlags struct {
	holder string
	token  token
}

func (g *grantFlags) flags() []urfave.Flag {
	return []urfave.Flag{
		&urfave.StringFlag{Name: "holder", Destination: &g.holder, Usage: "the name of the `HOLDER` that acquired the grant"},
		&urfave.GenericFlag{Name: "token", Value: &g.token, Usage: "the fencing `TOKEN` of the grant"},
	}
}

// check validates the flags that identify a grant, and returns the name of the lease.
func (g *grantFlags) check(c *urfave.Context) (name string, err error) {
	if err := cmp.Or(required(c, "holder"), requiredToken(c)); err != nil {
		return "", err
	}
	if name, err = oneNameOrSlot(c); err != nil {
		return "", err
	}
	return name, asUsageError(c, lease.CheckHolder(g.holder))
}

// grantUsage returns the usage line of renew or release.
func grantUsage(command, more string) string {
	return fmt.Sprintf("leasehold %s --holder HOLDER --token TOKEN %sNAME", command, more)
}

func staleFlag(stale *bool) urfave.Flag {
	return &urfave.BoolFlag{Name: "stale", Destination: stale, Usage: "read from any node, even without a quorum; the result may be out of date"}
}

func consistency(stale bool) client.Consistency {
	if stale {
		return client.Stale
	}
	return client.Linearizable
}
