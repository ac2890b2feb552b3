//go:build !linux

package torture

import "os/exec"

// starter returns a function that starts child processes. Unlike on Linux, the children keep
// running if this process crashes.
func starter(<-chan struct{}) (start func(*exec.Cmd) error) {
	return func(cmd *exec.Cmd) error { return cmd.Start() }
}
