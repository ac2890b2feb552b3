// Package child runs a program again as processes of its own, to kill and to pause,
// that never outlive it.
//
// A child ends in one of three ways with its parent, whatever becomes of that:
//
//   - the parent closes the child's standard input ([Child.Stop]): an orderly end;
//   - the parent dies: its end of that pipe is closed by the kernel, so the same;
//   - on Linux the kernel also kills a child whose parent has died, even one that is
//     paused or that does not look at its input.
//
// One noun: a [Child], which [Start] returns.
package child
