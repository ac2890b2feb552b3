package scripts_test

import (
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
	r.write(t, "b/b_test.go", header+test("Quick", ""))

	r.run(t, "bash", "-c", "scripts/tests.sh shortened | scripts/tests.sh only -v").expect(t, 0, "PASS: TestSlow ")
	r.run(t, "scripts/tests.sh", "only").expect(t, 1, "the list of tests is empty")
	r.run(t, "scripts/tests.sh", "except", "./a", "-v").expect(t, 0, "PASS: TestQuick")
	r.run(t, "scripts/tests.sh", "except", "./b").expect(t, 1, "FAIL: TestSlowNot")
}

func TestSample_CopiesEveryNthLine(t *testing.T) {
	t.Parallel()
	for number, want := range map[string]string{"": "0\n1\n2\n3\n4\n", "9": "0\n3\n", "10": "2\n", "11": "1\n4\n"} {
		s := shell{env: []string{"LEASEHOLD_SAMPLE=" + number}}
		if got := s.run(t, "bash", "-c", "seq 0 4 | ./tests.sh sample 3"); got != (result{text: want}) {
			t.Errorf("sample %q is %+v, want %q", number, got, want)
		}
	}
	shell{env: []string{"LEASEHOLD_SAMPLE=all"}}.run(t, "./tests.sh", "sample", "3").expect(t, 2, "must be a number")
}
