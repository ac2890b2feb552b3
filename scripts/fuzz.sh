#!/usr/bin/env bash
# Runs the fuzz targets one after the other. They cover the code that parses external input. A
# failing input is saved in testdata, where make test runs it from then on.
#
#   scripts/fuzz.sh [TIME_PER_TARGET] [TARGET...]     (default: 30m, all targets)
set -euo pipefail
cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.."

each=${1:-30m} names=("${@:2}")
targets=$(for name in "${names[@]:-Fuzz.*}"; do
  grep -r --include='*_test.go' "^func $name(.*testing.F)" . || { echo "fuzz.sh: there is no fuzz target $name" >&2 && exit 1; }
done | sort)

echo "$(grep -c '' <<<"$targets") fuzz targets, $each each"
while IFS=': (' read -r file _ name _; do
  echo "${file%/*} $name"
  go test "${file%/*}" -run '^$' -fuzz "^$name\$" -fuzztime "$each" </dev/null
done <<<"$targets"
