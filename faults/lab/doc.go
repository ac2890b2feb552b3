// Package lab keeps the faults that are on in one node. It knows when each ends, and
// tells those whose work fails when something has changed.
//
//	POST /v1/faults ─▶ Injector ◀── asked by the links, the disk, the clocks, the API
//	                     │
//	       a timer each ─┘ the end of a fault is its own
//
// Two nouns: an [Injector], of which each node of a lab has one, and the [Active] faults
// on it. A node that is no lab has no injector: every method that asks works on a nil
// one, on which nothing is ever on.
package lab
