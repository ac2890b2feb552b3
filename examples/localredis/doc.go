// Package localredis runs a small Redis in this process, so that an example can be
// tried without any set-up. It is github.com/alicebob/miniredis, with TTLs that pass.
//
// One noun: a [Server].
package localredis
