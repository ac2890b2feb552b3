// Package faults defines the faults that can be injected into a cluster. The same JSON object
// describes a fault in a schedule file, in POST /v1/faults, on the command line and in the web UI.
// docs/use/faults.md is the user documentation.
//
//	{"at_ms":4000,"node":"leader","fault":"cut","peers":["n2"],"direction":"both","duration_ms":2500}
//	└───── a Step has these ────┘ └──────────────────── a Fault ───────────────────┘
//
// Start reading at kinds.go, which lists every kind of fault and its fields. The main types are:
//
//   - [Fault] is one failure with a duration.
//   - [Kind] says what fails, and which other fields the Fault has.
//   - [Step] is a fault with a start time and a target node.
//   - [Schedule] is a list of steps, which can be saved and replayed.
//
// This package only describes faults. Package faults/lab tracks the active faults of a node, and
// the package that owns a component makes it fail: transport for network links, cluster for the
// disk and the clocks, and httpapi for responses.
//
// Decoding is as strict as in the HTTP API. A field that is unknown, duplicated, null, of the wrong
// type, out of range or invalid for the kind causes an error that names the field.
package faults
