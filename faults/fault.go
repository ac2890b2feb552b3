package faults

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"leasehold/internal/strictjson"
	"leasehold/internal/utf8text"
)

// Fault describes one injected failure. A field with the zero value counts as absent.
type Fault struct {
	Kind Kind `json:"fault"`
	// Peers selects the links that a link fault affects, by node ID or [Clients]. An empty list
	// means all other nodes.
	Peers     []string  `json:"peers,omitempty"`
	Direction Direction `json:"direction,omitempty"`

	DelayMillis  int64  `json:"delay_ms,omitempty"`
	JitterMillis int64  `json:"jitter_ms,omitempty"` // maximum random extra delay
	Percent      int64  `json:"percent,omitempty"`   // packet loss, or clock speed
	Count        int64  `json:"count,omitempty"`     // number of responses to drop
	Path         string `json:"path,omitempty"`      // request path whose responses are dropped
	ShiftMillis  int64  `json:"shift_ms,omitempty"`  // wall clock offset; may be negative
	Index        int64  `json:"index,omitempty"`     // last log entry that may be sent

	// DurationMillis is how long the fault lasts. A fault must end by itself, because a fault that
	// affects clients also keeps them from healing it through /v1/faults. Only a kill or a stop may
	// omit the duration, and the node is then restarted immediately. A transfer needs no duration.
	DurationMillis int64 `json:"duration_ms,omitzero"`
}

// These are the limits for the fields of a Fault.
const (
	DurationLimit = 24 * time.Hour
	MaxDelay      = time.Minute
	MaxShift      = 24 * time.Hour // in either direction
	MaxCount      = 1000
	MaxPeers      = 16
	MaxPath       = 255 // bytes
)

// bounds is an inclusive range of integers.
type bounds struct{ min, max int64 }

func (b bounds) has(n int64) bool { return b.min <= n && n <= b.max }

// boundsOf holds the range of each numeric field, except percent, whose range depends on the kind.
var boundsOf = map[string]bounds{
	"duration_ms": {1, DurationLimit.Milliseconds()},
	"delay_ms":    {1, MaxDelay.Milliseconds()},
	"jitter_ms":   {1, MaxDelay.Milliseconds()},
	"count":       {1, MaxCount},
	"index":       {1, 1<<53 - 1},
	"shift_ms":    {-MaxShift.Milliseconds(), MaxShift.Milliseconds()},
	"at_ms":       {0, (24 * time.Hour).Milliseconds()},
}

func refuse(field, format string, args ...any) error {
	return &strictjson.FieldError{Field: field, Detail: fmt.Sprintf(format, args...)}
}

// Duration returns how long the fault lasts.
func (f Fault) Duration() time.Duration { return millis(f.DurationMillis) }

// Delay returns the injected delay, without the jitter.
func (f Fault) Delay() time.Duration { return millis(f.DelayMillis) }

// Jitter returns the maximum random delay that is added to Delay.
func (f Fault) Jitter() time.Duration { return millis(f.JitterMillis) }

// Shift returns how far the fault moves the wall clock forward.
func (f Fault) Shift() time.Duration { return millis(f.ShiftMillis) }

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// Touches reports whether the fault affects the link to peer in direction d. The peer is a node ID
// or [Clients].
func (f Fault) Touches(peer string, d Direction) bool {
	if !f.Kind.OfLink() || f.Direction != "" && f.Direction != Both && f.Direction != d || f.Kind == EntryLimit && d == In {
		return false
	}
	if len(f.Peers) == 0 {
		return peer != Clients
	}
	return slices.Contains(f.Peers, peer)
}

// Validate returns a *[strictjson.FieldError] if the fault is invalid.
func (f Fault) Validate() error {
	form := formOf(f.Kind)
	if form == nil {
		return refuse("fault", "must be one of %s, not %q", kindList(Kinds()), utf8text.Clip(string(f.Kind)))
	}
	numbers, given := f.numbers(), f.given()
	for _, name := range given {
		if !slices.Contains(form.fields, name) {
			return refuse(name, "is not a field of %s, which takes %s", f.Kind, form)
		}
		if b, ok := form.boundsOf(name); ok && !b.has(numbers[name]) {
			return refuse(name, "must be a whole number from %d to %d, not %d", b.min, b.max, numbers[name])
		}
	}
	for _, name := range form.fields[:form.required] {
		if !slices.Contains(given, name) {
			return refuse(name, "is missing; %s takes %s", f.Kind, form)
		}
	}
	if f.Kind == EntryLimit && slices.Contains(f.Peers, Clients) {
		return refuse("peers", "contains %s, but only nodes receive log entries", Clients)
	}
	if b := boundsOf["duration_ms"]; !b.has(f.DurationMillis) && !(f.DurationMillis == 0 && form.mayLast()) {
		return refuse("duration_ms", "must be a whole number from %d to %d, not %d", b.min, b.max, f.DurationMillis)
	}
	return f.checkTexts()
}

