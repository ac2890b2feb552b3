package oracle

import "os"

// Enforced reports whether the oracles fail tests by default: those of torture/sim, and the short
// run of the search.
var Enforced = os.Getenv("LEASEHOLD_ORACLES") != ""
