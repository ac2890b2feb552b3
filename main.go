// Command leasehold is a lease server that is replicated with Raft, and its command-line client.
// Package cli implements the commands, and docs/guide explains the code.
package main

import (
	"os"

	"leasehold/cli"
)

func main() { os.Exit(cli.Main(os.Args)) }
