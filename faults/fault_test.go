package faults_test

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"leasehold/faults"
	"leasehold/internal/strictjson"
)

// good has the JSON of a valid fault for each kind that a node can inject.
var good = []string{
	`{"fault":"cut","duration_ms":1}`,
	`{"fault":"cut","peers":["n2","clients"],"direction":"out","duration_ms":600000}`,
	`{"fault":"jam","peers":["n2"],"direction":"in","duration_ms":2500}`,
	`{"fault":"delay","direction":"both","delay_ms":1,"jitter_ms":60000,"duration_ms":1}`,
	`{"fault":"loss","peers":["a.b_c-D9"],"percent":100,"duration_ms":1}`,
	`{"fault":"drop_reply","count":1000,"path":"/v1/acquire","duration_ms":1}`,
	`{"fault":"slow_fsync","delay_ms":60000,"duration_ms":1}`,
	`{"fault":"disk_full","duration_ms":1}`,
	`{"fault":"clock_rate","percent":50,"duration_ms":1}`,
	`{"fault":"clock_rate","percent":200,"duration_ms":1}`,
	`{"fault":"clock_stall","duration_ms":1}`,
	`{"fault":"wall_shift","shift_ms":-86400000,"duration_ms":1}`,
	`{"fault":"late_expiry","duration_ms":1}`,
	`{"fault":"late_proposal","delay_ms":200,"duration_ms":1}`,
}

// Each valid fault can be parsed alone, and survives writing and reading as part of a schedule.
func TestSchedule_WrittenAndRead(t *testing.T) {
	var text strings.Builder
	text.WriteString("# a comment\n\n")
	for i, line := range good {
		f, err := faults.Parse([]byte(line))
		if err != nil {
			t.Errorf("%s: %v", line, err)
		}
		fmt.Fprintf(&text, ` {"at_ms":%d,"node":"m%d",%s`+"\n", 100*i, i, line[1:])
		if f.String() == "" || f.Duration() <= 0 {
			t.Errorf("%s has the description %q and the duration %v, want both to be set", line, f, f.Duration())
		}
	}
	text.WriteString(`{"at_ms":5000,"node":"leader","fault":"kill"}` + "\n")
	text.WriteString(`{"at_ms":5000,"node":"all","fault":"pause","duration_ms":5}` + "\n")
	s, err := faults.ReadSchedule(strings.NewReader(text.String()))
	if err != nil || len(s) != len(good)+2 {
		t.Fatalf("ReadSchedule returned %d steps, %v, want %d steps", len(s), err, len(good)+2)
	}
	var written bytes.Buffer
	if err := s.Write(&written); err != nil {
		t.Fatal(err)
	}
	again, err := faults.ReadSchedule(&written)
	if err != nil || !reflect.DeepEqual(s, again) {
		t.Errorf("the round trip changed the schedule (error %v):\nwrote %+v\nread  %+v", err, s, again)
	}
	if !strings.Contains(text.String(), good[1][1:]) || again[1].Kind != faults.Cut || again[1].AtMillis != 100 || again[1].Peers[1] != faults.Clients {
		t.Errorf("the second step is %+v, want a cut at 100 ms that includes the clients", again[1])
	}
}

