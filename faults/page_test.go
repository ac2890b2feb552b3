package faults_test

import (
	"os"
	"strings"
	"testing"

	"leasehold/faults"
)

// docs/use/faults.md has a row with the correct fields for every kind of fault that a node can
// inject, and its example schedule is valid.
func TestDocs_ListEveryKindOfFault(t *testing.T) {
	source, err := os.ReadFile("../docs/use/faults.md")
	if err != nil {
		t.Fatal(err)
	}
	rows, schedule := make(map[string]string), ""
	for line := range strings.Lines(string(source)) {
		if cells := strings.Split(line, "|"); len(cells) == 5 {
			rows[strings.Trim(cells[1], " `")] = cells[2]
		}
		if strings.HasPrefix(line, `{"at_ms"`) {
			schedule += line
		}
	}
	for _, kind := range faults.NodeKinds() {
		fields, known := rows[string(kind)]
		names, _ := kind.Fields()
		want := ""
		if len(names) > 0 {
			want = "`" + strings.Join(names, "` `") + "`"
		}
		if !known || strings.TrimSpace(fields) != want {
			t.Errorf("the row of %s has the fields %s, want %s", kind, fields, want)
		}
	}
	if s, err := faults.ReadSchedule(strings.NewReader(schedule)); err != nil || len(s) != 3 {
		t.Errorf("the example schedule has %d steps (error %v), want 3", len(s), err)
	}
}
