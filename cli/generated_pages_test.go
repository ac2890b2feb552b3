package cli

import (
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	urfave "github.com/urfave/cli/v2"
)

// This file has the helpers with which the reference parts of docs/use/commands.md and
// docs/operate/README.md are generated from the code.

// checkGenerated compares a marked region of a page with want. With -update, it rewrites the region
// instead. Its callers must not be parallel tests, because several regions share a page.
func checkGenerated(t *testing.T, file, region, want string) {
	t.Helper()
	begin := "<!-- Generated: " + region + ". To update: go test ./cli -run Generated -update -->\n\n"
	const end = "\n<!-- End of the generated part. -->\n"
	before, rest, hasBegin := strings.Cut(readPage(t, file), begin)
	got, after, hasEnd := strings.Cut(rest, end)
	switch {
	case !hasBegin || !hasEnd:
		t.Fatalf("%s has no region between %q and %q", file, begin, end)
	case got == want:
	case *update:
		if err := os.WriteFile(file, []byte(before+begin+want+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		gotLines, wantLines := strings.Split(got+end, "\n"), strings.Split(want+end, "\n")
		i := 0
		for gotLines[i] == wantLines[i] {
			i++
		}
		t.Errorf("%s: the region %q differs from the code; run go test ./cli -run Generated -update\npage: %s\ncode: %s",
			file, region, gotLines[i], wantLines[i])
	}
}

func readPage(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// documentedApp returns the command line as the help describes it.
func documentedApp() *urfave.App {
	return (&program{stdout: io.Discard, stderr: io.Discard}).app()
}

// tableRow returns one row of a Markdown table.
func tableRow(cells ...string) string {
	row := "|"
	for _, cell := range cells {
		row += " " + strings.ReplaceAll(cell, "|", `\|`) + " |"
	}
	return row + "\n"
}

// codeInHelp matches the flags and environment variables in a help text.
var codeInHelp = regexp.MustCompile(`--[a-z][a-z=-]*|\$[A-Z_]+`)

func helpAsMarkdown(help string) string { return codeInHelp.ReplaceAllString(help, "`$0`") }

// helpAsSentence returns a help text in Markdown, with a capital letter and a period.
func helpAsSentence(help string) string {
	return helpAsMarkdown(strings.ToUpper(help[:1]) + strings.TrimSuffix(help[1:], ".") + ".")
}

// placeholderInHelp matches the name that a flag's help text gives to the flag's value.
var placeholderInHelp = regexp.MustCompile("`(.+?)`")

// flagTable returns a Markdown table of flags. usage holds the usage lines of their command.
func flagTable(flags []urfave.Flag, usage string) string {
	table := "| flag | default | meaning |\n|---|---|---|\n"
	for _, flag := range flags {
		f := flag.(urfave.DocGenerationFlag)
		name := "--" + f.Names()[0]
		value := strings.Trim(f.GetDefaultText(), `"`)
		switch {
		case isRequiredBy(usage, name) && (value == "" || strings.HasPrefix(value, "none")):
			value = "required"
		case value == "":
			value = "none"
		}
		if placeholder := placeholderInHelp.FindStringSubmatch(f.GetUsage()); placeholder != nil {
			name += " " + placeholder[1]
		}
		table += tableRow("`"+name+"`", helpAsMarkdown(value), helpAsSentence(f.GetUsage()))
	}
	return table
}

// optionalInUsage matches an innermost pair of brackets.
var optionalInUsage = regexp.MustCompile(`\[[^][]*\]`)

// isRequiredBy reports whether every usage line has the flag outside of brackets.
func isRequiredBy(usage, flag string) bool {
	for optionalInUsage.MatchString(usage) {
		usage = optionalInUsage.ReplaceAllString(usage, "")
	}
	return !slices.ContainsFunc(strings.Split(usage, "\n"), func(line string) bool {
		return !slices.Contains(strings.Fields(line), flag)
	})
}
