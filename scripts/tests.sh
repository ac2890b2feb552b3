#!/usr/bin/env bash
# Selects tests. The flags, and any packages after them, are passed to `go test`.
#
#   scripts/tests.sh except 'PACKAGE...' [FLAG...]    test all other packages that have tests
#   scripts/tests.sh shortened                        list the tests that -short shortens or skips
#   scripts/tests.sh only [FLAG...]                   run the tests listed on standard input
#   scripts/tests.sh repeat COUNT [PACKAGE...]        repeat the tests that use virtual time
#   scripts/tests.sh nonempty COMMAND...              run a `go test`, and fail if -run selects no test of a package
#
# A list has one line for each test, with its name and its file.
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
  excluded=$(go list -buildvcs=false $2)
  packages=$(go list -buildvcs=false -e -f '{{if or .TestGoFiles .XTestGoFiles .Error}}{{.ImportPath}}{{end}}' ./... | grep -vxF "$excluded")
  go_test "$packages" "${@:3}"
  ;;
shortened)
  # A test counts if it calls testing.Short or rapid.Check, which also obeys -short. If a helper makes
  # that call, every test in the helper's file counts. The examples are a separate module.
  grep -rE --include='*_test.go' --exclude-dir=examples --exclude-dir=node_modules '^func |testing[.]Short|rapid[.]Check' . |
    awk -F: '
      $1 != file { file = $1; name = "" }
      $2 ~ /^func Test/ { name = substr($2, 6, index($2, "(") - 6); files[name " " file] = file; next }
      $2 ~ /^func / { name = ""; next }
      name { direct[name " " file] = 1; next }
      { throughHelper[file] = 1 }
      END { for (test in files) if (test in direct || files[test] in throughHelper) print test }' | sort
  ;;
only)
  list=$(cat)
  [[ $list ]] || { echo 'tests.sh: the list of tests is empty' >&2 && exit 1; }
  names=$(cut -d ' ' -f 1 <<<"$list" | paste -s -d '|' -)
  packages=$(cut -d ' ' -f 2 <<<"$list" | xargs -n 1 dirname | sort -u)
  go_test "$packages" "${@:2}" -run "^($names)\$"
  ;;
repeat)
  # Goroutines that wake at the same virtual instant run in a random order, so such a test can fail
  # once in a thousand runs. Whole packages are repeated, because many tests enter their bubble through
  # a helper. Package cli is left out, because nearly all of its tests start processes.
  count=${2:-}
  [[ $count =~ ^[1-9][0-9]{0,5}$ ]] || { echo 'tests.sh: COUNT must be a number from 1 to 999999' >&2 && exit 2; }
  packages=${*:3}
  [[ $packages ]] || packages=$(go list -buildvcs=false -f '{{.ImportPath}} {{.TestImports}} {{.XTestImports}}' ./... |
    awk '/testing\/synctest/ && $1 != "leasehold/cli" { print $1 }')
  failed=0
  for package in $packages; do
    command="go test -trimpath -short -timeout $((3 * count))m -count $count $package"
    output=$(GOGC=800 $command 2>&1) && echo "$output" && continue
    failed=1
    tests=$(sed -n 's/^--- FAIL: \([^ ]*\).*/\1/p' <<<"$output" | sort -u | paste -s -d '|' -)
    printf "%s\nTo repeat this: %s -run '^(%s)\$'\n" "$output" "$command" "${tests:-.*}"
  done
  exit "$failed"
  ;;
nonempty)
  # Go only warns about an empty selection, so renaming a test would turn its check off. Go does not
  # warn if only one alternative of a pattern selects nothing.
  "${@:2}" | while IFS= read -r line; do
    printf '%s\n' "$line"
    [[ $line != *'no tests to run'* ]] || { cat && exit 1; }
  done
  ;;
*)
  echo "usage: scripts/tests.sh except 'PACKAGE...' [FLAG...] | shortened | only [FLAG...] | repeat COUNT [PACKAGE...] | nonempty COMMAND..." >&2
  exit 2
  ;;
esac
