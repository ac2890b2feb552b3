package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
	"unicode/utf8"

	"leasehold/httpapi/wire"
	"leasehold/internal/plain"
)

// printf writes to the standard output, and escapes control characters in its arguments.
func (p *program) printf(format string, args ...any) error {
	_, err := plain.Fprintf(p.stdout, format, args...)
	return err
}

// printJSON writes a value as one line of JSON.
func (p *program) printJSON(v any) error { return printLines(p, []any{v}) }

// printLines writes each value as one line of JSON, in a single write.
func printLines[T any](p *program, values []T) error {
	var page bytes.Buffer
	e := json.NewEncoder(&page)
	e.SetEscapeHTML(false) // the output is not HTML, so & stays &
	for _, v := range values {
		if err := e.Encode(v); err != nil {
			return err
		}
	}
	_, err := page.WriteTo(p.stdout)
	return err
}

// table prints rows in aligned columns. It buffers them for a single write, because tabwriter
// writes each cell and each gap separately.
type table struct {
	*tabwriter.Writer
	page bytes.Buffer
	out  io.Writer
}

func newTable(out io.Writer) *table {
	t := &table{out: out}
	t.Writer = tabwriter.NewWriter(&t.page, 0, 0, 2, ' ', 0)
	return t
}

// row adds a row. Cells may contain text from clients, so row makes them printable.
func (t *table) row(cells ...string) {
	for i, cell := range cells {
		cells[i] = printable(cell)
	}
	_, _ = io.WriteString(t, strings.Join(cells, "\t")+"\n")
}

// gap adds an empty line. The rows after it are aligned independently.
func (t *table) gap() {
	_ = t.Flush() // to memory
	t.row()
}

// field adds a row with a name and a value, unless the value is empty.
func (t *table) field(name, value string) {
	if value != "" {
		t.row(name, value)
	}
}

// flush writes the rows.
func (t *table) flush() error {
	_ = t.Flush() // to memory
	_, err := t.page.WriteTo(t.out)
	return err
}

// printable quotes text that could break a table or control a terminal. Holders can publish any
// text as a value.
func printable(text string) string {
	if !utf8.ValidString(text) || strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(text)
	}
	return text
}

// printGrant prints the response to an acquire or a renewal.
func (p *program) printGrant(a *access, g wire.Grant) error {
	if a.json {
		return p.printJSON(g)
	}
	t := newTable(p.stdout)
	t.row("name", g.Name)
	t.row("token", number(g.Token))
	if g.Slot != 0 {
		t.row("generation", number(g.Generation))
	}
	t.row("holder", g.Holder)
	t.row("ttl", millis(g.TTLMillis).String())
	t.row("remaining", remaining(&g.RemainingMillis))
	t.field("value", g.Value)
	t.row("request_id", g.RequestID)
	if g.Replayed {
		t.row("replayed", "yes: an earlier attempt created this grant, and its TTL counts from then")
	}
	t.row("cluster_id", g.ClusterID)
	t.row("term", number(g.Term))
	t.row("index", number(g.Index))
	return t.flush()
}

// printEnded prints the response to a release or a revoke.
func (p *program) printEnded(name string, token uint64, how string, index uint64, already bool) error {
	if already {
		how = "already " + how
	}
	return p.printf("%s: token %d %s at index %d\n", name, token, how, index)
}

func number[N ~uint64 | ~int](n N) string { return fmt.Sprint(n) }

// remaining formats the time that a lease has left, or returns "?" if it is unknown.
func remaining(ms *int64) string {
	if ms == nil {
		return "?"
	}
	return (time.Duration(*ms) * time.Millisecond).String()
}

// age formats how long ago a server's timestamp was. Clocks differ between machines, so a timestamp
// in the future counts as now.
func age(now time.Time, stamp string) string {
	at, err := time.Parse(time.RFC3339, stamp)
	if err != nil {
		return stamp
	}
	return span(now.Sub(at)) + " ago"
}

// span formats a duration with at most two units, which is easier to read.
func span(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d <= 0:
		return "0s"
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	case d < time.Minute:
		return d.Round(100 * time.Millisecond).String()
	case d < time.Hour:
		return fmt.Sprintf("%dm%ds", d/time.Minute, d%time.Minute/time.Second)
	case d < day:
		return fmt.Sprintf("%dh%dm", d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%dd%dh", d/day, d%day/time.Hour)
}
