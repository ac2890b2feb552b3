#!/usr/bin/env bash
# Tests the labs, with and without their protection. `scripts/lab.sh help` describes the options.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/../lib.sh"

# These labs take several minutes even without questions, so they run only if they are named.
slow='10 14'

delay='' jobs=2 scripts=()
while (($#)); do
  case $1 in
    --delay | --jobs)
      [[ ${2:-} =~ ^[1-9][0-9]{0,3}$ ]] || die "$1 needs a number from 1 to 9999"
      if [[ $1 == --delay ]]; then delay=$2; else jobs=$2; fi
      shift
      ;;
    [0-9] | [0-9][0-9])
      script=$(original_of "$repo/scripts/labs/$(printf %02d "$((10#$1))")"-*.sh)
      [[ -f $script ]] || die "there is no lab $1; see: scripts/lab.sh list"
      scripts+=("$script")
      ;;
    *) die "unknown argument \"$1\"; see: scripts/lab.sh help" ;;
  esac
  shift
done
find_labs
if ((${#scripts[@]} == 0)); then
  for script in "${labs[@]}"; do
    [[ " $slow " == *" $(basename "$script" | cut -c 1-2) "* ]] || scripts+=("$script")
  done
fi

# try_lab SCRIPT with|without BASE-PORT: runs a lab with or without its protection, and prints a
# one-line result. An inconclusive lab is retried once.
try_lab() {
  local name code attempt begun option='' command=("$1" --yes) verdicts=(passed FAILED inconclusive)
  [[ $2 == with ]] || option=--no-protection
  name=$(basename "$1" .sh)$option
  if [[ $delay ]]; then
    command=("$repo/scripts/labs/student.sh" "$delay" "$1")
    sleep $((RANDOM % delay)) # otherwise all labs would do their work at the same moments
  fi
  for attempt in 1 2; do
    begun=$(now_ms) code=0
    LEASEHOLD_BASE_PORT=$3 LEASEHOLD_LAB_RESULTS=$log/results "${command[@]}" ${option:+"$option"} >"$log/$name.txt" 2>&1 </dev/null || code=$?
    ((code == 2 && attempt == 1)) || break
    mv "$log/$name.txt" "$log/$name.first-attempt.txt"
  done
  printf '%-44s %-13s %4d s%s\n' "$name" "${verdicts[code]:-CANNOT RUN}" $((($(now_ms) - begun) / 1000)) "$( ((attempt == 1)) || echo ', on the second attempt')"
  ((code == 0)) || tail -n 15 "$log/$name.txt" | tee "$log/$name.failed"
}

build_if_missing
# Lab 7 builds these programs, and two concurrent builds would conflict. An error is ignored here,
# because lab 7 then fails in the same way and reports it.
if [[ ${scripts[*]} == *07-redis* ]]; then
  go -C "$repo/examples" build -buildvcs=false -o ../bin/ ./redis-server ./batch-sync || true
fi

log=$repo/data/labs/all${delay:+/delay-$delay} # separate from the student's results
mkdir -p "$log"
failures=() # the files that try_lab creates for failed runs
for script in "${labs[@]}"; do
  name=$log/$(basename "$script" .sh)
  rm -f -- "$name"{,--no-protection}.{failed,txt,first-attempt.txt}
  failures+=("$name"{,--no-protection}.failed)
done
runs=()
for script in "${scripts[@]}"; do
  for protection in with without; do # never empty, because the xargs of macOS drops empty arguments
    # A port looks free until its node has started, so no two runs may choose theirs independently.
    while port=$(free_base_port 5) && [[ " ${runs[*]-} " == *" $port "* ]]; do :; done
    runs+=("$script" "$protection" "$port")
  done
done
export -f try_lab now_ms
export repo log delay
printf '%s\0' "${runs[@]}" | xargs -0 -n 3 -P "$jobs" bash -c 'try_lab "$@"' lab
for file in "${failures[@]}"; do
  [[ ! -e $file ]] || die "some labs failed; their output is in $log"
done