// The error for an invalid fault names the field, and its bounds if it has any.
func TestParse_Hostile(t *testing.T) {
	for body, want := range map[string]string{
		``:       `body is empty; send one JSON object with the fields fault, duration_ms, peers`,
		`null`:   `body must be one JSON object`,
		`[]`:     `body must be one JSON object`,
		`{}`:     `fault must be one of cut, jam,`,
		`{} {}`:  `body has extra data after the JSON object`,
		`{"":1}`: `body has a field without a name`,
		`{"fault":"cut","duration_ms":1,"at_ms":5}`:                         `at_ms is not a field of this object; the fields are fault, duration_ms, peers`,
		`{"fault":"cut","duration_ms":1,"node":"n1"}`:                       `node is not a field of this object`,
		`{"fault":"cut","duration_ms":1,"Peers":["n1"]}`:                    `Peers is not a field; did you mean "peers"`,
		`{"fault":"cut","fault":"jam","duration_ms":1}`:                     `fault is given twice`,
		`{"fault":"cut","peers":null,"duration_ms":1}`:                      `peers must be a list of strings, not null`,
		`{"fault":"Cut","duration_ms":1}`:                                   `fault must be one of`,
		`{"fault":"kill","duration_ms":1}`:                                  `fault is kill, which a node cannot inject into itself`,
		`{"fault":7,"duration_ms":1}`:                                       `fault must be a string`,
		`{"fault":"cut"}`:                                                   `duration_ms must be a whole number from 1 to 86400000, not 0`,
		`{"fault":"cut","duration_ms":0}`:                                   `duration_ms must be a whole number from 1 to 86400000, not 0`,
		`{"fault":"cut","duration_ms":-1}`:                                  `duration_ms must be a whole number from 1 to 86400000, not -1`,
		`{"fault":"cut","duration_ms":86400001}`:                            `duration_ms must be a whole number from 1 to 86400000, not 86400001`,
		`{"fault":"cut","duration_ms":1.5}`:                                 `duration_ms must be a whole number from 1 to 86400000, not 1.5`,
		`{"fault":"cut","duration_ms":1e9}`:                                 `duration_ms must be a whole number from 1 to 86400000, not 1e9`,
		`{"fault":"cut","duration_ms":"1"}`:                                 `duration_ms must be a whole number`,
		`{"fault":"cut","duration_ms":99999999999999999999}`:                `duration_ms must be a whole number`,
		`{"fault":"cut","duration_ms":1,"peers":[]}`:                        `peers must be a list of 1 to 16 node IDs`,
		`{"fault":"cut","duration_ms":1,"peers":"n2"}`:                      `peers must be a list of strings`,
		`{"fault":"cut","duration_ms":1,"peers":["n2",3]}`:                  `peers must be a list of strings`,
		`{"fault":"cut","duration_ms":1,"peers":["n2","n2"]}`:               `peers contains n2 twice`,
		`{"fault":"cut","duration_ms":1,"peers":["n 2"]}`:                   `peers contains "n 2"`,
		`{"fault":"cut","duration_ms":1,"peers":["\ud800"]}`:                `peers has`,
		`{"fault":"cut","duration_ms":1,"direction":""}`:                    `direction is empty`,
		`{"fault":"cut","duration_ms":1,"direction":"up"}`:                  `direction must be out, in or both`,
		`{"fault":"cut","duration_ms":1,"delay_ms":5}`:                      `delay_ms is not a field of cut, which takes duration_ms and optionally peers, direction`,
		`{"fault":"delay","duration_ms":1}`:                                 `delay_ms is missing; delay takes delay_ms, duration_ms`,
		`{"fault":"delay","duration_ms":1,"delay_ms":0}`:                    `delay_ms must be a whole number from 1 to 60000, not 0`,
		`{"fault":"delay","duration_ms":1,"delay_ms":1,"jitter_ms":0}`:      `jitter_ms must be`,
		`{"fault":"loss","duration_ms":1}`:                                  `percent is missing`,
		`{"fault":"loss","duration_ms":1,"percent":101}`:                    `percent must be a whole number from 1 to 100, not 101`,
		`{"fault":"clock_rate","duration_ms":1,"percent":49}`:               `percent must be a whole number from 50 to 200, not 49`,
		`{"fault":"clock_rate","duration_ms":1,"percent":201}`:              `percent must be a whole number from`,
		`{"fault":"drop_reply","duration_ms":1}`:                            `count is missing`,
		`{"fault":"drop_reply","duration_ms":1,"count":1001}`:               `count must be a whole number from 1 to 1000`,
		`{"fault":"drop_reply","duration_ms":1,"count":1,"path":"x"}`:       `path must be 1 to 255 printable ASCII`,
		`{"fault":"drop_reply","duration_ms":1,"count":1,"path":"/\ufffd"}`: `path must be 1 to 255 printable ASCII`,
		`{"fault":"wall_shift","duration_ms":1,"shift_ms":0}`:               `shift_ms must not be 0`,
		`{"fault":"wall_shift","duration_ms":1,"shift_ms":-0}`:              `shift_ms must be a whole number from -86400000 to 86400000, not -0`,
		`{"fault":"wall_shift","duration_ms":1,"shift_ms":86400001}`:        `shift_ms must be a whole number from -86400000 to 86400000`,
		`{"fault":"disk_full","duration_ms":1,"peers":["n2"]}`:              `peers is not a field of disk_full, which takes duration_ms`,
	} {
		_, err := faults.Parse([]byte(body))
		var bad *strictjson.FieldError
		if !errors.As(err, &bad) || !strings.HasPrefix(err.Error(), strings.Split(want, " ")[0]) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s:\ngot  %v\nwant %s", body, err, want)
		}
	}
}

