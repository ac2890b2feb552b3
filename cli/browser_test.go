package cli

import (
	"slices"
	"testing"

	urfave "github.com/urfave/cli/v2"
)

func TestBrowser_RunsOrRefusesEveryCommand(t *testing.T) {
	p := &program{env: func(string) string { return "" }}
	known := p.browserCommands()
	for _, c := range p.commands() {
		if !c.Hidden && !slices.ContainsFunc(known, func(k *urfave.Command) bool { return k.Name == c.Name }) {
			t.Errorf("the command %q is missing from browserCommands in browser.go", c.Name)
		}
	}
}
