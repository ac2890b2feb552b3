package cli

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// controlScript checks --lab-control and returns the absolute path of the script, or "" without the
// flag. The script kills and starts processes, so other machines must not be able to reach the node.
func (f serveFlags) controlScript() (string, error) {
	switch {
	case f.labControl == "":
		return "", nil
	case !f.lab:
		return "", errors.New("--lab-control requires --lab")
	case !isLoopback(f.address):
		// Even with a loopback --bind, such an address means that something forwards to the node.
		return "", notLoopback("--address", f.address)
	case f.bind != "" && !isLoopback(f.bind):
		return "", notLoopback("--bind", f.bind)
	}
	path, err := filepath.Abs(f.labControl)
	if err != nil {
		return "", fmt.Errorf("invalid --lab-control %q: %w", f.labControl, err)
	}
	info, err := os.Stat(path)
	if err != nil {
		return "", fmt.Errorf("invalid --lab-control %q: %w", f.labControl, errors.Unwrap(err))
	}
	if _, err := exec.LookPath(path); err != nil || !info.Mode().IsRegular() {
		return "", fmt.Errorf("invalid --lab-control %q: must be an executable file", f.labControl)
	}
	return path, nil
}

func notLoopback(what, address string) error {
	return fmt.Errorf("--lab-control requires a node that listens on loopback only, but %s is %s; use 127.0.0.1, [::1] or localhost", what, address)
}
