package cli

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"leasehold/grading/exercise/raftpuzzles"
	"leasehold/grading/grade"
)

// results writes the files of a submission into a directory with the name of the student.
func results(t *testing.T, student string, files map[string]string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), student)
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		file := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

const (
	passedLab = `{"lab":"03-pause","protection":true,"verdict":"passed","conclusion":"c","took_ms":9,"at":"2026-12-17T06:00:45Z","evidence":{"stale writes":2},
		"guesses":[{"question":"q","guess":"yes","right":true},{"question":"ms?","guess":"900","measured":200,"right":false}]}`
	failedLab  = `{"lab":"04-quorum","protection":true,"verdict":"failed","guesses":[{"question":"q","guess":"","right":false}]}`
	withoutLab = `{"lab":"03-pause","protection":false,"verdict":"inconclusive"}`
)

// labWith returns the result of a passed lab with two equal predictions.
func labWith(guess string, right bool) string {
	g := fmt.Sprintf(`{"question":"q","guess":%q,"right":%v}`, guess, right)
	return `{"lab":"03-pause","protection":true,"verdict":"passed","guesses":[` + g + `,` + g + `]}`
}

func storeResult(passed int) string {
	return fmt.Sprintf(`{"exercise":"1-fenced-store","stages_passed":%d,"stages":6}`, passed)
}

func TestGrade_PrintsLabsAndTotals(t *testing.T) {
	alice := results(t, "alice", map[string]string{"03-pause.json": passedLab, "03-pause.no-protection.json": withoutLab, "04-quorum.json": failedLab})
	bob := results(t, "bob", map[string]string{
		"labs/03-pause.json": passedLab, "notes.txt": "not a result",
		"exercises/1-fenced-store.go.json": storeResult(0), "exercises/1-fenced-store.python.json": storeResult(3),
	})
	carol := results(t, "carol", map[string]string{"03-pause.no-protection.json": withoutLab})
	run(t, "", "grade", alice, bob, carol).expect(t, 0, ""+
		"STUDENT  LAB        RESULT  WITHOUT PROTECTION  GUESSED\n"+
		"alice    03-pause   passed  inconclusive        1 of 2\n"+
		"alice    04-quorum  failed  -                   0 of 0\n"+
		"bob      03-pause   passed  -                   1 of 2\n"+
		"carol    03-pause   -       inconclusive        0 of 0\n"+
		"\n"+
		"STUDENT  LABS  PREDICTIONS  EXERCISE 1  EXERCISE 2  EXERCISE 3  EXERCISE 4  EXERCISE 5  TOTAL\n"+
		"alice    1     1 of 2       -           -           -           -           -           2\n"+
		"bob      1     1 of 2       12 of 25    -           -           -           -           14\n"+
		"carol    0     0 of 0       -           -           -           -           -           0\n", "")

	var all struct{ Students []grade.Student }
	if err := json.Unmarshal([]byte(run(t, "", "grade", "--json", alice, bob).stdout), &all); err != nil {
		t.Fatal(err)
	}
	if len(all.Students) != 2 || all.Students[0].Passed != 1 || all.Students[0].Guessed != 1 || all.Students[0].Asked != 2 ||
		len(all.Students[0].Results) != 3 || all.Students[1].Results[0].Evidence["stale writes"] != 2 {
		t.Errorf("grade --json printed %+v, want the same results for alice and bob as in the table", all)
	}
}

// Release 57b1ea73 wrote this result. Its third question and its choices are no longer in the lab.
const earlierLab = `{"lab":"15-lost-disk","protection":true,"verdict":"passed","conclusion":"A node that has lost its disk is a new member, even if it has the same node ID.","took_ms":15587,"at":"2027-01-02T07:06:25Z","evidence":{"entries that n1 lacks, alice's lease among them":31},
	"guesses":[{"question":"n3 restarts with an empty disk, so two of the three nodes are running. Bob then requests alice's lease. What does he get?","guess":"He gets an error, because the cluster cannot elect a leader.","right":true},
	{"question":"The operator wants to remove n3, but makes a typo and removes the healthy follower. What happens?","guess":"The leader refuses to remove the follower, and nothing changes.","right":true},
	{"question":"Once the old n3 is removed, the process with the empty disk joins as a new member. When does it get a vote?","guess":"It gets a vote immediately, because the cluster needs a third voter.","right":false},
	{"question":"A fourth node joins the cluster. How many node failures can the cluster then tolerate at the same time?","guess":"It can tolerate one failure, as before.","right":true}]}`

