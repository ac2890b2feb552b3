// Package child runs the current program again as a child process, which an example can kill or
// pause. It is support code for the examples. Start reading at [Start].
//
// A child never outlives its parent. It exits in one of three ways:
//
//   - The parent calls [Child.Stop], which closes the child's standard input.
//   - The parent crashes, and the kernel closes that same pipe.
//   - On Linux, the kernel also kills a child whose parent has exited, even if the child is paused
//     or does not read its input.
package child
