package cli

import (
	"leasehold/cli/internal/exercise"
	"leasehold/cli/internal/exercise/fencedstore"
)

// exercises returns the exercises of the course, in order.
func exercises() []exercise.Exercise {
	return []exercise.Exercise{
		fencedstore.Exercise,

		// 2

		// 3

		// 4
	}
}
