#!/usr/bin/env bash
# Packs a student's lab results and exercises into data/NAME.tar.gz, for `leasehold grade`.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"

name=${1:-}
[[ $name ]] || die "your name is missing; choose a unique name, such as your student number: make submission NAME=s1234567"
[[ $name != */* && $name != .* ]] || die "invalid name \"$name\": must not contain a slash or begin with a dot"
need tar

work=$(mktemp -d)
trap 'rm -rf -- "$work"' EXIT
mkdir -p "$work/$name/labs" "$work/$name/exercises" "$repo/data"
shopt -s nullglob
labs=("${LEASEHOLD_LAB_RESULTS:-$repo/data/labs}"/*.json) checks=("$repo"/data/exercises/*.json)
((${#labs[@]} == 0)) || cp -- "${labs[@]}" "$work/$name/labs"
cp -R -- ${checks[@]+"${checks[@]}"} "$repo"/examples/exercises/[0-9]-* "$work/$name/exercises"
# Without the variable, the tar of macOS adds a file ._NAME for each file that has extended attributes.
COPYFILE_DISABLE=1 tar -C "$work" -czf - "./$name" >"$repo/data/$name.tar.gz"

echo "Hand in data/$name.tar.gz. It contains your code, ${#labs[@]} results of labs and ${#checks[@]} results of exercises."
# Desktops and editors write these files without any change to the code; see internal/litter.
litter=(-name '.*' -o -name '*~' -o -name '*:Zone.Identifier' -o -name $'Icon\r' -o -iname desktop.ini -o -iname Thumbs.db -o -name @eaDir -o -name __MACOSX)
for check in ${checks[@]+"${checks[@]}"}; do
  solution=$(basename "$check" .json) # for example 1-fenced-store.go
  solution=examples/exercises/${solution%%.*}/${solution#*.}
  if [[ $(find "$repo/$solution" \( "${litter[@]}" \) -prune -o -type f -newer "$check" ! -name '*.md' -print 2>/dev/null) ]]; then
    echo "Warning: $solution has changed since its last check, so its points below may be out of date."
  fi
done
if [[ -x $binary ]]; then
  echo
  "$binary" grade "$work/$name" || true # it has printed the problems
fi
