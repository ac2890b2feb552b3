# shellcheck shell=bash
# Functions shared by all labs. A lab is a script that sources this file, runs a sequence of
# commands on a temporary cluster, and checks the results.
#
# Labs are written in bash so that students see the real commands and can type them in a second
# terminal. Each lab can also run without its safety mechanism, to show that the failure is real.
#
#   begin_lab "$@"                 parses the options and arranges the cleanup
#   lab_cluster 3 [FLAG...]        starts three nodes with these flags for `leasehold serve`
#   chapter "Kill the leader"      waits for Enter and prints a heading
#   predict "…?" "no" "*yes"       asks for a prediction in shuffled order; the star marks the answer
#   showing "holder token" curl …  shows a command, runs it and prints these fields of the response
#   your_turn …                    lets the student type the decisive command; see prompts.sh
#   expect "what" 307 "$status"    exits with code 1 if the result is not the expected one
#   reveal "…"                     compares the prediction with the result and explains it
#   evidence "stale writes" 3      records that the fault had an effect, or exits with code 2
#   end_lab "…"                    prints the conclusion and exits with code 0
#
# No timer may run while a lab waits for the student, which it does in chapter, predict and
# your_turn. A lease, wait or fault that must outlast a prompt lasts $all_day, and a short one begins
# and ends between two prompts. The leader may change during any prompt, so call find_leader after
# it. `scripts/lab.sh all --delay 90` checks this rule.
#
# Exit codes: 0 passed, 1 failed, 2 inconclusive (the fault had no effect), 3 the lab cannot run.

# shellcheck source=scripts/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"
# shellcheck source=scripts/private.sh
source "$repo/scripts/private.sh"
# shellcheck source=scripts/tell.sh
source "$repo/scripts/tell.sh"
# shellcheck source=scripts/labs/prompts.sh
source "$repo/scripts/labs/prompts.sh"

# The longest TTL that a node accepts, as a duration and in milliseconds. The labs use these.
# shellcheck disable=SC2034
all_day=24h all_day_ms=86400000

lab_results=${LEASEHOLD_LAB_RESULTS:-$repo/data/labs}
# Each running lab has a file here, so that the next lab can clean up if it is killed.
labs_running=$repo/data/labs/running

# The path is absolute, because the script's header is read after changing the directory.
lab_script=$(readlink -f "$0")
yes='' json='' web_ui_explained='' protection=1 verdict=failed conclusion='' guesses=() evidences=()
original_binary=$binary # without a deliberate bug
lab_mode='' # manual.sh sets it to --manual, in which a new cluster has no leader
workers=()  # the names of the background processes, indexed by process ID

# ---- Begin and end --------------------------------------------------------------

# begin_lab ARGUMENT...
begin_lab() {
  lab=$(basename "$lab_script" .sh)
  while (($#)); do
    case $1 in
      --yes | -y) yes=1 ;;
      --json) json=1 ;;
      --no-protection) protection='' ;;
      --help | -h) lab_help && exit ;;
      *) echo "$lab: unknown option $1; see --help" >&2 && exit 3 ;;
    esac
    shift
  done
  local wanted=${LEASEHOLD_BASE_PORT:-8000}
  [[ $wanted =~ ^[1-9][0-9]{3,4}$ ]] || { echo "$lab: invalid LEASEHOLD_BASE_PORT \"$wanted\": must be a number from 1000 to 65000" >&2 && exit 3; }
  (need curl sed tail fold mktemp) || exit 3
  cd "$repo" || exit 3
  (build_if_missing) || exit 3
  exec 3>&1
  [[ ! $json ]] || { exec 1>&2 && measure_width; }
  clean_up_after_killed_labs
  lab_began=$(now_ms)
  use_private_cluster "${TMPDIR:-/tmp}" || exit 3
  trap close_lab EXIT
  export TMPDIR=$private_dir # go build leaves its files there when it is interrupted
  mkdir -p "$lab_results" "$labs_running" || exit 3
  printf '%s\n' "$private_dir" "$(arguments_of $$)" >"$labs_running/$$" || exit 3
  if ports_free "$wanted"; then LEASEHOLD_BASE_PORT=$wanted; fi
  page=$(original_of "docs/labs/${lab%%-*}"-*.md)
  [[ -f $page ]] || exit 3
  sed -n '2s/^# //p' "$lab_script" | wrap
  say "" "The page for this lab is $page."
  from_page "In the Raft paper"
  [[ $protection ]] || say "" "This run is without protection, so the failures that you will see are intended."
}

