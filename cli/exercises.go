package cli

import (
	"leasehold/cli/internal/exercise"
)

// exercises returns the exercises of the course, in order.
func exercises() []exercise.Exercise {
	return []exercise.Exercise{
		// 1

		// 2

		// 3

		// 4
	}
}
