package timeline

import (
	"bytes"
	"encoding/json"
	"encoding/xml"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"leasehold/httpapi/wire"
)

var update = flag.Bool("update", false, "write the actual output into the story files in testdata")

// recorded decodes a file of JSON values that real processes printed.
func recorded[T any](t *testing.T, file string) (all []T) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for d := json.NewDecoder(bytes.NewReader(text)); ; {
		var one T
		err := d.Decode(&one)
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		all = append(all, one)
	}
}

// The text and the diagram for two recorded runs match the files in testdata. In both runs, a
// worker was paused for longer than its TTL.
func TestStory_Recorded(t *testing.T) {
	for _, name := range []string{"refused", "lost-update"} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join("testdata", name)
			lines := append(recorded[Line](t, filepath.Join(dir, "b.jsonl")), recorded[Line](t, filepath.Join(dir, "a.jsonl"))...)
			s, err := New("", lines, recorded[wire.Event](t, filepath.Join(dir, "events.jsonl")))
			if err != nil {
				t.Fatal(err)
			}
			var text, diagram bytes.Buffer
			if err := errors.Join(s.WriteText(&text), s.WriteMermaid(&diagram)); err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(&text, "lost updates %d, belief overlap %d ms\n", s.LostUpdates, s.OverlapMillis)
			for file, got := range map[string][]byte{"story.txt": text.Bytes(), "story.mmd": diagram.Bytes()} {
				file = filepath.Join(dir, file)
				if *update {
					if err := os.WriteFile(file, got, 0o666); err != nil {
						t.Fatal(err)
					}
				}
				if want, err := os.ReadFile(file); err != nil || !bytes.Equal(got, want) {
					t.Errorf("%s differs from the output (-update rewrites it; read error: %v):\n%s", file, err, got)
				}
			}
			picture := renderSVG(t, s)
			for _, want := range []string{fmt.Sprintf("belief overlap %d ms", s.OverlapMillis), "paused for 40", "stale belief", `class="overlap"`} {
				if !strings.Contains(picture, want) {
					t.Errorf("the picture lacks %q", want)
				}
			}
		})
	}
}

// renderSVG returns the story's SVG image, and checks that it is well-formed XML.
func renderSVG(t *testing.T, s *Story) string {
	t.Helper()
	var b bytes.Buffer
	if err := s.WriteSVG(&b); err != nil {
		t.Fatal(err)
	}
	for d := xml.NewDecoder(bytes.NewReader(b.Bytes())); ; {
		if _, err := d.Token(); errors.Is(err, io.EOF) {
			return b.String()
		} else if err != nil {
			t.Fatalf("the SVG image is not well-formed XML: %v\n%s", err, b.String())
		}
	}
}

// holderLine returns a line of a holder's output. The token is the first byte of the holder's name.
func holderLine(clock int64, holder, event string, change ...func(*Line)) Line {
	l := Line{Event: event, Name: "x", Holder: holder, Token: uint64(holder[0])}
	l.Stamp(time.UnixMilli(1_000_000+clock), time.Duration(clock)*time.Millisecond)
	for _, c := range change {
		c(&l)
	}
	return l
}

// An overlap is a period in which two processes both believe that they hold the lease. A handover
// within the same millisecond is not an overlap. The belief of a killed holder counts only until
// its last line.
func TestStory_Overlaps(t *testing.T) {
	for _, tt := range []struct {
		name  string
		lines []Line
		want  string
	}{
		{"one after the other", []Line{
			holderLine(0, "a", Held), holderLine(50, "a", Released), holderLine(50, "b", Held), holderLine(90, "b", Released),
		}, "0 []"},
		{"three", []Line{
			holderLine(0, "a", Held), holderLine(100, "a", Lost), holderLine(40, "b", Held), holderLine(70, "b", Lost), holderLine(60, "c", Held), holderLine(200, "c", Released),
		}, "60 [{{40 100} [a b c]}]"},
		{"twice", []Line{
			holderLine(0, "a", Held), holderLine(100, "a", Lost), holderLine(10, "b", Held), holderLine(20, "b", Lost), holderLine(60, "c", Held), holderLine(70, "c", Lost),
		}, "20 [{{10 20} [a b]} {{60 70} [a c]}]"},
		{"killed", []Line{
			holderLine(0, "a", Held), holderLine(30, "a", Uncertain), holderLine(20, "b", Held), holderLine(90, "b", Released),
		}, "10 [{{20 30} [a b]}]"},
		{"two processes of one name", []Line{
			holderLine(0, "a", Held), holderLine(30, "a", Held, func(l *Line) { l.Token++ }), holderLine(50, "a", Lost), holderLine(70, "a", Released, func(l *Line) { l.Token++ }),
		}, "20 [{{30 50} [a]}]"},
		{"a single holder", []Line{holderLine(0, "a", Held)}, "0 []"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s, err := New("x", tt.lines, nil)
			if err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprint(s.OverlapMillis, s.Overlaps); got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
			renderSVG(t, s)
		})
	}
}

