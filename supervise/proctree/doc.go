// Package proctree reads the Linux /proc file system to find the descendants of a process and to
// check whether they are still running. Start reading at [Descendants] and [Exiting].
//
// This package is importable only for historical reasons, and is not meant for other programs.
package proctree
