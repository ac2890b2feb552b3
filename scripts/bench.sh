#!/usr/bin/env bash
# Benchmarks a new three-node cluster on this machine. All nodes share one disk.
#
# Environment variables, with their defaults:
#
#   BENCH_CLIENTS     the numbers of concurrent clients, one run each ("1 16 64 256")
#   BENCH_WORKS       the workloads ("cycle renew")
#   BENCH_DURATION    the duration of each run ("5s")
#   BENCH_GO_CLIENTS  the numbers of clients for additional runs with the Go client ("64"): first
#                     as goroutines of one program, which share requests, then one program each
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
# shellcheck source=scripts/private.sh
source "$repo/scripts/private.sh"
need curl sed tail mktemp

build_if_missing
# Keep the data inside the repository, because the temporary directory is often in memory. An fsync
# costs nothing there, while on a disk it dominates the results.
mkdir -p "$repo/data"
use_private_cluster "$repo/data"
tell_if_in_memory "$repo/data"

# Lab mode adds work to every request, so measure without it.
LEASEHOLD_SERVE_FLAGS="--lab=false ${LEASEHOLD_SERVE_FLAGS:-}" "$repo/scripts/cluster.sh" start 3
servers=
for node in n1 n2 n3; do
  address=$(url_of "$node")
  servers+=,${address#http://}
done

# measure TITLE FLAG...: runs one benchmark.
measure() {
  printf '\n== %s\n' "$1"
  "$binary" bench --server "${servers#,}" --duration "${BENCH_DURATION:-5s}" "${@:2}"
}

for work in ${BENCH_WORKS:-cycle renew}; do
  for clients in ${BENCH_CLIENTS:-1 16 64 256}; do
    measure "$work, $clients clients" --work "$work" --clients "$clients"
  done
done
for work in ${BENCH_WORKS:-cycle renew}; do
  for clients in ${BENCH_GO_CLIENTS-64}; do
    measure "$work, $clients clients in one program" --work "$work" --clients "$clients" --programs 1
    measure "$work, $clients clients, a program each" --work "$work" --clients "$clients" --programs "$clients"
  done
done