// ValidateOn is like [Fault.Validate], and also checks that Peers does not include the node on
// which the fault is injected. A node has no link to itself.
func (f Fault) ValidateOn(node string) error {
	if err := f.Validate(); err != nil {
		return err
	}
	if slices.Contains(f.Peers, node) {
		return refuse("peers", "contains %s, the node on which the fault is injected; list only the nodes at the other end of the link", node)
	}
	return nil
}

// numbers returns the numeric fields by name.
func (f Fault) numbers() map[string]int64 {
	return map[string]int64{
		"delay_ms": f.DelayMillis, "jitter_ms": f.JitterMillis, "percent": f.Percent, "count": f.Count, "shift_ms": f.ShiftMillis, "index": f.Index,
	}
}

// given returns the names of the fields that are set, except fault and duration_ms.
func (f Fault) given() (names []string) {
	for name, n := range f.numbers() {
		if n != 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names) // makes the reported error deterministic
	if f.Peers != nil {
		names = append(names, "peers")
	}
	if f.Direction != "" {
		names = append(names, "direction")
	}
	if f.Path != "" {
		names = append(names, "path")
	}
	return names
}

func (f Fault) checkTexts() error {
	if f.Peers != nil && (len(f.Peers) == 0 || len(f.Peers) > MaxPeers) {
		return refuse("peers", "must be a list of 1 to %d node IDs, or %q for HTTP clients; omit it to select all other nodes", MaxPeers, Clients)
	}
	for i, id := range f.Peers {
		if !utf8text.IsName(id) {
			return refuse("peers", "contains %q, but a node ID must be 1 to 64 characters from A-Z a-z 0-9 . _ -", utf8text.Clip(id))
		}
		if slices.Contains(f.Peers[:i], id) {
			return refuse("peers", "contains %s twice", id)
		}
	}
	switch f.Direction {
	case "", Out, In, Both:
	default:
		return refuse("direction", "must be %s, %s or %s, not %q", Out, In, Both, utf8text.Clip(string(f.Direction)))
	}
	if f.Path != "" && !isPath(f.Path) {
		return refuse("path", "must be 1 to %d printable ASCII characters and begin with a slash, not %q", MaxPath, utf8text.Clip(f.Path))
	}
	return nil
}

// mayLast reports whether a fault of this kind may omit its duration.
func (f *form) mayLast() bool { return f.kind == Kill || f.kind == Stop || f.kind == Transfer }

// boundsOf returns the range of a numeric field for this kind.
func (f *form) boundsOf(name string) (bounds, bool) {
	if name == "percent" {
		return f.percent, true
	}
	b, ok := boundsOf[name]
	return b, ok
}

// String lists the fields.
func (f *form) String() string {
	text := strings.Join(append(slices.Clone(f.fields[:f.required]), "duration_ms"), ", ")
	if rest := f.fields[f.required:]; len(rest) > 0 {
		text += " and optionally " + strings.Join(rest, ", ")
	}
	return text
}

func isPath(text string) bool {
	return len(text) <= MaxPath && text[0] == '/' && !strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' })
}

// String describes the fault for people, for example "cut traffic to n2 for 2.5s".
func (f Fault) String() string {
	parts := []string{string(f.Kind)}
	add := func(given bool, format string, args ...any) {
		if given {
			parts = append(parts, fmt.Sprintf(format, args...))
		}
	}
	add(f.Kind == DropReply, "%d", f.Count)
	add(f.Index != 0, "%d for", f.Index)
	add(f.Path != "", "of %s", f.Path)
	add(f.Percent != 0, "%d%%", f.Percent)
	add(f.DelayMillis != 0, "by %v", f.Delay())
	add(f.JitterMillis != 0, "to %v", f.Delay()+f.Jitter())
	add(f.ShiftMillis != 0, "by %v", f.Shift())
	if f.Kind.OfLink() {
		peers := "all nodes"
		if len(f.Peers) > 0 {
			peers = strings.Join(f.Peers, ",")
		}
		switch {
		case f.Direction == Out || f.Kind == EntryLimit:
			add(true, "traffic to %s", peers)
		case f.Direction == In:
			add(true, "traffic from %s", peers)
		default:
			add(true, "to and from %s", peers)
		}
	}
	add(f.DurationMillis != 0, "for %v", f.Duration())
	return strings.Join(parts, " ")
}
