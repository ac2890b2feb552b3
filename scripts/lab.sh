#!/usr/bin/env bash
# Lists and runs the labs, which are experiments with real nodes that check their own results.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/labs/lib.sh"

usage() {
  cat <<'USAGE'
usage: scripts/lab.sh [COMMAND]

  list                list the labs and your results (default)
  N [OPTION…]         run lab N, for example: scripts/lab.sh 3
  next [OPTION…]      run the first lab that you have not passed
  all                 run all short labs unattended, with and without --no-protection
  reset               delete your results, and stop processes left by a killed lab
  help                show this help

Options:
  --yes               do not ask questions
  --no-protection     run without the lab's safety mechanism, to see the failure
  --json              print the result as JSON, and all other output to stderr
USAGE
}

labs=("$repo"/scripts/labs/[0-9][0-9]-*.sh)

# verdict_of LAB: prints the verdict of the lab's latest run.
verdict_of() { [[ -f $lab_results/$1.json ]] && field "$(<"$lab_results/$1.json")" verdict; }

list() {
  local script lab title
  for script in "${labs[@]}"; do
    lab=$(basename "$script" .sh)
    title=$(sed -n '2s/^# Lab [0-9]*: //p' "$script")
    printf '%3d  %-12s  %s\n' "$((10#${lab%%-*}))" "$(verdict_of "$lab" || true)" "$title"
  done
  printf '\n%s\n' "Run a lab with: scripts/lab.sh N. The lab guides are in docs/labs."
}

run_lab() {
  local number script
  number=$(printf %02d "$((10#$1))")
  for script in "${labs[@]}"; do
    [[ $script != */"$number"-*.sh ]] || exec "$script" "${@:2}"
  done
  die "there is no lab $1; see: scripts/lab.sh list"
}

next() {
  local script lab
  for script in "${labs[@]}"; do
    lab=$(basename "$script" .sh)
    [[ $(verdict_of "$lab" || true) == passed ]] || run_lab "${lab%%-*}" "$@"
  done
  echo "You have passed all labs. To start over: scripts/lab.sh reset"
}

# These labs take several minutes even without questions.
slow='10 14'

# all: runs the short labs with and without protection, two at a time.
all() {
  local script runs=() log=$repo/data/labs/all # separate from the student's results
  build_if_missing
  # Lab 7 builds these programs, and two concurrent builds would conflict. An error is ignored here,
  # because lab 7 then fails in the same way and reports it.
  go -C "$repo/examples" build -buildvcs=false -o ../bin/ ./redis-server ./batch-sync || true
  rm -rf -- "$log"
  mkdir -p "$log"
  for script in "${labs[@]}"; do
    [[ " $slow " != *" $(basename "$script" | cut -c 1-2) "* ]] || continue
    runs+=("$script" '' "$script" --no-protection)
  done
  export -f run_for_all free_base_port listening die now_ms
  export log
  printf '%s\0' "${runs[@]}" | xargs -0 -n 2 -P 2 bash -c 'run_for_all "$@"' lab || true
  [[ ! $(cat "$log"/*.failed 2>/dev/null) ]] || die "some labs failed; their output is in $log"
}

# run_for_all SCRIPT OPTION: runs a lab and prints a one-line result. An inconclusive lab is retried
# once.
run_for_all() {
  local name code=0 try begun
  name=$(basename "$1" .sh)$2
  for try in 1 2; do
    begun=$(now_ms) code=0
    LEASEHOLD_BASE_PORT=$(free_base_port 5) LEASEHOLD_LAB_RESULTS=$log/results "$1" --yes ${2:+"$2"} >"$log/$name.txt" 2>&1 </dev/null || code=$?
    ((code == 2)) || break
  done
  local verdicts=(passed FAILED inconclusive)
  printf '%-44s %-13s %3d s%s\n' "$name" "${verdicts[code]:-CANNOT RUN}" $((($(now_ms) - begun) / 1000)) "$( ((try == 1)) || echo ', on the second attempt')"
  ((code == 0)) || echo "$name" >"$log/$name.failed"
}

reset() {
  local script lab
  clean_up_after_killed_labs
  for script in "${labs[@]}"; do
    lab=$lab_results/$(basename "$script" .sh)
    rm -f -- "$lab"{,.no-protection}.json
  done
  rm -rf -- "$repo/data/labs/all"
  echo "deleted the lab results"
}

case ${1:-list} in
  list) list ;;
  next) next "${@:2}" ;;
  all) all ;;
  reset) reset ;;
  help | -h | --help) usage ;;
  [0-9] | [0-9][0-9]) run_lab "$@" ;;
  *)
    echo "lab.sh: unknown command \"$1\"" >&2
    usage >&2
    exit 3
    ;;
esac
