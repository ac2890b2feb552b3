// Package proctree reads from the kernel which processes descend from another one, and
// whether they still run. It is for Linux.
//
// One noun: a process, known by its pid.
package proctree
