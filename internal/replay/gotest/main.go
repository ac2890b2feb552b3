// Command gotest is "go test" with the seeded runtime of package replay. It takes the same arguments:
//
//	go run ./internal/replay/gotest ./torture/sim -run TestSim -v -seed 17
//
// If the installed Go does not fit the seeded runtime, it says so and runs the tests without it.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"

	"leasehold/internal/replay"
)

func main() {
	err := run(os.Args[1:])
	if _, reported := errors.AsType[*exec.ExitError](err); err != nil && !reported {
		fmt.Fprintln(os.Stderr, "gotest:", err)
	}
	if err != nil {
		os.Exit(1)
	}
}

func run(args []string) error {
	// Catching the signals lets this function remove its directory.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir, err := os.MkdirTemp("", "leasehold-replay-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	flags, overlay := []string{"test", "-trimpath", "-vet=off", "-count=1"}, filepath.Join(dir, "overlay.json")
	if err := replay.AddToOverlay(ctx, ".", overlay); err == nil {
		flags = append(flags, "-overlay", overlay)
	} else if ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "gotest:", err)
	}
	cmd := exec.CommandContext(ctx, "go", append(flags, args...)...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	return cmd.Run()
}
