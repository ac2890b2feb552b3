package scripts_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func instructorsPage(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../docs/labs/instructors.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func TestGradingCommands_GiveEachArchiveItsOwnRow(t *testing.T) {
	_, section, _ := strings.Cut(instructorsPage(t), "\n## Grading\n")
	recipe := codeBlock.FindStringSubmatch(section)[2]
	labResult := func(lab string) string { return fmt.Sprintf(`{"lab":%q,"protection":true,"verdict":"passed"}`, lab) }
	teacher := cloneWith(t, map[string]string{
		"bin/leasehold": "", "Downloads/unrelated.csv.gz": "",
		"data/class/kim/labs/old.json": labResult("old"), // left from an earlier extraction
	})
	teacher.env = append(teacher.env, "HOME="+teacher.dir)
	download := func(file, lab string) {
		student := cloneWith(t, map[string]string{"data/labs/" + lab + ".json": labResult(lab), "examples/exercises/1-store/README.md": ""})
		student.run(t, "scripts/submission.sh", "kim").expect(t, 0)
		student.run(t, "cp", "data/kim.tar.gz", filepath.Join(teacher.dir, "Downloads", file)).expect(t, 0)
	}
	extract := func() { teacher.run(t, "bash", "-c", recipe).expect(t, 0) }

	download("kim.tar.gz", "first")
	download("kim (1).tar.gz", "second")
	extract()
	download("kim.tar(2).gz", "late")
	download("kim.tar.gz", "namesake")
	extract()

	var grades struct {
		Students []struct {
			Student string
			Results []struct{ Lab string }
		}
	}
	r := teacher.run(t, "bash", "-c", `"$LEASEHOLD" grade --json data/class/*`)
	if err := json.Unmarshal([]byte(r.text), &grades); err != nil {
		t.Fatalf("%v:\n%s", err, r.text)
	}
	files := make(map[string]string) // by the labs of the row
	for _, s := range grades.Students {
		files[fmt.Sprint(s.Results)], _, _ = strings.Cut(s.Student, "-")
	}
	want := map[string]string{
		"[{old}]": "kim", "[{first}]": "kim.tar.gz", "[{second}]": "kim (1).tar.gz", "[{late}]": "kim.tar(2).gz", "[{namesake}]": "kim.tar.gz",
	}
	if !maps.Equal(files, want) || len(grades.Students) != len(want) {
		t.Errorf("got the rows %v, want %v", grades.Students, want)
	}

	teacher.run(t, "bash", "-c", `file=Downloads/kim.tar.gz; head -c $(($(wc -c <$file) - 9)) $file >Downloads/cut.tar.gz`).expect(t, 0)
	teacher.run(t, "bash", "-c", recipe)
	teacher.run(t, "bash", "-c", `"$LEASEHOLD" grade data/class/cut*`).expect(t, 1, "contains no lab results")
}

func TestPreparation_DownloadsEveryModuleThatALabBuilds(t *testing.T) {
	builds := shell{}.run(t, "grep", "-rhE", "(go|build) -C ", "labs")
	builds.expect(t, 0)
	for _, flag := range append(regexp.MustCompile(`-C \w+ `).FindAllString(builds.text, -1), "") {
		if command := "\ngo " + flag + "mod download\n"; !strings.Contains(instructorsPage(t), command) {
			t.Errorf("instructors.md lacks the command %q", command)
		}
	}
}
