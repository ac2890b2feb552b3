package cli

import (
	"errors"
	"slices"
	"strings"
	"time"

	urfave "github.com/urfave/cli/v2"

	"leasehold/httpapi"
	"leasehold/httpapi/wire"
	"leasehold/internal/plain"
)

func (p *program) logLevelCommand() *urfave.Command {
	a, duration := newAccess(), millis((10 * time.Minute).Milliseconds())
	return &urfave.Command{
		Name:      "log-level",
		Usage:     "change the log level of nodes temporarily",
		UsageText: "leasehold log-level [--server HOST:PORT,…] [--for DURATION] " + strings.Join(httpapi.LogLevels, "|"),
		Description: `Changes the log level of the nodes in --server. They return to their configured level after
the time given by --for.`,
		Flags:  append([]urfave.Flag{&urfave.GenericFlag{Name: "for", Value: &duration, Usage: "keep the new level for `DURATION` (1s to 24h)"}}, a.flags()...),
		Action: func(c *urfave.Context) error { return p.setLogLevel(c, a, duration) },
	}
}

func (p *program) setLogLevel(c *urfave.Context, a *access, duration millis) error {
	level := c.Args().First()
	if c.NArg() != 1 || !slices.Contains(httpapi.LogLevels, level) {
		return usagef(c, "expected one log level: %s", strings.Join(httpapi.LogLevels, ", "))
	}
	cl, err := p.client(c, a)
	if err != nil {
		return err
	}
	defer cl.Close()
	var failed []error
	for _, server := range p.addresses(a) {
		set, err := cl.SetLogLevel(c.Context, server, wire.LogLevelRequest{Level: level, ForMillis: int64(duration)})
		if err != nil {
			failed = append(failed, err)
			continue
		}
		if a.json {
			err = p.printJSON(set)
		} else {
			_, err = plain.Fprintf(p.stdout, "%s: %s for %v, then %s\n", set.Node, set.Level, duration, set.Then)
		}
		if err != nil {
			return err
		}
	}
	return errors.Join(failed...)
}
