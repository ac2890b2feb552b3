// Package lab tracks the faults that are active on one node in lab mode (--lab). It heals each
// fault when its duration has passed, and notifies the affected components of every change.
//
//	POST /v1/faults ─▶ Injector ◀── queried by the links, the disk, the clocks and the API
//
// Start reading at [Injector], which holds the [Active] faults of a node. Outside lab mode the
// node's Injector is nil. The methods that query faults accept a nil Injector and report no faults.
package lab