# from_page LABEL: prints the item with that label from the list at the top of the lab's page, as
# plain text.
from_page() {
  sed -n "/^\* \*\*$1:/{ s/^\* //; s/\*\*//g; s/\[\([^]]*\)\]([^)]*)/\1/g; p; }" "$page" | wrap
}

# lab_help: prints the comment at the top of the lab's script, and the options.
lab_help() {
  sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$lab_script"
  printf '%s\n' "" "Options:" \
    "  --yes             do not ask questions" \
    "  --no-protection   run without the lab's safety mechanism, to see the failure" \
    "  --json            print the result as JSON, and all other output to stderr"
}

protected() { [[ $protection ]]; }

ports_free() {
  local i
  for ((i = 1; i <= 5; i++)); do
    if listening $(($1 + i)); then return 1; fi
  done
}

# end_lab CONCLUSION: ends the lab successfully.
end_lab() {
  conclusion=$1 verdict=passed
  say_bold "$1"
  say "$page explains why, and has questions to try yourself."
  exit 0
}

# close_lab: saves the result, stops all processes and removes all temporary files. It is the EXIT
# trap.
close_lab() {
  local code=$? pid logs=''
  set +e
  trap '' HUP INT TERM PIPE
  [[ $code != 0 || $verdict == passed ]] || code=1 # bash 3.2 reports 0 after it has met an unset variable
  for pid in "${!workers[@]}"; do
    kill -CONT "$pid" 2>/dev/null
    kill -KILL "$pid" 2>/dev/null
    wait "$pid" 2>/dev/null # suppresses bash's "Killed" message
  done
  [[ ! $typed_pid ]] || kill -KILL -- "-$typed_pid" 2>/dev/null
  if ((code == 1)) && [[ $own_command ]]; then
    say "You typed your own command, which may have changed the experiment:" "  $own_command" \
      "That is a good way to learn. Run the lab again to see the experiment as it was planned." >&2
    code=2
  fi
  ((code != 1)) || logs=$(tail -n 50 "$LEASEHOLD_CLUSTER_DIR"/n?.log 2>/dev/null)
  if ((code == 1)) && ! machine_works; then code=3; fi
  ((code != 2 && code != 3)) || verdict=inconclusive
  if ((code < 128)); then
    ((code == 3)) || save_result # a lab that could not run, or was left with Ctrl-D, has no result
    [[ ! $json ]] || result_json >&3
  fi
  if ((code == 1)) && [[ $logs ]]; then
    printf '%s\n' "$logs" >"$(result_file log)" && say_path "The last lines of the nodes' logs are in $(typed "$(result_file log)")." >&2
  fi
  stop_private_cluster 0
  rm -f -- "$labs_running/$$"
  end_by "$code"
}

# machine_works: replaces the lab's cluster with a new cluster, which is known to be right. If that does not
# start, the function prints the error and fails. The old files remain, so that a full disk stays full.
machine_works() {
  local error
  scripts/cluster.sh stop >/dev/null 2>&1
  mv -- "$LEASEHOLD_CLUSTER_DIR" "$private_dir/failed" 2>/dev/null
  if ! error=$(LEASEHOLD=$original_binary LEASEHOLD_SERVE_FLAGS='' scripts/cluster.sh start "${cluster_size:-3}" 2>&1 >/dev/null 3>&-); then
    say "" "INCONCLUSIVE: a new cluster does not start on this machine, so no result is saved." >&2
    printf '%s\n' "$error" >&2
    return 1
  fi
}

