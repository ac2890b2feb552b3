package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestCommandsPage_ListsExitCodes(t *testing.T) {
	page := readPage(t, "../docs/use/commands.md")
	for _, code := range []int{exitDone, exitError, exitUsage, exitNotAcquired, exitRemoved, exitLost, exitUnavailable} {
		if !strings.Contains(page, fmt.Sprintf("\n| %d |", code)) {
			t.Errorf("the page has no row for exit code %d", code)
		}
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
