package cli

import (
	"context"
	"io"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	urfave "github.com/urfave/cli/v2"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/internal/oserr"
	"leasehold/internal/plain"
)

type watchFlags struct {
	*access
	prefix string
	since  logIndex
}

func (p *program) watchCommand() *urfave.Command {
	f := &watchFlags{access: newAccess()}
	return &urfave.Command{
		Name:      "watch",
		Usage:     "print events as they happen",
		UsageText: "leasehold watch [--prefix PREFIX] [--since INDEX]",
		Description: `Prints one line per event, in log order, until you stop it. The columns are time, log index,
kind, name, holder, token and explanation. If the server fails, the command continues on
another server and misses no event.

With --json, each line is one event. Events from the same log entry have the same index, and
all but the last have "more": true.`,
		Flags: append([]urfave.Flag{
			&urfave.StringFlag{Name: "prefix", Destination: &f.prefix, Usage: "show only events for names that start with `PREFIX`; leader changes are always shown"},
			&urfave.GenericFlag{Name: "since", Value: &f.since, Usage: "start after log index `INDEX` instead of now; 0 starts at the first entry"},
		}, f.flags()...),
		Action: func(c *urfave.Context) error { return p.watch(c, f) },
	}
}

func (p *program) watch(c *urfave.Context, f *watchFlags) error {
	if err := noArguments(c); err != nil {
		return err
	}
	cl, err := p.client(c, f.access)
	if err != nil {
		return err
	}
	defer cl.Close()
	p.exitOnClosedPipe()
	options := client.WatchOptions{Prefix: f.prefix, Since: f.since.given, Moved: p.moved}
	columns := eventColumns{w: p.stdout, widths: [6]int{12, 5, 9, 12, 8, 5}}
	for ev, err := range cl.Watch(c.Context, options) {
		if stopped := context.Cause(c.Context); stopped != nil {
			return &stoppedError{stopped}
		}
		if err != nil {
			return err
		}
		if f.json {
			err = p.printJSON(ev)
		} else {
			err = columns.print(ev)
		}
		if oserr.Is(err, syscall.EPIPE) {
			return nil // the reader has gone, as head does
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// moved reports that the watch continues on another server. That is not an error, because no event
// is lost.
func (p *program) moved(server string, reason error) {
	plain.Fprintf(p.stderr, "now watching %s (%s)\n", withoutScheme(server), printable(errorDetail(reason)))
}

// eventColumns prints events in columns as they arrive. Unlike a table, it cannot wait for the last
// row, so each column is as wide as its widest cell so far.
type eventColumns struct {
	w      io.Writer
	widths [6]int
}

func (t *eventColumns) print(ev wire.Event) error {
	at := ev.At
	if when, err := time.Parse(time.RFC3339, ev.At); err == nil {
		at = when.Local().Format("15:04:05.000")
	}
	token := ""
	if ev.Token != 0 {
		token = strconv.FormatUint(ev.Token, 10)
	}
	cells := [...]string{at, strconv.FormatUint(ev.Index, 10), ev.Kind, subject(ev), ev.Holder, token}
	var line strings.Builder
	for i, cell := range cells {
		cell = printable(cell)
		width := utf8.RuneCountInString(cell)
		t.widths[i] = max(t.widths[i], width)
		gap := strings.Repeat(" ", t.widths[i]-width)
		if number := i == 1 || i == 5; number {
			line.WriteString(gap + cell + "  ")
		} else {
			line.WriteString(cell + gap + "  ")
		}
	}
	_, err := plain.Fprintf(t.w, "%s%s\n", line.String(), printable(ev.Why))
	return err
}

// subject returns the lease, register or node that an event is about.
func subject(ev wire.Event) string {
	switch {
	case ev.Node != "":
		return "node " + ev.Node
	case ev.Register != "":
		return "register " + ev.Register
	}
	return ev.Name
}
