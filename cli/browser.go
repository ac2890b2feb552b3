package cli

import (
	"fmt"
	"net/http"
	"runtime"
	"slices"

	urfave "github.com/urfave/cli/v2"
)

// inBrowser is true in the playground (playground/node). It is a constant, so each build leaves out
// the code of the other case.
const inBrowser = runtime.GOOS == "js"

// httpClient returns the value for client.Config.HTTPClient.
func httpClient() *http.Client {
	if inBrowser {
		return http.DefaultClient // the playground has connected this client to its nodes
	}
	return nil
}

// browserCommands returns the commands of the playground.
func (p *program) browserCommands() []*urfave.Command {
	// The page performs this command itself, because it owns the nodes.
	cluster := &urfave.Command{Name: "cluster", Usage: `crash, pause and partition the nodes; see "leasehold cluster help"`}
	return slices.Concat(
		group("Get started", cluster, p.statusCommand()),
		group("Hold leases",
			p.acquireCommand(), p.renewCommand(), p.releaseCommand(), p.getCommand(), p.listCommand(),
			p.watchCommand(), p.requestsCommand(), p.registerCommand(), p.revokeCommand(),
		),
		group("Labs", p.faultCommand(), p.holdCommand()),
		group("Operate a cluster", p.membersCommand(), p.transferCommand(), p.versionCommand()),
		notInBrowser("starts other programs", "exec", "elect", "exercise", "grade", "torture", "conformance"),
		notInBrowser("works with files", "timeline", "inspect", "snapshot", "clear-conflict", "key", "cert"),
		notInBrowser("needs real server processes", "serve", "gateway", "log-level", "bench", "stopwatch"),
	)
}

// notInBrowser returns hidden commands that only say why they cannot run.
func notInBrowser(reason string, names ...string) (commands []*urfave.Command) {
	for _, name := range names {
		err := fmt.Errorf("the playground cannot run %q, which %s; run it on your computer", name, reason)
		commands = append(commands, &urfave.Command{
			Name: name, Usage: err.Error(), Hidden: true, SkipFlagParsing: true,
			Action: func(*urfave.Context) error { return err },
		})
	}
	return commands
}