# result_file EXTENSION: prints the path of a file that this run leaves for the student.
result_file() { echo "$lab_results/$lab$([[ $protection ]] || echo .no-protection).$1"; }

# save_result: writes the result file. A passed run with predictions is replaced only by another such
# run, because the student would otherwise lose the credit for it.
save_result() {
  local file
  file=$(result_file json)
  if [[ $verdict != passed || ${guesses[*]-} != *'"guess":"'[!\"]* ]] &&
    grep -qs '"verdict":"passed".*"guess":"[^"]' "$file"; then return; fi
  result_json >"$file"
}

# clean_up_after_killed_labs: cleans up after labs that could not do so because of kill -9.
clean_up_after_killed_labs() {
  local file directory pid arguments
  for file in "$labs_running"/*; do
    # A lab names its file after its process ID. A copy of that file would look like a killed lab.
    [[ ${file##*/} != *[!0-9]* ]] || continue
    [[ -s $file ]] || continue # it is still being written
    { read -r directory && read -r arguments; } <"$file" || true
    [[ ! $arguments || $(arguments_of "${file##*/}") != "$arguments" ]] || continue # the lab is still running
    [[ $directory == */leasehold.?????? ]] || { rm -f -- "$file" && continue; } # the file is incomplete
    while read -r pid arguments; do
      # Process IDs are reused, so check that the command line is still the same.
      [[ ! $arguments || $(arguments_of "$pid") != "$arguments" ]] || kill -KILL "$pid" 2>/dev/null || true
    done 2>/dev/null <"$directory/workers" || true
    LEASEHOLD_BASE_PORT='' LEASEHOLD_CLUSTER_DIR=$directory/cluster "$repo/scripts/cluster.sh" stop >/dev/null 2>&1 || true
    rm -rf -- "$directory"
    rm -f -- "$file"
  done
}

# ---- Evidence ----------------------------------------------------------------------

# evidence WHAT NUMBER [MINIMUM]: records a count that proves that the fault had an effect. The lab
# is inconclusive if NUMBER is below MINIMUM (default: 1). WHAT is a key in the JSON result.
evidence() {
  evidences+=("$(json_string "$1"):${2:-0}")
  ((${2:-0} >= ${3:-1})) && return
  say "" "INCONCLUSIVE: the injected fault had too little effect in this run, so please run the lab again." \
    "($1: ${2:-0}, but at least ${3:-1} is needed)" >&2
  exit 2
}

