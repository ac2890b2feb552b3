#!/usr/bin/env bash
# Selects tests for the Makefile. The flags are passed to `go test`.
#
#   scripts/tests.sh except 'PACKAGE...' [FLAG...]    test all other packages that have tests
#   scripts/tests.sh shortened                        list the tests that -short shortens or skips
#   scripts/tests.sh only [FLAG...]                   run the tests listed on standard input
#   scripts/tests.sh sample N [SUITE]                 copy every Nth line of standard input
#   scripts/tests.sh changed                          list the suites whose code has changed, and why
#
# A list has one line for each test, with its name and its file. The number in LEASEHOLD_SAMPLE
# chooses the lines of a sample, as in internal/sample. All lines are copied if that variable is
# empty, or if LEASEHOLD_FULL names the suite.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Import paths contain no spaces, so the lists of packages can be split into words.
# shellcheck disable=SC2086
go_test() {
  local packages=$1
  shift
  exec go test "$@" $packages
}

# base prints the commit that the change started from: LEASEHOLD_BASE, or else the commit where HEAD
# left main, or else the previous commit.
base() {
  local branch commit
  if [[ -z ${LEASEHOLD_BASE:-} ]]; then
    for branch in main origin/main; do
      commit=$(git merge-base HEAD "$branch") || continue
      [[ $commit != "$(git rev-parse HEAD)" ]] || continue
      git rev-parse --short "$commit"
      return
    done
  fi
  git rev-parse --short --verify "${LEASEHOLD_BASE:-HEAD^}^{commit}"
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
sample)
  number=${LEASEHOLD_SAMPLE:-}
  [[ $number =~ ^[0-9]{0,9}$ ]] || { echo "tests.sh: LEASEHOLD_SAMPLE must be a number of at most nine digits" >&2 && exit 2; }
  [[ -z ${3:-} || " ${LEASEHOLD_FULL:-} " != *" $3 "* ]] || number=''
  awk -v n="${2:?N is missing}" -v number="$number" 'number == "" || (number + NR - 1) % n == 0'
  ;;
changed)
  commit=$(base 2>/dev/null) || commit=''
  grep '^[a-z]' .ci/suites | while read -ra row; do
    suite=${row[0]} paths=("${row[@]:1}")
    if [[ -z $commit ]]; then
      echo "$suite runs in full, because the base commit is unknown. Set LEASEHOLD_BASE to a commit."
      continue
    fi
    files=$(git diff --name-only "$commit" -- "${paths[@]}" && git ls-files --others --exclude-standard -- "${paths[@]}")
    [[ -z $files ]] || echo "$suite runs in full, because ${files%%$'\n'*} has changed since $commit."
  done
  ;;
*)
  echo "usage: scripts/tests.sh except 'PACKAGE...' [FLAG...] | shortened | only [FLAG...] | sample N [SUITE] | changed" >&2
  exit 2
  ;;
esac
