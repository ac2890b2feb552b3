package scripts_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestMakeHelp_FitsATerminal(t *testing.T) {
	t.Parallel()
	help := newRepository(t, "Makefile").run(t, "make", "--no-print-directory")
	help.expect(t, 0, "make build", "make kube-elector")
	for line := range strings.SplitSeq(help.text, "\n") {
		if len(line) >= 80 {
			t.Errorf("this line has %d columns: %s", len(line), line)
		}
	}
}

func TestTestSelection_RunsOnlyTheSelectedTests(t *testing.T) {
	t.Parallel()
	r := newRepository(t, "scripts/tests.sh")
	test := func(name, body string) string { return "func Test" + name + "(t *testing.T) {\n" + body + "\n}\n" }
	const header = "package p\n\nimport \"testing\"\n\n"
	r.write(t, "go.mod", "module m\n\ngo 1.26\n")
	// The string is split so that the script does not mistake this test for a shortened one.
	r.write(t, "a/a_test.go", header+test("Slow", "t.Log(testing."+"Short())")+test("SlowNot", "t.Fail()"))
	r.write(t, "a/helper_test.go", header+"func quick() bool {\nreturn testing."+"Short()\n}\n"+test("ThroughHelper", "t.Log(quick())"))
	r.write(t, "b/b_test.go", header+test("Quick", ""))

	r.run(t, "bash", "-c", "scripts/tests.sh shortened | scripts/tests.sh only -v").expect(t, 0, "PASS: TestSlow ")
	r.run(t, "scripts/tests.sh", "shortened").expect(t, 0, "TestThroughHelper ./a/helper_test.go")
	r.run(t, "scripts/tests.sh", "only").expect(t, 1, "the list of tests is empty")
	r.run(t, "scripts/tests.sh", "except", "./a", "-v").expect(t, 0, "PASS: TestQuick")
	r.run(t, "scripts/tests.sh", "except", "./b").expect(t, 1, "FAIL: TestSlowNot")
}

func TestSample_CopiesEveryNthLine(t *testing.T) {
	t.Parallel()
	for number, want := range map[string]string{"": "0\n1\n2\n3\n4\n", "9": "0\n3\n", "10": "2\n", "11": "1\n4\n"} {
		s := shell{env: []string{"LEASEHOLD_SAMPLE=" + number, "LEASEHOLD_FULL=other suite-2"}}
		if got := s.run(t, "bash", "-c", "seq 0 4 | ./tests.sh sample 3 suite"); got != (result{text: want}) {
			t.Errorf("sample %q is %+v, want %q", number, got, want)
		}
	}
	full := shell{env: []string{"LEASEHOLD_SAMPLE=9", "LEASEHOLD_FULL=other suite"}}
	full.run(t, "bash", "-c", "seq 0 4 | ./tests.sh sample 3 suite").expect(t, 0, "0\n1\n2\n3\n4\n")
	shell{env: []string{"LEASEHOLD_SAMPLE=all"}}.run(t, "./tests.sh", "sample", "3").expect(t, 2, "must be a number")
}

func TestMakeTest_PrintsOneLinePerPackageAndTheResult(t *testing.T) {
	t.Parallel()
	r := newRepository(t, "Makefile", "scripts/tests.sh")
	const header = "package p\n\nimport \"testing\"\n\n"
	r.write(t, "scripts/cluster.sh", "")
	r.write(t, "go.mod", "module m\n\ngo 1.26\n")
	r.write(t, "quick/p_test.go", header+"func TestPasses(t *testing.T) {}\n")
	r.write(t, "slow/p_test.go", header+"func TestFails(t *testing.T) { t.Fail() }\n")
	r.write(t, "untested/p.go", "package p\n")

	passed := r.run(t, "make", "--no-print-directory", "test", "NOT_QUICK=./slow")
	passed.expect(t, 0, "Running the quick tests", "m/quick", "\nPASS: the quick tests passed")
	if lines := strings.Count(passed.text, "\n"); lines != 3 {
		t.Errorf("make test printed %d lines, want 3:\n%s", lines, passed.text)
	}
	failed := r.run(t, "make", "--no-print-directory", "test", "NOT_QUICK=./quick")
	failed.expect(t, 2, "FAIL: TestFails", "\nFAIL: the quick tests failed")
}

func TestChanged_ListsTheSuitesWhoseCodeDiffersFromTheBase(t *testing.T) {
	t.Parallel()
	const commit = "git add . && git -c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm change"
	const twoCommits = "echo 2 >a/code && " + commit + " && echo 2 >b/code && " + commit
	for _, tc := range []struct{ name, commands, want string }{
		{"on main, the base is the previous commit", twoCommits, "two"},
		{"on a branch, the base is where it left main", "git checkout -qb work && " + twoCommits, "one two"},
		{"unpushed commits count", "git update-ref refs/remotes/origin/main HEAD && " + twoCommits, "one two"},
		{"the variable overrides the base", "git checkout -qb work && " + twoCommits + " && export LEASEHOLD_BASE=HEAD", ""},
		{"an uncommitted edit counts", "echo 2 >a/code && export LEASEHOLD_BASE=HEAD", "one"},
		{"an untracked file counts", "touch b/new && export LEASEHOLD_BASE=HEAD", "two"},
		{"a file that was moved away counts", "git mv a/code code && " + commit, "one"},
		{"other and excluded files do not count", "touch other a/code_test && " + commit, ""},
		{"without a previous commit, all suites run", "true", "one two"},
		{"with an invalid base, all suites run", twoCommits + " && export LEASEHOLD_BASE=nonsense", "one two"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRepository(t, "scripts/tests.sh")
			r.env = append(r.env, "LEASEHOLD_BASE=")
			r.write(t, ".ci/suites", "# a comment\n\none  a :!*_test\ntwo  b\n")
			r.write(t, "a/code", "1")
			r.write(t, "b/code", "1")
			r.run(t, "bash", "-c", "git symbolic-ref HEAD refs/heads/main && "+commit).expect(t, 0)

			listed := r.run(t, "bash", "-c", tc.commands+" && scripts/tests.sh changed")
			listed.expect(t, 0)
			var suites []string
			for line := range strings.Lines(listed.text) {
				suite, _, _ := strings.Cut(line, " runs in full, because ")
				suites = append(suites, suite)
			}
			if got := strings.Join(suites, " "); got != tc.want {
				t.Errorf("the suites %q run in full, want %q:\n%s", got, tc.want, listed.text)
			}
		})
	}
}

// If code moves and .ci/suites keeps the old path, changes to that code would go unnoticed.
func TestSuites_CoverPathsThatExist(t *testing.T) {
	table, err := os.ReadFile("../.ci/suites")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(table)) {
		row := strings.Fields(line)
		if len(row) == 0 || row[0] == "#" {
			continue
		}
		for _, path := range row[1:] {
			found, _ := filepath.Glob("../" + strings.TrimPrefix(path, ":(glob)"))
			if len(found) == 0 && !strings.HasPrefix(path, ":!") {
				t.Errorf("the suite %s lists %s, which matches no file", row[0], path)
			}
		}
	}
}
