// Package proctree reads the Linux /proc file system to find the descendants of a process and to
// check whether they are still running. Start reading at [Descendants] and [Exiting].
package proctree
