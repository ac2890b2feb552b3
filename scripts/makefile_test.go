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
	r.write(t, "a/helper_test.go", header+"func quick() bool {\nreturn testing."+"Short()\n}\n"+test("ThroughHelper", "t.Log(quick())"))
	r.write(t, "b/b_test.go", header+test("Quick", ""))

	r.run(t, "bash", "-c", "scripts/tests.sh shortened | scripts/tests.sh only -v").expect(t, 0, "PASS: TestSlow ")
	r.run(t, "scripts/tests.sh", "shortened").expect(t, 0, "TestThroughHelper ./a/helper_test.go")
	r.run(t, "scripts/tests.sh", "only").expect(t, 1, "the list of tests is empty")
	r.run(t, "scripts/tests.sh", "except", "./a", "-v").expect(t, 0, "PASS: TestQuick")
	r.run(t, "scripts/tests.sh", "except", "./b").expect(t, 1, "FAIL: TestSlowNot")
	r.run(t, "scripts/tests.sh", "repeat", "2", "./a", "./b").expect(t, 1, "-count 2 ./a -run '^(TestSlowNot)$'", "ok  \tm/b")
	r.run(t, "scripts/tests.sh", "nonempty", "go", "test", "./b", "-run", "Quick").expect(t, 0, "ok  \tm/b")
	r.run(t, "scripts/tests.sh", "nonempty", "go", "test", "./a", "-run", "SlowNot").expect(t, 1, "FAIL: TestSlowNot")
	r.run(t, "scripts/tests.sh", "nonempty", "go", "test", "./a", "./b", "-run", "Quick").expect(t, 1, "no tests to run")
}

func TestFuzz_FailsUnlessEveryTargetExists(t *testing.T) {
	t.Parallel()
	r := newRepository(t, "scripts/fuzz.sh")
	r.run(t, "scripts/fuzz.sh", "1x").expect(t, 1, "there is no fuzz target")
	r.write(t, "a/a_test.go", "package a\n\nfunc FuzzParse(f *testing.F) {}\n")
	r.run(t, "scripts/fuzz.sh", "1x", "FuzzParse", "FuzzPars").expect(t, 1, "there is no fuzz target FuzzPars\n")
}

func TestMake_TakesOnlyTheQuickTestsFromTheCache(t *testing.T) {
	t.Parallel()
	r := newRepository(t, "Makefile", "scripts/tests.sh")
	r.env = append(r.env, "GOFLAGS=-buildvcs=false") // without the -count=1 of a calling make
	r.write(t, "go.mod", "module m\n\ngo 1.27\n")
	r.write(t, "slow/p.go", "package p\n")
	r.write(t, "p/p_test.go", "package p\n\nimport \"testing\"\n\nfunc TestPasses(t *testing.T) {}\n")
	for target, want := range map[string]bool{"test": true, "test-packages": false, "test-processes": false} {
		args := []string{target, "NOT_QUICK=./slow", "WAITING=./slow"}
		if target == "test-processes" {
			args = []string{target, "WAITING=./p"}
		}
		r.run(t, "make", args...).expect(t, 0)
		if again := r.run(t, "make", args...); strings.Contains(again.text, "(cached)") != want {
			t.Errorf("the second make %s printed the following, want a cached result: %t\n%s", target, want, again.text)
		}
	}
}

func TestMakePlayground_StopsItsServerWhenItIsTerminated(t *testing.T) {
	t.Parallel()
	r := newRepository(t, "Makefile")
	r.write(t, "go.mod", "module m\n\ngo 1.27\n")
	r.write(t, "playground/main.go", `package main

import ("fmt"; "time")

func main() {
	fmt.Println("serving")
	time.Sleep(time.Minute)
	fmt.Println("survived")
}`)
	// The pipe ends when make and the server have both exited.
	const script = `sh -c 'echo $$; exec make -s playground' | { read -r pid; read -r line; echo "$line"; kill "$pid"; cat; }`
	stopped := r.run(t, "bash", "-c", script)
	if stopped.expect(t, 0, "serving"); strings.Contains(stopped.text, "survived") {
		t.Errorf("the server kept running after make was terminated:\n%s", stopped.text)
	}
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
