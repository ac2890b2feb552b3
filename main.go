// Command leasehold is a lease server that is replicated with Raft, and its command-line client.
// Package cli implements the commands, and docs/ARCHITECTURE.md is a guide to the code.
package main

import (
	"os"

	"leasehold/cli"
)

func main() { os.Exit(cli.Main(os.Args)) }
