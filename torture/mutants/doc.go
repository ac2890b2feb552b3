// Package mutants adds deliberate bugs to leasehold, to check that the simulation detects them.
// Each mutant is a plausible bug of a lock or lease service. Its file names the property that the
// bug should violate.
//
//	testdata/M04-….txt          source edits
//	        │ All
//	        ▼
//	     Mutant ──▶ Overlay ──▶ go test -overlay … ./torture/sim ──▶ which property
//	                            (the source files are unchanged)       was violated?
//
// Start with a file in testdata, then read mutant.go and hunt.go.
//
// A mutant may name an oracle of the swarm search (torture/internal/swarm) instead of a property.
// That search is then used instead of the simulation. The mutants of slots are hunted by the
// exhaustive search of the lease table (lease/search_test.go).
//
// The command in the subdirectory build compiles a mutant into a complete leasehold binary, for the
// torture test of real processes.
//
// A mutant is a text file and not code behind a flag, so it can never end up in a released binary.
// A test fails if an edit no longer applies to the source files.
package mutants
