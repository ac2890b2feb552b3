// Package keys authenticates clients by API key and decides what each client may do. Every node is
// given the same keys file:
//
//	# name     permission    SHA-256 of the key
//	ops        admin         5e88…
//	nightly    write jobs/   2c26…
//	grafana    read          fcde…
//
// Start reading at [Key] in key.go, which represents one line of the file. A [Ring] holds all keys
// of one version of the file, and a [File] reloads the Ring when the file changes.
//
// The secret that a client sends consists of the key's name, a dot and 128 random bits, as in
// nightly.K3…. Only the client stores the secret. A random secret cannot be guessed, so a fast hash
// is enough. A password hash would cost more than committing a renewal.
package keys
