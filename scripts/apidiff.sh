#!/usr/bin/env bash
# Fails if an importable Go package has changed incompatibly since a released commit.
# scripts/apidiff-known.txt lists the reports that are accepted.
#
#   scripts/apidiff.sh [COMMIT...]    the default is every commit in scripts/releases.txt
#
# The commits are read from the git history. If a commit is missing, as in a shallow clone, the
# script says so and skips it. If the variable CI is set, a missing commit is an error.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# The version is pinned here and not in go.mod, so that users of the module never download the tool.
tool=golang.org/x/exp/cmd/apidiff@v0.0.0-20261211212107-2c960c75c82f
# shellcheck disable=SC2046 # each commit is one word
(($#)) || set -- $(<scripts/releases.txt)

work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT

# With -trimpath, the build cache also serves a directory whose name differs in each run.
GOFLAGS="$(go env GOFLAGS) -trimpath -buildvcs=false"
export GOFLAGS

# apidiff ARGUMENT...: runs the tool, and shows its standard error only if it fails.
apidiff() {
  [[ -x $work/apidiff ]] || GOBIN=$work go install "$tool"
  "$work/apidiff" "$@" 2>"$work/stderr" || { cat "$work/stderr" >&2 && exit 1; }
}

# compare OLD NEW: prints the incompatible changes between two directories that contain a module.
compare() {
  local old=$1 new=$2 module commands directory current
  module=$(go -C "$old" list -m)

  # apidiff ignores internal packages, but not main packages, which nobody can import either.
  commands=$(go -C "$old" list -find -f '{{if eq .Name "main"}}{{.Dir}}{{end}}' ./...)
  while read -r directory; do
    [[ -z $directory ]] || rm -- "$directory"/*.go
  done <<<"$commands"
  [[ $(find "$old" -name '*.go' -not -name '*_test.go') ]] || return 0

  (cd "$old" && apidiff -m -w "$work/old.api" "$module") || exit
  current=$work/${module//\//-}.api # exported only once for all releases
  [[ -f $current ]] || (cd "$new" && apidiff -m -w "$current" "$module") || exit
  apidiff -m -incompatible "$work/old.api" "$current" |
    sed -n -e "s|^- \./|$module/|p" -e 's|^- package ||p' -e "s|^- |$module.|p"
}

# unknown COMMIT: copies those lines "NAME: CHANGE" whose name is not accepted for the commit.
unknown() {
  awk -v commit="$1" '
    FILENAME != "-" { if ($1 == commit || $1 == "*") known[$2 ":"] = 1; next }
    !($1 in known)' scripts/apidiff-known.txt -
}

failed=0
for commit; do
  if ! git archive -o "$work/source.tar" "$commit" 2>"$work/stderr"; then
    echo "apidiff: NOT CHECKED: cannot read commit $commit from the git history. Run git fetch --unshallow." >&2
    cat "$work/stderr" >&2
    [[ -z ${CI:-} ]] || failed=1
    continue
  fi
  source=$(mktemp -d "$work/source.XXXXXX")
  tar -xf "$work/source.tar" -C "$source"
  while read -r file; do
    compare "$source/${file%go.mod}" "${file%go.mod}"
  done < <(cd "$source" && find . -name go.mod -not -path '*/testdata/*') >"$work/changes"

  changes=$(unknown "$commit" <"$work/changes")
  if [[ $changes ]]; then
    printf 'apidiff: incompatible changes since %s:\n%s\n' "$commit" "$changes"
    echo 'Keep the old names working, as "Compatibility" in CONTRIBUTING.md describes.'
    failed=1
  else
    echo "apidiff: no unexpected change since $commit"
  fi
done
exit "$failed"