json_string() {
  local text=${1//\\/\\\\}
  text=${text//\"/\\\"}
  text=${text//$'\n'/\\n}
  printf '"%s"' "${text//[[:cntrl:]]/ }"
}

result_json() {
  local IFS=,
  printf '{"lab":%s,"protection":%s,"verdict":"%s","conclusion":%s,"took_ms":%d,"at":"%s","evidence":{%s},"guesses":[%s]}\n' \
    "$(json_string "$lab")" "$([[ $protection ]] && echo true || echo false)" "$verdict" "$(json_string "$conclusion")" \
    $(($(now_ms) - lab_began)) "$(LC_ALL=C date -u +%Y-%m-%dT%H:%M:%SZ)" "${evidences[*]-}" "${guesses[*]-}"
}

# ---- The cluster and its clients ---------------------------------------------------

# lab_cluster NODES [FLAG...]: starts a cluster. It exports LEASEHOLD_SERVER, so that later commands
# do not need --server. It prints the address of the web UI's view $web_view, by default "cluster".
lab_cluster() {
  local i exports web_ui
  cluster_size=$1
  export LEASEHOLD_SERVE_FLAGS="${*:2}"
  LEASEHOLD_SERVER=
  for ((i = 1; i <= $1; i++)); do LEASEHOLD_SERVER+=${LEASEHOLD_SERVER:+,}127.0.0.1:$((LEASEHOLD_BASE_PORT + i)); done
  export LEASEHOLD_SERVER
  exports="export LEASEHOLD_CLUSTER_DIR=$(printf %q "$LEASEHOLD_CLUSTER_DIR") LEASEHOLD_BASE_PORT=$LEASEHOLD_BASE_PORT LEASEHOLD_SERVER=$LEASEHOLD_SERVER"
  [[ ! $LEASEHOLD_SERVE_FLAGS ]] || exports+=" LEASEHOLD_SERVE_FLAGS='$LEASEHOLD_SERVE_FLAGS'"
  say "To explore the cluster from a second terminal, run these commands there:"
  show "$(typed cd "$repo")"
  show "$exports"
  must scripts/cluster.sh start "$1" ${lab_mode:+"$lab_mode"}
  web_ui=$(web_ui_in "$output")
  [[ $lab_mode ]] || find_leader
  say "" "Web UI: $web_ui#${web_view:-cluster}"
  [[ $web_ui_explained ]] || from_page "In the web UI"
  web_ui_explained=1
}

# status_of NODE FIELD: prints a field of the node's status, or nothing if the node does not respond.
status_of() { field "$(ask --max-time 5 "$(url_of "$1")/v1/status" || true)" "$2" || true; }

# address_of NODE: prints the node's address without the scheme.
address_of() { echo "127.0.0.1:$((LEASEHOLD_BASE_PORT + ${1#n}))"; }

# find_leader: waits for a leader and stores its ID in $leader. On a busy machine, the leader can
# change at any time.
find_leader() { leader=$(wait_for_leader 20) || not_as_expected "the cluster" "a leader" "none"; }

# build ARGUMENT...: shows and runs a go command. The programs of the labs are known to be right, so the lab
# cannot run if the command fails. $if_edited may name a function that first looks for a student's mistake.
build() {
  command -v go >/dev/null || { echo "$lab: this lab builds programs with Go; install it (see go.mod for the version)" >&2 && exit 3; }
  run go "$@"
  ((code != 0)) || return 0
  "${if_edited:-true}"
  say "" "INCONCLUSIVE: the programs of this lab could not be built, so no result is saved. The error is above." >&2
  exit 3
}

# use_mutant M2: builds leasehold with that deliberate bug, and uses it for the rest of the lab.
use_mutant() {
  build run ./torture/mutants/build "$1" "$private_dir/$1"
  export LEASEHOLD=$private_dir/$1
  binary=$LEASEHOLD
}

# a_follower: prints the first node that is not the leader.
a_follower() { private_nodes | grep -vxF "$leader" | head -n 1; }

# restore_cluster: undoes every crash, pause and partition that a student may have caused before
# finding the right command, and then calls find_leader. It prints nothing if all is well.
restore_cluster() {
  local table node state
  table=$(scripts/cluster.sh status)
  if grep -qE '^n. .* (dead|stopped|paused) |cluster.sh heal' <<<"$table"; then
    say "The lab first repairs the cluster, because this step begins with all nodes working."
    while read -r node _ state _; do
      [[ $state != paused ]] || capture scripts/cluster.sh resume "$node"
    done <<<"$table"
    capture scripts/cluster.sh heal
    capture scripts/cluster.sh start
  fi
  find_leader
}

# cut_off_from NODE: prints the nodes whose link to NODE is cut, one per line.
cut_off_from() {
  local node nodes faults urls=()
  nodes=$(private_nodes)
  for node in $nodes; do urls+=("$(url_of "$node")/v1/faults"); done
  { ask "${urls[@]}" || true; } | while read -r faults; do
    [[ $faults == *'"fault":"cut"'* ]] || continue
    for node in $nodes; do
      [[ $faults == "{\"node\":\"$1\""* || $faults == "{\"node\":\"$node\""* ]] || continue
      # The fault is on one end of the link. It must name the other end, or apply to all peers.
      if [[ $node != "$1" && ($faults != *'"peers"'* || ($faults == *"\"$1\""* && $faults == *"\"$node\""*)) ]]; then echo "$node"; fi
    done
  done | sort -u
}

# log_entry NODE INDEX: prints that entry of the node's log as JSON, or nothing if there is none.
log_entry() { ask --max-time 10 "$(url_of "$1")/v1/log?from=$2&limit=1" | sed -n 's/.*"entries":\[\(.*\)\]}$/\1/p' || true; }

# start_worker NAME COMMAND...: runs a command in the background and saves its output in
# $private_dir/NAME.jsonl.
start_worker() {
  local name=$1
  shift
  show "$(typed "$@") > $(typed "$private_dir/$name.jsonl") &"
  "$@" >"$private_dir/$name.jsonl" 2>"$private_dir/$name.err" 3>&- </dev/null &
  workers[$!]=$name
  echo "$! $(arguments_of $!)" >>"$private_dir/workers"
}

# worker_pid NAME: prints the process ID of the worker, or fails if there is no such worker.
worker_pid() {
  local pid
  for pid in "${!workers[@]}"; do
    if [[ ${workers[pid]} == "$1" ]]; then echo "$pid" && return; fi
  done
  return 1
}

has_worker() { worker_pid "$1" >/dev/null; }

# end_worker NAME: sends SIGTERM to the worker, waits for it, and stores its exit code in $code.
end_worker() {
  local pid
  pid=$(worker_pid "$1")
  kill -TERM "$pid" 2>/dev/null || true
  code=0
  wait "$pid" 2>/dev/null || code=$? # suppresses bash's "Terminated" message
  unset "workers[$pid]"
}

# worker_ended NAME: succeeds if the worker has exited.
worker_ended() { [[ ! $(arguments_of "$(worker_pid "$1")") ]]; }

# worker_paused NAME: succeeds if the worker is stopped by a signal.
worker_paused() {
  if [[ -d /proc/self ]]; then
    grep -qs '^State:[[:space:]]*T' "/proc/$(worker_pid "$1")/status"
  else
    [[ $(ps -o stat= -p "$(worker_pid "$1")") == T* ]]
  fi
}

# kill_worker NAME: kills the worker with kill -9, and shows the command.
kill_worker() {
  local pid
  pid=$(worker_pid "$1")
  must kill -KILL "$pid"
  wait "$pid" 2>/dev/null || true # suppresses bash's "Killed" message
  unset "workers[$pid]"
}

# worker_said NAME PATTERN: prints the lines of a worker that match the extended regular expression.
worker_said() { grep -E -- "$2" "$private_dir/$1.jsonl" || true; }

# show_worker NAME PATTERN "FIELD..." [LINES]: prints these fields of the last lines of a worker that
# match, by default of the last line.
show_worker() {
  local line
  while read -r line; do
    say "  $1 $(field "$line" event)   $(pick "$3" "$line")"
  done < <(worker_said "$1" "$2" | tail -n "${4:-1}")
}

# count_of NAME PATTERN: prints the number of matching lines in the worker's output.
count_of() { grep -cE -- "$2" "$private_dir/$1.jsonl" || true; }

# utc_ms TIME: prints the milliseconds from midnight in UTC to a log timestamp of the same date. A node
# logs its local time, as in 2027-01-04T06:30:00.000-0930, or with Z as the offset.
utc_ms() {
  local time=${1#*T} minutes offset
  time=${time/Z/+0000}
  minutes=$((10#${time:0:2} * 60 + 10#${time:3:2}))
  offset=${time:12:1}$((10#${time:13:2} * 60 + 10#${time:15:2})) # with its sign
  echo $(((minutes - offset) * 60000 + 10#${time:6:2}${time:9:3}))
}

# ms_between FROM TO: prints the difference between two log timestamps that are less than 12 hours
# apart. It may be negative.
ms_between() {
  local day=86400000
  echo $((($(utc_ms "$2") - $(utc_ms "$1") + 5 * day / 2) % day - day / 2))
}

# wait_until SECONDS COMMAND...: repeats a command silently until it succeeds or the time is up.
wait_until() {
  local deadline=$(($(now_ms) + $1 * 1000))
  shift
  until "$@" >/dev/null 2>&1; do
    (($(now_ms) < deadline)) || return 1
    sleep 0.02
  done
}