// The story continues after the last line of a killed holder, until its grant expires. What the
// holder believed in that time is unknown, so the story only notes that its output ends.
func TestStory_Killed(t *testing.T) {
	at := holderLine(500, "a", Held).At
	events := []wire.Event{{Kind: "granted", Name: "x", Holder: "a", Token: 'a', At: holderLine(0, "a", Held).At}, {Kind: "expired", Name: "x", Token: 'a', At: at}}
	s, err := New("", []Line{holderLine(1, "a", Held)}, events)
	if err != nil {
		t.Fatal(err)
	}
	var told strings.Builder
	if err := s.WriteText(&told); err != nil {
		t.Fatal(err)
	}
	if s.Length != 500 || !strings.Contains(told.String(), "0.001 s  a        output ends") || !strings.Contains(renderSVG(t, s), ">output ends<") {
		t.Errorf("the story lasts %d ms, want 500 ms and a note that the output ends:\n%s", s.Length, told.String())
	}
}

// An update is lost if the final value was not derived from it. An update that was overwritten is
// not lost if a later write is based on its value again.
func TestStory_LostUpdates(t *testing.T) {
	wrote := func(clock int64, holder string, read, index uint64) []Line {
		return []Line{
			holderLine(clock, holder, Read, func(l *Line) { l.Register, l.Index = "n", read }),
			holderLine(clock+1, holder, Wrote, func(l *Line) { l.Register, l.Index = "n", index }),
		}
	}
	for _, tt := range []struct {
		name   string
		writes [][]Line
		others []uint64 // indexes of writes by somebody else
		want   int
	}{
		{"in turn", [][]Line{wrote(1, "a", 10, 11), wrote(3, "b", 11, 12), wrote(5, "a", 15, 16)}, nil, 0},
		{"b did not read what a wrote", [][]Line{wrote(1, "a", 10, 11), wrote(3, "b", 10, 12)}, nil, 1},
		{"a is late, and b reads its value", [][]Line{wrote(1, "b", 10, 11), wrote(3, "b", 11, 12), wrote(5, "a", 10, 13), wrote(7, "b", 13, 14)}, nil, 2},
		{"a is late, and b had read before", [][]Line{wrote(1, "b", 10, 11), wrote(3, "b", 11, 12), wrote(5, "a", 10, 13), wrote(7, "b", 12, 14)}, nil, 1},
		{"somebody else wrote in between", [][]Line{wrote(1, "a", 10, 11), wrote(3, "a", 12, 13)}, []uint64{12}, 0},
		{"somebody else overwrites", [][]Line{wrote(1, "a", 10, 11), wrote(3, "a", 11, 13)}, []uint64{12}, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			lines := []Line{holderLine(0, "a", Held), holderLine(0, "b", Held)}
			var events []wire.Event
			for _, w := range tt.writes {
				lines = append(lines, w...)
				events = append(events, wire.Event{Kind: "written", Register: "n", Index: w[1].Index})
			}
			for _, index := range tt.others {
				events = append(events, wire.Event{Kind: "written", Register: "n", Index: index})
			}
			s, err := New("", lines, events)
			if err != nil {
				t.Fatal(err)
			}
			if s.LostUpdates != tt.want {
				t.Errorf("%d updates are lost, want %d", s.LostUpdates, tt.want)
			}
		})
	}
}

// New rejects lines that cannot be combined into one story, and the error gives the reason.
func TestNew_Refuses(t *testing.T) {
	other := func(l *Line) { l.Name = "y" }
	for _, tt := range []struct {
		name, want string
		lines      []Line
	}{
		{"", "no lines from leasehold hold", nil},
		{"", `covers 2 leases, ["x" "y"]`, []Line{holderLine(0, "a", Held), holderLine(0, "b", Held, other)}},
		{"z", "no lines about lease z", []Line{holderLine(0, "a", Held)}},
		{"", "cannot be compared", []Line{holderLine(0, "a", Held), holderLine(9, "b", Held, func(l *Line) { l.ClockMillis += 5000 })}},
		{"", `invalid time "soon"`, []Line{holderLine(0, "a", Held, func(l *Line) { l.At = "soon" })}},
	} {
		if _, err := New(tt.name, tt.lines, nil); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("got %v, want %q", err, tt.want)
		}
	}
}

// Holder names are escaped, so that they cannot be interpreted as SVG or Mermaid syntax.
func TestStory_StrangeNames(t *testing.T) {
	const name = `a;b#1 <b>&"end"`
	s, err := New("", []Line{holderLine(0, name, Held), holderLine(9, name, Lost)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	renderSVG(t, s)
	var b strings.Builder
	if err := s.WriteMermaid(&b); err != nil {
		t.Fatal(err)
	}
	if want := `participant h1 as a#59;b#35;1 #lt;b#gt;&"end"`; !strings.Contains(b.String(), want) {
		t.Errorf("the diagram lacks %s:\n%s", want, b.String())
	}
}