// The error for an invalid schedule names the line.
func TestReadSchedule_NamesTheLine(t *testing.T) {
	const first = `{"at_ms":10,"node":"n1","fault":"clock_stall","duration_ms":1}` + "\n\n# more\n"
	for line, want := range map[string]string{
		`{"node":"n1","fault":"clock_stall","duration_ms":1}`:                        "line 4: at_ms is missing",
		`{"at_ms":-1,"node":"n1","fault":"clock_stall","duration_ms":1}`:             "line 4: at_ms must be",
		`{"at_ms":9,"node":"n1","fault":"clock_stall","duration_ms":1}`:              "line 4: at_ms is 9, earlier than the 10 of the previous step",
		`{"at_ms":10,"fault":"clock_stall","duration_ms":1}`:                         "line 4: node is missing; it must be a node ID or one of leader, follower",
		`{"at_ms":10,"node":"n 1","fault":"clock_stall","duration_ms":1}`:            "line 4: node is \"n 1\"",
		`{"at_ms":10,"node":"n1","fault":"cut","peers":["n2","n1"],"duration_ms":1}`: "line 4: peers contains n1, the node on which the fault is injected",
		`{"at_ms":10,"node":"n1","fault":"pause"}`:                                   "line 4: duration_ms must be",
		`{"at_ms":10,"node":"n1","fault":"kill","peers":["n1"]}`:                     "line 4: peers is not a field of kill",
		`{"at_ms":10,"node":"n1","fault":"clock_stall","duration_ms":1} {}`:          "line 4: body has extra data after the JSON object",
		`cut n1`: "line 4: body must be one JSON object with the fields at_ms, node, fault",
		`{"at_ms":10,"node":"` + strings.Repeat("n", 70_000) + `"}`: "line 4: bufio.Scanner: token too long",
	} {
		if _, err := faults.ReadSchedule(strings.NewReader(first + line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s:\ngot  %v\nwant %s", line, err, want)
		}
	}
}

// Resolve turns the target of a step, a node ID or a role such as "leader", into node IDs.
func TestResolve(t *testing.T) {
	five := []string{"n3", "n1", "n5", "n2", "n4"}
	for _, tc := range []struct {
		node, leader string
		ids          []string
		want         string
	}{
		{"n2", "", five, "n2"},
		{"leader", "n2", five, "n2"},
		{"follower", "n2", five, "n1"},
		{"follower", "n1", five, "n2"},
		{"minority", "n1", five, "n2 n3"},
		{"majority", "n4", five, "n4 n1 n2"},
		{"minority", "n1", five[:3], "n3"},
		{"majority", "n1", five[:3], "n1 n3"},
		{"all", "", five, "n1 n2 n3 n4 n5"},
		{"n9", "n1", five, "there is no node n9"},
		{"leader", "", five, "cannot select the target leader"},
		{"majority", "", five, "cannot select the target majority"},
		{"minority", "n1", []string{"n1", "n2"}, "cannot select the target minority"},
		{"follower", "n1", []string{"n1"}, "cannot select the target follower"},
	} {
		got, err := faults.Resolve(tc.node, tc.leader, tc.ids)
		text := strings.Join(got, " ")
		if err != nil {
			text = err.Error()
		}
		if !strings.HasPrefix(text, tc.want) || err == nil && text != tc.want {
			t.Errorf("%s of %v led by %q: got %s, want %s", tc.node, tc.ids, tc.leader, text, tc.want)
		}
	}
}

// Every fault that Parse accepts is valid, and survives a round trip through a schedule. Every
// error names a field.
func FuzzParse(f *testing.F) {
	for _, line := range good {
		f.Add([]byte(line))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		fault, err := faults.Parse(data)
		if err != nil {
			if bad := (*strictjson.FieldError)(nil); !errors.As(err, &bad) || bad.Field == "" {
				t.Errorf("%q: %v names no field", data, err)
			}
			return
		}
		if err := fault.Validate(); err != nil {
			t.Errorf("Parse accepted %q, but Validate returned %v", data, err)
		}
		var text bytes.Buffer
		s := faults.Schedule{{Node: faults.All, Fault: fault}}
		if err := s.Write(&text); err != nil {
			t.Fatal(err)
		}
		again, err := faults.ReadSchedule(&text)
		if err != nil || !reflect.DeepEqual(s, again) {
			t.Errorf("%q: the round trip returned %v, %+v, want the same schedule", data, err, again)
		}
	})
}

func TestReadSchedule_AcceptsWholeDurationsInFloatingPoint(t *testing.T) {
	s, err := faults.ReadSchedule(strings.NewReader(`{"at_ms":1.5e3,"node":"n1","fault":"wall_shift","shift_ms":-2000.0,"duration_ms":3000.0}`))
	if err != nil || len(s) != 1 || s[0].AtMillis != 1500 || s[0].ShiftMillis != -2000 || s[0].DurationMillis != 3000 {
		t.Errorf("got %+v, %v, want one step at 1500 ms that shifts by -2000 ms for 3000 ms", s, err)
	}
}
