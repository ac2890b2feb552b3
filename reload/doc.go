// Package reload follows files that are replaced while the process runs: keys and
// certificates, which people renew without wanting a restart.
//
// The files are read once a second and compared. A watch on the folder would be no
// sooner for people, and misses what comes by a mount, as in containers.
//
// One noun: [Files], which belong together and are loaded together.
package reload