func TestGrade_QuestionHasChanged_CountsThePredictionsAsRecorded(t *testing.T) {
	rows, stderr := gradeAsCSV(t, 0, results(t, "alice", map[string]string{"labs/15-lost-disk.json": earlierLab}))
	if got, want := strings.Join(rows[0], ","), "alice,1,3,4,"; !strings.HasPrefix(got, want) || rows[0][problemsColumn] != "" || stderr != "" {
		t.Errorf("got the row %q and stderr %q, want a row that begins with %q, and no problem", got, stderr, want)
	}
}

// gradeAsCSV returns the rows after the header.
func gradeAsCSV(t *testing.T, code int, args ...string) (rows [][]string, stderr string) {
	t.Helper()
	r := run(t, "", append([]string{"grade", "--csv"}, args...)...)
	rows, err := csv.NewReader(strings.NewReader(r.stdout)).ReadAll()
	header := "student,labs_completed,predictions_right,predictions_made,exercise_1,exercise_2,exercise_3,exercise_4,total,exercises_verified,problems,exercise_5"
	if slices.Contains(args, "--run") || slices.Contains(args, "--exercise=5") {
		for _, puzzle := range []string{"two_leaders", "unknown", "three_terms", "lost_entry", "shortest_log"} {
			header += "," + puzzle + "_verdict," + puzzle + "_answer"
		}
	}
	if err != nil || r.code != code || len(rows) == 0 || strings.Join(rows[0], ",") != header {
		t.Fatalf("grade --csv returned %+v (CSV error %v), want exit code %d and the header %s", r, err, code, header)
	}
	return rows[1:], r.stderr
}

// The columns of the CSV that the tests read.
const studentColumn, totalColumn, problemsColumn, firstVerdictColumn = 0, 8, 10, 12

func TestGrade_GradesEverySubmissionOfAClass(t *testing.T) {
	type files = map[string]string
	right := labWith("yes", true)
	class := []struct {
		student        string
		files          files
		total, problem string
	}{
		{"empty", nil, "0", "contains no lab results"},
		{"malformed", files{"a.json": `{"lab":`, "b.json": right}, "3", "a.json: invalid result file"},
		{"other file", files{"a.json": `{"name":"package"}`}, "0", "a.json: not a lab result"},
		{"other verdict", files{"a.json": `{"lab":"x","verdict":"excellent"}`}, "0", "a.json: not a lab result"},
		{"huge", files{"a.json": strings.Repeat(" ", maxResult+1)}, "0", "too large"},
		{"directory", files{"labs/a.json/b": ""}, "0", "a.json: not a regular file"},
		{"copied", files{"a.json": right, "a copy.json": right}, "3", "a result of the same lab"},
		{"too good", files{"exercises/a.json": storeResult(600)}, "0", "claims 600 of 6 stages"},
		{"no stages", files{"exercises/a.json": `{"exercise":"1-fenced-store"}`}, "0", "claims 0 of 0 stages"},
		{"right", files{"a.json": right}, "3", ""},
		{"wrong", files{"a.json": labWith("no", false)}, "1", ""},
		{"unattended", files{"a.json": labWith("", false)}, "0", ""},
		{"repository", files{"data/labs/a.json": right, "data/exercises/a.json": storeResult(6)}, "28", ""},
		{"packed and extracted", files{"a/_b/labs/a.json": right}, "3", ""},
		{"named labs", files{"labs/labs/a.json": right}, "3", ""},
		{"zipped", files{"erin/labs/a.json": "\ufeff" + right, "erin/labs/._a.json": "\x00", "__MACOSX/x": ""}, "3", ""},
	}
	var dirs []string
	for _, s := range class {
		dirs = append(dirs, results(t, s.student, s.files))
	}
	rows, stderr := gradeAsCSV(t, 1, append(dirs, filepath.Join(t.TempDir(), "nobody"))...)
	if len(rows) != len(class)+1 || !strings.Contains(stderr, "leasehold: nobody: ") {
		t.Fatalf("got the rows %q and stderr %q, want a row per directory and an error for the missing directory", rows, stderr)
	}
	for i, s := range class {
		row := rows[i]
		if row[studentColumn] != s.student || row[totalColumn] != s.total ||
			!strings.Contains(row[problemsColumn], s.problem) || (s.problem == "") != (row[problemsColumn] == "") {
			t.Errorf("got %q, want %s points and the problem %q", row, s.total, s.problem)
		}
	}
}

