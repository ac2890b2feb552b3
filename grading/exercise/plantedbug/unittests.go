package plantedbug

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"leasehold/grading/exercise"
)

// checkUnitTests runs the repository's tests of the editable packages against the student's code.
func checkUnitTests(ctx context.Context, job *exercise.Job) error {
	var all []byte
	for _, pkg := range editable {
		binary := filepath.Join(job.Scratch, "unit.test")
		if err := compileTests(ctx, job, pkg, binary); err != nil {
			if f, ok := err.(*exercise.Failure); ok {
				f.Explanation = "The tests of " + pkg + " do not compile with your code. They use unexported names too, so do not rename or remove any."
			}
			return err
		}
		// The tests with the clearest failures run first.
		const simple, model = "TestScripts|TestKeeper_Renew(Many)?_|TestKeeper_Begin_Restarts", "TestTable_AgreesWithModel$"
		for _, selection := range []string{"-test.run=" + simple, "-test.run=" + model, "-test.skip=" + simple + "|" + model} {
			output, passed, err := runTests(ctx, filepath.Join(job.Root, pkg), binary, "-test.short", "-test.failfast", selection)
			if err != nil {
				return err
			}
			if all = append(all, output...); !passed {
				return finish(job, "unit-tests", map[string][]byte{"output.txt": all}, explainFailedTest(pkg, output))
			}
		}
	}
	remindOfExplanation(job) // This is the last stage.
	return finish(job, "unit-tests", map[string][]byte{"output.txt": all}, nil)
}

var (
	failedTest = regexp.MustCompile(`(?m)^--- FAIL: (\S+).*\n((?:\s.*\n)*)`)
	// noise matches what the packages testing and rapid add to the messages of a test.
	noise   = regexp.MustCompile(`(?m)^.*(--- FAIL|\[rapid\] draw|\[rapid\] failed(?s:.*)Failed test output).*\n|^ +(\w+\.go:\d+: )?`)
	address = regexp.MustCompile(`0x[0-9a-f]{6,}`)
)

// symptoms maps the name and the story of a failed test to a rule. The first match counts.
var symptoms = []struct {
	rule    int
	pattern string
}{
	{ruleSnapshot, `^TestRestore|^TestSnapshot|restore`},
	{ruleRetry, `correct table: (refused: request has ended|ok, the same)`},
	{ruleFencing, `your table: +ok.*\n.*refused: token is stale|wrote to .* after token`},
	{ruleEndedToken, `your table: +ok.*\n.*(lease is lost|another holder|not live|already)`},
	{ruleQueue, `not first in the queue|ahead of the waiters|^TestTable_Queue_`},
	{ruleNeverLate, `(?s)^TestKeeper_Begin.*(proposed \S+ late|never proposed)`},
	{ruleTakeover, `^TestKeeper_Begin`},
	{ruleNeverEarly, `proposed \S+ early|before the deadline`},
	{ruleNeverLate, `proposed \S+ late|never (ended|proposed)`},
}

// explainFailedTest relies on the tests to log each entry that they apply, in a line that begins with "entry".
func explainFailedTest(pkg string, output []byte) *exercise.Failure {
	found := failedTest.FindStringSubmatch(string(output))
	if found == nil || crashLine.Match(output) {
		return explainCrash(output)
	}
	name, text := found[1], noise.ReplaceAllString(found[2], "")
	lines := strings.Split(strings.TrimSpace(address.ReplaceAllString(text, "…")), "\n")
	message := slices.IndexFunc(lines, func(line string) bool { return !strings.HasPrefix(line, "entry ") })
	f := &exercise.Failure{
		Story: lines[max(message-30, 0):min(message+10, len(lines))], Rule: ruleUnchanged,
		Explanation: fmt.Sprintf("%s fails in the repository's own directory %s. Either your fix misses a case that the simulations "+
			"do not reach, or it changes something that was correct.", name, pkg),
	}
	for _, s := range symptoms {
		if regexp.MustCompile(s.pattern).MatchString(name + "\n" + strings.Join(f.Story, "\n")) {
			f.Rule = s.rule
			break
		}
	}
	return f
}
