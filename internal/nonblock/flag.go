//go:build !js

package nonblock

import "syscall"

// Flag keeps os.OpenFile from blocking on a FIFO.
const Flag = syscall.O_NONBLOCK
