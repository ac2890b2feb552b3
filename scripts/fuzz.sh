#!/usr/bin/env bash
# Runs the fuzz targets one after the other. They cover the code that parses external input. A
# failing input is saved in testdata, where make test runs it from then on.
#
#   scripts/fuzz.sh [TIME_PER_TARGET] [TARGET...]     (default: 30m, all targets)
set -euo pipefail
cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.."

each=${1:-30m} only=" ${*:2} "
targets=()
while IFS=: read -r file line; do
  name=${line#func } name=${name%%(*}
  [[ $only == "  " || $only == *" $name "* ]] && targets+=("$(dirname "$file") $name")
done < <(grep -r --include='*_test.go' '^func Fuzz' . | sort)

for name in $only; do
  [[ "${targets[*]-} " == *" $name "* ]] || { echo "fuzz.sh: there is no fuzz target $name" >&2 && exit 1; }
done
((${#targets[@]})) || { echo 'fuzz.sh: there are no fuzz targets' >&2 && exit 1; }
echo "${#targets[@]} fuzz targets, $each each"
for target in "${targets[@]}"; do
  read -r package name <<<"$target"
  echo "$package $name"
  go test "$package" -run '^$' -fuzz "^$name\$" -fuzztime "$each"
done
