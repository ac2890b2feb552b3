package cli

import (
	"testing"
)

// An empty variable of a script is no wish to have any node lead.
func TestTransfer_EmptyID(t *testing.T) {
	run(t, dead(t), "transfer", "").expect(t, exitUsage, "", "leasehold transfer: expected one node ID, or no argument\n")
}
