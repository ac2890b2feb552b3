// Package localredis runs a small Redis server inside the current process, so that the examples
// need no setup. It wraps github.com/alicebob/miniredis and makes its TTLs expire in real time.
// Start reading at [Server].
package localredis