func TestGrade_ShowsNoScoreForAnInconclusiveResult(t *testing.T) {
	const result = `{"exercise":"1-fenced-store","verdict":"inconclusive","reason":"a stall","stages_passed":null,"stages":6}`
	dir := results(t, "alice", map[string]string{"exercises/a.json": result})
	if rows, stderr := gradeAsCSV(t, 1, dir); rows[0][totalColumn-4] != "" || !strings.Contains(stderr, "must be repeated: a stall") {
		t.Errorf("got the rows %q and stderr %q, want no score and a request to repeat the check", rows, stderr)
	}
	if table := run(t, "", "grade", dir).stdout; !strings.Contains(table, "inconclusive") || strings.Contains(table, "of 25") {
		t.Errorf("the table must show inconclusive instead of a score:\n%s", table)
	}
	if text := strings.ReplaceAll(run(t, "", "grade", "--json", dir).stdout, " ", ""); !strings.Contains(text, `"points":null`) || !strings.Contains(text, `"stages_passed":null`) {
		t.Errorf("points and stages_passed must be null in the JSON:\n%s", text)
	}
}

func TestGrade_TextStaysTextInASpreadsheet(t *testing.T) {
	for name, want := range map[string]string{
		"=1+1": "'=1+1", "+1": "'+1", "-1": "'-1", "@SUM(A1)": "'@SUM(A1)", " =1": "' =1", "a;=1+1": "a;'=1+1",
		"\t=1": `"\t=1"`, `O'Brien, "Al"`: `O'Brien, "Al"`, "Zoë-Li": "Zoë-Li",
	} {
		rows, _ := gradeAsCSV(t, 1, results(t, name, map[string]string{"=2.json": "{"}))
		if got := rows[0]; got[studentColumn] != want || !strings.HasPrefix(got[problemsColumn], "'=2.json") {
			t.Errorf("%q became %q, want the name %q", name, got, want)
		}
	}
}

func TestGrade_RunIgnoresSubmittedResults(t *testing.T) {
	cheater := results(t, "cheater", map[string]string{"exercises/a.json": storeResult(6), "exercises/1-fenced-store/go/main.go": "not Go"})
	if rows, _ := gradeAsCSV(t, 0, cheater); !slices.Equal(rows[0][totalColumn:], []string{"25", "false", "", "0"}) {
		t.Errorf("without --run: got %q, want the submitted 25 points, unverified", rows[0])
	}
	rows, stderr := gradeAsCSV(t, 1, "--run", cheater)
	const problems = "exercises/1-fenced-store/go: Your code does not compile. | 1-fenced-store: the submitted result claims 25 points, but the code earns 0"
	if !slices.Equal(rows[0][totalColumn:firstVerdictColumn], []string{"0", "true", problems, "0"}) || !strings.Contains(stderr, "executes the students' code") {
		t.Errorf("with --run: got %q and stderr %q, want 0 verified points and a warning", rows[0], stderr)
	}
}

func TestGrade_RunShowsTheErrorOfTheMachine(t *testing.T) {
	breakGoAndPython(t)
	dir := results(t, "alice", map[string]string{"exercises/1-fenced-store/go/main.go": "package main\nfunc main() {}\n"})
	rows, _ := gradeAsCSV(t, 1, "--run", dir)
	if problems := rows[0][problemsColumn]; rows[0][totalColumn-4] != "" || !strings.Contains(problems, "GOCACHE=off") || strings.Contains(problems, "Your code") {
		t.Errorf("got %q, want no score and the error of the go command", rows[0])
	}
}

