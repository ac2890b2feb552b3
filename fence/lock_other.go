//go:build !windows && (!unix || aix || solaris)

package fence

import (
	"errors"
	"fmt"
	"os"
)

func openLocked(path string) (*os.File, error) {
	return nil, fmt.Errorf("lock %s: %w", path, errors.ErrUnsupported)
}
