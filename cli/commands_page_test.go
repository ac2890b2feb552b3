package cli

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	urfave "github.com/urfave/cli/v2"
)

const commandsPage = "../docs/use/commands.md"

func TestCommandsPage_GeneratedIndex(t *testing.T) {
	table := "| command | what it does |\n|---|---|\n"
	for _, c := range documentedApp().VisibleCommands() {
		table += tableRow(fmt.Sprintf("[`%s`](#%[1]s)", c.Name), helpAsSentence(c.Usage))
	}
	checkGenerated(t, commandsPage, "the list of commands", table)
}

func TestCommandsPage_GeneratedCommonFlags(t *testing.T) {
	checkGenerated(t, commandsPage, "the common flags", flagTable(newAccess().flags(), ""))
}

func TestCommandsPage_GeneratedReference(t *testing.T) {
	var sections []string
	for _, c := range documentedApp().VisibleCommands() {
		sections = append(sections, commandSection("### "+c.Name, c))
		for _, sub := range c.VisibleCommands() {
			sections = append(sections, commandSection("#### "+c.Name+" "+sub.Name, sub))
		}
	}
	checkGenerated(t, commandsPage, "usage and flags", strings.Join(sections, "\n"))
}

// commandSection returns the reference of one command, without its subcommands.
func commandSection(heading string, c *urfave.Command) string {
	summary := helpAsSentence(c.Usage)
	common := newAccess().flags()
	flags := slices.DeleteFunc(c.VisibleFlags(), func(f urfave.Flag) bool {
		return slices.ContainsFunc(common, func(other urfave.Flag) bool { return f.String() == other.String() })
	})
	switch {
	case c.Name == "serve":
		summary += " [Operations](../operate/README.md#flags-of-serve) lists the flags."
		flags = nil
	case c.Name == "cluster":
		summary += " See [the cluster script](#the-cluster-script)."
	case len(c.VisibleFlags())-len(flags) == len(common):
		summary += " The [common flags](#common-flags) apply."
	default: // A command that has only some of the common flags lists them as its own.
		flags = c.VisibleFlags()
	}
	section := fmt.Sprintf("%s\n\n%s\n\n```text\n%s\n```\n", heading, summary, c.UsageText)
	if len(flags) > 0 {
		section += "\n" + flagTable(flags, c.UsageText)
	}
	return section
}

func TestCommandsPage_ListsExitCodes(t *testing.T) {
	page := readPage(t, commandsPage)
	for _, code := range []int{exitDone, exitError, exitUsage, exitNotAcquired, exitRemoved, exitLost, exitUnavailable} {
		if !strings.Contains(page, fmt.Sprintf("\n| %d |", code)) {
			t.Errorf("the page has no row for exit code %d", code)
		}
	}
}

// The page has a row for each command and each environment variable in the help of the script.
func TestCommandsPage_CoversClusterScript(t *testing.T) {
	help, err := os.ReadFile("internal/clusterctl/help.txt")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(readPage(t, commandsPage), "\n## The cluster script\n")
	section, _, _ = strings.Cut(section, "\n## ")
	entries := regexp.MustCompile(`(?m)^  (\w+)`).FindAllSubmatch(help, -1)
	if len(entries) < 10 {
		t.Fatalf("found only %d entries in the help:\n%s", len(entries), help)
	}
	for _, entry := range entries {
		if row := "\n| `" + string(entry[1]); !strings.Contains(section, row+"`") && !strings.Contains(section, row+" ") {
			t.Errorf("the section on the script has no row for %s", entry[1])
		}
	}
}
