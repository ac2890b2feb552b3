package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"leasehold/cli/internal/grade"
)

// results writes what labs have left into a folder of that name.
func results(t *testing.T, student string, files map[string]string) string {
	t.Helper()
	folder := filepath.Join(t.TempDir(), student)
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return folder
}

const (
	passedLab = `{"lab":"03-pause","protection":true,"verdict":"passed","conclusion":"c","took_ms":9,"at":"2026-12-17T06:00:45Z","evidence":{"stale writes":2},
		"guesses":[{"question":"q","guess":"yes","right":true},{"question":"ms?","guess":"900","measured":200,"right":false}]}`
	failedLab  = `{"lab":"04-quorum","protection":true,"verdict":"failed","guesses":[{"question":"q","guess":"","right":false}]}`
	withoutLab = `{"lab":"03-pause","protection":false,"verdict":"inconclusive"}`
)

// The labs of several students become one table, or one object.
func TestGrade(t *testing.T) {
	alice := results(t, "alice", map[string]string{"03-pause.json": passedLab, "03-pause.no-protection.json": withoutLab, "04-quorum.json": failedLab})
	bob := results(t, "bob", map[string]string{"03-pause.json": passedLab, "notes.txt": "not a result"})
	run(t, "", "grade", alice, bob).expect(t, 0, ""+
		"STUDENT  LAB        RESULT  WITHOUT PROTECTION  GUESSED\n"+
		"alice    03-pause   passed  inconclusive        1 of 2\n"+
		"alice    04-quorum  failed  -                   0 of 0\n"+
		"bob      03-pause   passed  -                   1 of 2\n", "")

	var all struct{ Students []grade.Student }
	if err := json.Unmarshal([]byte(run(t, "", "grade", "--json", alice, bob).stdout), &all); err != nil {
		t.Fatal(err)
	}
	if len(all.Students) != 2 || all.Students[0].Passed != 1 || all.Students[0].Guessed != 1 || all.Students[0].Asked != 2 ||
		len(all.Students[0].Results) != 3 || all.Students[1].Results[0].Evidence["stale writes"] != 2 {
		t.Errorf("got %+v", all)
	}
}

// What is not a result is refused by the name of its file, and nothing is graded.
func TestGrade_Refuses(t *testing.T) {
	for _, tt := range []struct {
		files map[string]string
		code  int
		says  string
	}{
		{nil, 1, "contains no lab results"},
		{map[string]string{"a.json": `{"lab":`}, 1, "a.json"},
		{map[string]string{"a.json": `{"name":"package"}`}, 1, "a.json: not a lab result"},
		{map[string]string{"a.json": `{"lab":"x","verdict":"excellent"}`}, 1, "a.json: not a lab result"},
	} {
		run(t, "", "grade", results(t, "x", tt.files)).expect(t, tt.code, "", tt.says)
	}
	run(t, "", "grade").expect(t, 2, "", "the DIR with a student's results is missing")
	run(t, "", "grade", filepath.Join(t.TempDir(), "nobody")).expect(t, 1, "", "nobody")
}
