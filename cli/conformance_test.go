package cli

import (
	"strings"
	"testing"

	"leasehold/client/conformance"
)

func TestConformance_ListsTheSelectedScenarios(t *testing.T) {
	all := run(t, "", "conformance", "--list").stdout
	if lines := strings.Count(all, "\n"); lines != 1+len(conformance.Scenarios()) {
		t.Errorf("the list has %d lines, want a heading and one line per scenario:\n%s", lines, all)
	}
	if first := run(t, "", "conformance", "--list", "--level", "1").stdout; !strings.Contains(first, "\n1 ") || strings.Contains(first, "\n2 ") {
		t.Errorf("--level 1 must list only scenarios of level 1, but lists:\n%s", first)
	}
	if two := run(t, "", "conformance", "--list", "--only", "elect,hold").stdout; strings.Count(two, "\n") != 3 {
		t.Errorf("--only must list a heading and two scenarios, but lists:\n%s", two)
	}
}

func TestConformance_RefusesAnInvalidCommandLine(t *testing.T) {
	for args, want := range map[string]string{
		"":                         "DRIVER is missing",
		"--level 4 sh":             "--level must be from 1 to 3",
		"--only hold,nope sh":      `unknown scenario "nope"`,
		"--only hold --level 1 sh": "cannot be combined",
		"--parallel 0 sh":          "--parallel must be at least 1",
	} {
		run(t, "", append([]string{"conformance"}, strings.Fields(args)...)...).expect(t, exitUsage, "", want)
	}
	run(t, "", "conformance", "./no-such-driver").expect(t, exitNoVerdict, "", "start the driver")
}
