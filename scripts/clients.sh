#!/usr/bin/env bash
# Runs the conformance suite against every client: Go, and Python and TypeScript as users get them,
# installed outside the checkout. The arguments are passed to `go test`. For example, this lets
# holders in all languages compete for five minutes:
#
#   scripts/clients.sh -v -run NeverHold -contend 5m
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

installed=$(mktemp -d)
trap 'rm -rf -- "$installed"' EXIT
scripts/client-python.sh install "$installed"
scripts/client-typescript.sh install "$installed"

# The scripts install nothing if the tools of their language are missing.
drivers=()
[[ ! -d $installed/drivers ]] || drivers=(-drivers "$installed/drivers")
go test -count=1 -timeout 30m ./client/conformance -full ${drivers[@]+"${drivers[@]}"} "$@"
