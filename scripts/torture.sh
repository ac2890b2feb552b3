#!/usr/bin/env bash
# Runs leasehold torture on clusters of 3 and 5 nodes with each fault set in turn, and prints
# a summary table. The history and the report of each run are saved in a directory.
#
#   scripts/torture.sh [--duration 60s] [--nodes '3 5'] [--seed N] [--out DIRECTORY] [SET...]
#
# The exit code is 1 if any run violated a property, otherwise 2 if any run was inconclusive,
# otherwise 3 if the tool itself failed in any run, and otherwise 0.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"

duration=60s nodes='3 5' seed=$((RANDOM + 1)) out='' sets=()
while (($#)); do
  [[ $# -gt 1 || ! $1 =~ ^--(duration|nodes|seed|out)$ ]] || die "$1 needs a value; see --help"
  case $1 in
  --duration) duration=$2 && shift 2 ;;
  --nodes) nodes=$2 && shift 2 ;;
  --seed) seed=$2 && shift 2 ;;
  --out) out=$2 && shift 2 ;;
  --help | -h) sed -n '2,9s/^# \{0,1\}//p' "$0" && exit ;;
  -*) die "unknown option $1; see --help" ;;
  *) sets+=("$1") && shift ;;
  esac
done
((${#sets[@]})) || sets=(mixed kill blackout pause isolate split one-way slow-links jam replies disk clock members)
[[ $duration =~ ^[0-9]+s$ ]] || die "invalid --duration \"$duration\": must be a number of seconds, such as 60s"
[[ -x $binary ]] || die "$binary is missing; run make build"
out=${out:-$(mktemp -d "${TMPDIR:-/tmp}/leasehold-torture.XXXXXX")}

read -ra sizes <<<"$nodes"
runs=$((${#sizes[@]} * ${#sets[@]}))
each=$((${duration%s} + 7))
echo "$runs runs of $duration, about $(((runs * each + 59) / 60)) minutes in total; seeds start at $seed, results are saved in $out"

verdicts=(holds violated inconclusive 'NO VERDICT')
table=() worst=0 done=0
for size in "${sizes[@]}"; do
  for set in "${sets[@]}"; do
    directory=$out/$size-$set code=0
    mkdir -p "$directory"
    printf '%3d/%d  %d nodes  %-10s  seed %-6d  ' $((done + 1)) "$runs" "$size" "$set" "$seed"
    "$binary" torture --nodes "$size" --faults "$set" --seed "$seed" --duration "$duration" --out "$directory/run" \
      >"$directory/verdict.txt" 2>"$directory/progress.txt" || code=$?
    ((code != 130 && code != 143)) || exit "$code" # interrupted
    ((code < 3)) || code=3
    evidence=$(sed -n 's/^evidence: \([0-9]* operations\).*, \([0-9]* new terms, [0-9]* expiries\).*/\1, \2/p' "$directory/verdict.txt")
    row=$(printf '%-12s  %s' "${verdicts[code]}" "${evidence:-$(tail -1 "$directory/progress.txt")}")
    echo "$row"
    ((code == 0)) || sed -n 's/^ *\(missing:.*\)/          \1/p; s/^\(P[0-9b]* *violated.*\)/          \1/p' "$directory/verdict.txt"
    table+=("$(printf '%d nodes  %-10s  seed %-6d  %s' "$size" "$set" "$seed" "$row")")
    case $worst$code in
    [023]1) worst=1 ;;
    [03]2) worst=2 ;;
    03) worst=3 ;;
    esac
    done=$((done + 1)) seed=$((seed + 1))
  done
done

printf '\n'
printf '%s\n' "${table[@]}"
printf '\n%s; reports are in %s/*/run/report.html\n' "${verdicts[worst]}" "$out"
exit "$worst"
