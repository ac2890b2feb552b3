// Package deadline lets connections that are made of memory wait as those of the
// kernel do: for something to happen, but no longer than until a deadline.
//
// One noun: the deadline, which bounds a [Wait].
package deadline
