package cli

import (
	"context"
	"errors"

	urfave "github.com/urfave/cli/v2"
)

// A browser never calls these methods. Their real files have a build tag, because the linker keeps the
// initializers of every imported package, which would enlarge the playground's download by a quarter.

func (*program) serve(context.Context, serveFlags) error { return errors.ErrUnsupported }
func (*program) exerciseCommand() *urfave.Command        { return nil }
func (*program) gradeCommand() *urfave.Command           { return nil }
func (*program) tortureCommand() *urfave.Command         { return nil }
func (*program) conformanceCommand() *urfave.Command     { return nil }