func TestGrade_NamesAnAnswerThatIsNotUTF8(t *testing.T) {
	dir := results(t, "alice", map[string]string{
		"1-two-leaders.txt": "# Answer: die gr\xf6\xdfere Gruppe",
		"2-unknown.txt":     "# Gr\xfc\xdfe\n# Answer: 多数派 \ufffd",
	})
	for _, flag := range []string{"--exercise=5", "--run"} {
		rows, stderr := gradeAsCSV(t, 1, flag, dir)
		for _, problems := range []string{rows[0][problemsColumn], stderr} {
			if !strings.Contains(problems, "two-leaders: the answer is not encoded in UTF-8") || strings.Count(problems, "UTF-8") != 1 {
				t.Errorf("%s reported %q, want the encoding of the first answer only", flag, problems)
			}
		}
	}
}

// These files have no commands, so no cluster starts. The tests in examples/exercises/solutions grade solved puzzles.
func TestGrade_ShowsEachAnswerAsText(t *testing.T) {
	const question = "# Your answer to the puzzle's question:\n"
	long := strings.Repeat("majority ", 2000)
	dir := results(t, "alice", map[string]string{
		"1-two-leaders (1).txt": question + "# =1+1\x1b[2J\u009b\nbob  unknown  passed\n" + long,
		"2-unknown.txt":         question + "#\n",
		"3-three-terms (1).txt": "", "3-three-terms (2).txt": "",
		"4-lost-entry.txt": question + "First.", "4-lost-entry (1).txt": question + "Second.",
	})
	rows, stderr := gradeAsCSV(t, 1, "--exercise=5", dir)
	want := []string{"failed", "'=1+1 [2J  bob  unknown  passed " + strings.TrimSpace(long), "failed", "", "failed", "", "failed", "First.", "failed", ""}
	if got := rows[0][firstVerdictColumn:]; !slices.Equal(got, want) {
		t.Errorf("got the verdicts and answers %.60q, want %.60q", got, want)
	}
	for _, problem := range []string{"unknown: the answer is missing", `(2).txt"] are ambiguous`, "only 4-lost-entry.txt was checked", "5-shortest-log.txt: file does not exist"} {
		if !strings.Contains(rows[0][problemsColumn], problem) {
			t.Errorf("the problems %q lack %q", rows[0][problemsColumn], problem)
		}
	}
	if strings.Contains(stderr, "sandbox") || !strings.Contains(stderr, "alice: exercise 5") {
		t.Errorf("got stderr %q, want progress and no warning", stderr)
	}
	for _, format := range []string{"--json", "--json=false"} {
		text := run(t, "", "grade", "--exercise=5", format, dir).stdout
		if strings.Count(text, "majority") != 2000 || strings.ContainsAny(text, "\x1b\u009b") || strings.Contains(text, "\nbob") {
			t.Errorf("%s must print the whole answer, without control characters or rows of its own:\n%.900s", format, text)
		}
	}
}

func TestGrade_RunReportsAMissingAnswerOnlyIfTheStudentHasBegun(t *testing.T) {
	const empty, missing = "# Your answer to the puzzle's question:\n#\n", "unknown: the answer is missing"
	files := map[string]string{}
	for _, p := range raftpuzzles.Puzzles {
		files[raftpuzzles.FileName(p.Name)] = empty
	}
	gradeAsCSV(t, 0, "--run", results(t, "alice", files))

	files["1-two-leaders.txt"] += "# A majority.\n"
	if rows, _ := gradeAsCSV(t, 1, "--run", results(t, "bob", files)); !strings.Contains(rows[0][problemsColumn], missing) {
		t.Errorf("the problems %q lack %q", rows[0][problemsColumn], missing)
	}
}

