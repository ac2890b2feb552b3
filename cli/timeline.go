package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	urfave "github.com/urfave/cli/v2"

	"leasehold/cli/internal/timeline"
	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/internal/plain"
	"leasehold/lease"
)

type timelineFlags struct {
	*access
	name         string
	since        logIndex
	svg, mermaid string
}

func (p *program) timelineCommand() *urfave.Command {
	f := &timelineFlags{access: newAccess()}
	return &urfave.Command{
		Name:      "timeline",
		Usage:     "draw who held a lease, and who believed that they held it",
		UsageText: "leasehold timeline [--svg FILE] [--mermaid FILE] [--name LEASE] [--since INDEX] HOLD.jsonl…",
		Description: `Combines the output of several "leasehold hold --json" commands with the events in the
cluster's log. All holders and the cluster must have run on the same machine.

Without --svg or --mermaid, the timeline is printed as text. The last line,
belief_overlap_ms, is the time during which more than one holder believed that it held the
lease. With --json, the output is one object with all the data; its "lost_updates" is the
number of increments that are missing from the final counter.`,
		Flags: append([]urfave.Flag{
			&urfave.StringFlag{Name: "svg", Destination: &f.svg, Usage: "write an SVG image to `FILE`"},
			&urfave.StringFlag{Name: "mermaid", Destination: &f.mermaid, Usage: "write a Mermaid sequence diagram, for use in Markdown, to `FILE`"},
			&urfave.StringFlag{Name: "name", Destination: &f.name, Usage: "draw this `LEASE`, if the files mention several leases"},
			&urfave.GenericFlag{Name: "since", Value: &f.since, DefaultText: "the first grant", Usage: "read the events after log index `INDEX`"},
		}, f.flags()...),
		Action: func(c *urfave.Context) error { return p.timeline(c, f) },
	}
}

func (p *program) timeline(c *urfave.Context, f *timelineFlags) error {
	if !c.Args().Present() {
		return usagef(c, "expected at least one file with the output of \"leasehold hold --json\"")
	}
	if c.IsSet("name") {
		if err := lease.CheckName(f.name); err != nil {
			return usagef(c, "--name: %v", err)
		}
	}
	var lines []timeline.Line
	for _, file := range c.Args().Slice() {
		more, err := readLines(c.Context, file)
		if err != nil {
			return err
		}
		lines = append(lines, more...)
	}
	events, err := p.eventsFor(c, f, lines)
	if err != nil {
		return err
	}
	story, err := timeline.New(f.name, lines, events)
	if err != nil {
		return err
	}
	return p.printStory(f, story)
}

func (p *program) printStory(f *timelineFlags, s *timeline.Story) error {
	for _, drawn := range []struct {
		file  string
		write func(io.Writer) error
	}{{f.svg, s.WriteSVG}, {f.mermaid, s.WriteMermaid}} {
		if drawn.file == "" {
			continue
		}
		var b bytes.Buffer
		if err := errors.Join(drawn.write(&b), os.WriteFile(drawn.file, b.Bytes(), 0o666)); err != nil {
			return err
		}
	}
	if f.json {
		return p.printJSON(s)
	}
	var text bytes.Buffer
	if f.svg == "" && f.mermaid == "" {
		if err := s.WriteText(&text); err != nil {
			return err
		}
	}
	plain.Fprintf(&text, "belief_overlap_ms %d\n", s.OverlapMillis)
	_, err := text.WriteTo(p.stdout)
	return err
}

// readLines reads the output of hold --json. It ignores a truncated last line, which a killed
// process may leave.
func readLines(ctx context.Context, file string) (lines []timeline.Line, err error) {
	text, err := readFile(ctx, file, maxRecord)
	if err != nil {
		return nil, err
	}
	all := bytes.SplitAfter(text, []byte("\n"))
	for i, one := range all {
		if len(bytes.TrimSpace(one)) == 0 {
			continue
		}
		var l timeline.Line
		err := json.Unmarshal(one, &l)
		if err == nil && (l.Event == "" || l.Holder == "" || l.Token == 0) {
			err = errors.New("the event, holder or token is missing")
		}
		mayBeTruncated := i == len(all)-1 && one[0] == '{'
		if err != nil && mayBeTruncated && len(lines) > 0 {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("%s, line %d is not output of \"leasehold hold --json\": %w", file, i+1, err)
		}
		lines = append(lines, l)
	}
	return lines, nil
}

// eventsFor reads the cluster's events from the first grant that the lines mention until now.
func (p *program) eventsFor(c *urfave.Context, f *timelineFlags, lines []timeline.Line) ([]wire.Event, error) {
	if len(lines) == 0 {
		return nil, errors.New("the files contain no output of \"leasehold hold --json\"")
	}
	since := lines[0].Token
	for _, l := range lines {
		since = min(since, l.Token)
	}
	since-- // the token is the index of the grant
	if f.since.given != nil {
		since = *f.since.given
	}
	cl, err := p.client(c, f.access)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	now, err := cl.Lease(c.Context, lines[0].Name, client.Linearizable)
	if err != nil {
		return nil, err
	}
	var events []wire.Event
	for ev, err := range cl.Watch(c.Context, client.WatchOptions{Since: &since, Until: &now.Index}) {
		if err != nil {
			return nil, err
		}
		events = append(events, ev)
	}
	return events, nil
}
