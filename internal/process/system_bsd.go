//go:build unix && !linux && !darwin

package process

import "errors"

// Find cannot inspect processes on this system.
func Find(int) (Info, bool) { return Info{}, false }

func allPIDs() ([]int, error) { return nil, errors.ErrUnsupported }

func table() []Member { return nil }
