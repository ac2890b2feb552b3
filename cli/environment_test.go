package cli

import (
	"slices"

	processes "leasehold/internal/process"
)

// childEnv returns the environment for a child process of a test, with further variables. The user's
// LEASEHOLD_ variables and proxies are left out. The locale is C, because the tests read the messages
// of the shell.
func childEnv(more ...string) []string {
	fixed := []string{"LC_ALL=C", "http_proxy=", "https_proxy=", "HTTPS_PROXY=", "all_proxy=", "ALL_PROXY="}
	return slices.Concat(processes.Environment(), fixed, more)
}
