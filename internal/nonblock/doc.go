// Package nonblock provides syscall.O_NONBLOCK on every system for which the server compiles.
package nonblock
