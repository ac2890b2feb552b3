package cli

import (
	"context"

	urfave "github.com/urfave/cli/v2"

	"leasehold/cli/internal/clusterctl"
	"leasehold/internal/plain"
)

// clusterCommand passes its arguments on unparsed, because it also stands in for scripts/cluster.sh, whose
// arguments, messages and exit codes it must keep.
func (p *program) clusterCommand() *urfave.Command {
	return &urfave.Command{
		Name:            "cluster",
		Usage:           "run a cluster on this machine, and crash, pause and partition its nodes",
		UsageText:       "leasehold cluster COMMAND",
		SkipFlagParsing: true,
		Action:          func(c *urfave.Context) error { return p.cluster(c.Context, c.Args().Slice()) },
	}
}

// controlCommand lets this program itself be the script of "serve --lab-control".
func (p *program) controlCommand() *urfave.Command {
	return &urfave.Command{
		Name:            "control",
		Usage:           "internal helper process of the web UI",
		Hidden:          true,
		SkipFlagParsing: true,
		Action: func(c *urfave.Context) error {
			return p.cluster(c.Context, append([]string{"control"}, c.Args().Slice()...))
		},
	}
}

func (p *program) cluster(ctx context.Context, args []string) error {
	key, err := readKey(ctx, "", "", p.env)
	if err != nil { // an invalid key must not keep the user from stopping the nodes
		plain.Fprintf(p.stderr, "leasehold: ignoring the API key: %v\n", err)
		key = ""
	}
	code := clusterctl.Run(ctx, clusterctl.Options{
		Stdout: p.stdout, Stderr: p.stderr, Getenv: p.env, Key: key,
		PrintMembers: p.printMembers, ExitOnClosedPipe: p.exitOnClosedPipe,
		RunCommand: func(ctx context.Context, args []string) error {
			return p.app().RunContext(ctx, append([]string{"leasehold"}, args...))
		},
	}, args)
	switch {
	case ctx.Err() != nil:
		return &stoppedError{context.Cause(ctx)}
	case code != exitDone:
		return &exitStatus{code: code}
	}
	return nil
}
