// Package reload watches files that are replaced while the process runs, so that operators can
// change API keys and certificates without a restart. Start reading at [Files], a group of files
// that are loaded together.
//
// The files are polled once per second, which is fast enough for a manual change. File system
// notifications would miss changes that arrive through a mount, as they do in containers.
package reload
