package cli

import (
	"testing"
)

// An empty argument usually comes from an unset variable in a script. It must not mean "transfer
// the leadership to any node".
func TestTransfer_EmptyID_IsAUsageError(t *testing.T) {
	run(t, unusedAddress(t), "transfer", "").expect(t, exitUsage, "", "leasehold transfer: expected one node ID, or no argument\n")
}