func TestGrade_OneExerciseIgnoresTheRestAndChecksTheClaim(t *testing.T) {
	dir := results(t, "alice", map[string]string{
		"labs/a.json": passedLab, "exercises/a.json": storeResult(6), "exercises/1-fenced-store/go/main.go": "not Go",
		"exercises/b.json": `{"exercise":"5-raft-puzzles","stages_passed":5,"stages":5}`,
		"exercises/5-raft-puzzles/commands/1-two-leaders.txt": "",
	})
	rows, stderr := gradeAsCSV(t, 1, "--exercise=5", dir)
	if rows[0][totalColumn] != "0" || !strings.Contains(stderr, "claims 25 points, but the code earns 0") || strings.Contains(stderr, "exercise 1") {
		t.Errorf("got %q and stderr %q, want no points, a refuted claim and no check of exercise 1", rows[0], stderr)
	}
	if rows, _ := gradeAsCSV(t, 0, "--exercise=1", dir); rows[0][totalColumn] != "25" {
		t.Errorf("got %q, want only the 25 points of exercise 1", rows[0])
	}
}

func TestGrade_RejectsInvalidCommandLines(t *testing.T) {
	run(t, "", "grade").expect(t, 2, "", "the DIR with a student's results is missing")
	run(t, "", "grade", "--exercise", "6", "alice").expect(t, 2, "", "there is no exercise 6")
	run(t, "", "grade", "--csv", "--json", "alice").expect(t, 2, "", "cannot be combined")
}

func TestGrade_RefusesPuzzlesThatLinkToAnotherStudent(t *testing.T) {
	other := results(t, "alice", map[string]string{"5-raft-puzzles/commands/1-two-leaders.txt": "# Answer: private"})
	for link, target := range map[string]string{"exercises": "", "1-two-leaders.txt": "5-raft-puzzles/commands/1-two-leaders.txt"} {
		dir := t.TempDir()
		if err := os.Symlink(filepath.Join(other, target), filepath.Join(dir, link)); err != nil {
			t.Skipf("create a link: %v", err)
		}
		rows, stderr := gradeAsCSV(t, 1, "--exercise=5", dir)
		if slices.Contains(rows[0], "private") || !strings.Contains(stderr, "was not checked") {
			t.Errorf("with the link %s, got %q and stderr %q; want a refusal and no answer", link, rows[0], stderr)
		}
	}
}

func TestGrade_ACopyNeverReplacesTheRealResult(t *testing.T) {
	for _, mark := range []string{" 2", " (1)", " - Copy", "-LAPTOP", ".sync-conflict-20260101-120000-ABCDEFG"} {
		dir := results(t, "alice", map[string]string{
			"labs/03-pause.json":                           labWith("yes", true),
			"labs/03-pause" + mark + ".json":               labWith("no", false),
			"exercises/1-fenced-store.go.json":             storeResult(3),
			"exercises/1-fenced-store.go" + mark + ".json": storeResult(6),
		})
		rows, stderr := gradeAsCSV(t, 0, dir)
		if rows[0][totalColumn] != "15" || strings.Count(stderr, mark+".json: ignored") != 2 {
			t.Errorf("with copies marked %q, got %q; want 3 points for the lab, 12 for the exercise, and both copies reported", mark, rows[0])
		}
	}
}

func TestGrade_AnotherResultOfTheLab_DoesNotReplaceTheRealResult(t *testing.T) {
	for _, name := range []string{"03-pause-2.json", "03-pause.conflict1.json", "old.json"} {
		dir := results(t, "alice", map[string]string{"03-pause.json": labWith("yes", true), name: labWith("no", false)})
		if rows, stderr := gradeAsCSV(t, 1, dir); rows[0][totalColumn] != "3" || !strings.Contains(stderr, name+": ignored") {
			t.Errorf("got %q and %q, want 3 points and a report of %s", rows[0], stderr, name)
		}
	}
}

func TestGrade_LitterIsNoStudentAndHidesNoSubmission(t *testing.T) {
	class := results(t, "class", map[string]string{
		"__MACOSX/._alice": "", "Thumbs.db": "", "@eaDir/x": "",
		"alice/desktop.ini": "", "alice/lost+found/x": "", "alice/extracted/labs/03-pause.json": labWith("yes", true),
	})
	dirs, _ := filepath.Glob(filepath.Join(class, "*"))
	if rows, _ := gradeAsCSV(t, 0, dirs...); len(rows) != 1 || rows[0][totalColumn] != "3" {
		t.Errorf("grading %q returned %q, want only alice, with 3 points", dirs, rows)
	}
}
