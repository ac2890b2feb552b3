#!/usr/bin/env bash
# Selects tests for the Makefile. The flags are passed to `go test`.
#
#   scripts/tests.sh except 'PACKAGE...' [FLAG...]    test all other packages that have tests
#   scripts/tests.sh shortened                        list the tests that -short shortens or skips
#   scripts/tests.sh only [FLAG...]                   run the tests listed on standard input
#   scripts/tests.sh sample N                         copy every Nth line of standard input
#
# A list has one line for each test, with its name and its file. The number in LEASEHOLD_SAMPLE
# chooses the lines of a sample, as in internal/sample. Without that variable, all lines are copied.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Import paths contain no spaces, so the lists of packages can be split into words.
# shellcheck disable=SC2086
go_test() {
  local packages=$1
  shift
  exec go test "$@" $packages
}

case ${1:-} in
except)
  # shellcheck disable=SC2086
  excluded=$(go list $2)
  packages=$(go list -e -f '{{if or .TestGoFiles .XTestGoFiles .Error}}{{.ImportPath}}{{end}}' ./... | grep -vxF "$excluded")
  go_test "$packages" "${@:3}"
  ;;
shortened)
  # A test counts if testing.Short or rapid.Check, which also obeys -short, appears between its
  # first line and the next test. The examples are a separate module.
  grep -rE --include='*_test.go' --exclude-dir=examples --exclude-dir=node_modules '^func Test|testing[.]Short|rapid[.]Check' . |
    awk -F: '
      $2 ~ /^func Test/ { name = substr($2, 6, index($2, "(") - 6); next }
      name { print name, $1; name = "" }'
  ;;
only)
  list=$(cat)
  [[ $list ]] || { echo 'tests.sh: the list of tests is empty' >&2 && exit 1; }
  names=$(cut -d ' ' -f 1 <<<"$list" | paste -s -d '|' -)
  packages=$(cut -d ' ' -f 2 <<<"$list" | xargs -n 1 dirname | sort -u)
  go_test "$packages" "${@:2}" -run "^($names)\$"
  ;;
sample)
  number=${LEASEHOLD_SAMPLE:-}
  [[ $number =~ ^[0-9]{0,9}$ ]] || { echo "tests.sh: LEASEHOLD_SAMPLE must be a number of at most nine digits" >&2 && exit 2; }
  awk -v n="${2:?N is missing}" -v number="$number" 'number == "" || (number + NR - 1) % n == 0'
  ;;
*)
  echo "usage: scripts/tests.sh except 'PACKAGE...' [FLAG...] | shortened | only [FLAG...] | sample N" >&2
  exit 2
  ;;
esac
