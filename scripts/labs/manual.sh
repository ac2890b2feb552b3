# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # lib.sh and tell.sh set or use these variables
# Functions for the labs in manual mode, where no election starts by itself. Sourced after lib.sh.
#
# Messages still travel by themselves, so every step waits for its result with `await` before the
# next step begins. Otherwise a command could overtake the messages of the previous command.

lab_mode=--manual
all=n1,n2,n3,n4,n5

# drive ARGUMENT...: shows and runs a command of the cluster script, without its output.
drive() { filter=true must scripts/cluster.sh "$@"; }

# ---- Facts about one node -----------------------------------------------------------
# Each function prints one line, and fails if the node does not respond.

read_node() { ask --fail --max-time 5 "$(url_of "$1")$2"; }

# role NODE: prints the role and the term, as in "leader 2".
role() {
  local json
  json=$(read_node "$1" /v1/status) && echo "$(field "$json" role) $(field "$json" term)"
}

# commit_index NODE
commit_index() {
  local json
  json=$(read_node "$1" /v1/status) && field "$json" commit_index
}

# terms NODE: prints the term of each log entry, as the figures of the paper do.
terms() { read_node "$1" /v1/log | tr '{' '\n' | sed -n 's/^"index":[0-9]*,"term":\([0-9]*\),.*/\1/p' | paste -s -d ' ' -; }

# records NODE TEXT...: prints the records of the node's trace that contain every TEXT, one per line.
records() {
  local lines text
  lines=$(read_node "$1" '/v1/trace?limit=20000' | tr '{}' '\n,') || return
  for text in "${@:2}"; do lines=$(grep -F -- "$text" <<<"$lines" || true); done
  [[ ! $lines ]] || say "$lines"
}

# refusers NODE TERM: prints the nodes that have refused to vote for NODE in that term.
refusers() {
  records "$1" '"type":"response"' '"rpc":"request_vote"' "\"request_term\":$2," |
    sed -nE '/"(success|error)":/!s/.*"peer":"([^"]*)".*/\1/p' | sort -u | paste -s -d ' ' -
}

# ---- Checks -----------------------------------------------------------------------

# await FACT NODE,NODE… EXPECTED [ARGUMENT...]: waits until the function FACT prints EXPECTED for each
# node. If a node does not respond, nothing was measured, and the lab is inconclusive.
await() {
  local node seen responded deadline=$((SECONDS + 30))
  for node in ${2//,/ }; do
    while :; do
      responded=1
      seen=$("$1" "$node" "${@:4}") || responded=0
      [[ $responded == 0 || $seen != "$3" ]] || break
      if ((SECONDS >= deadline)); then
        ((responded)) || evidence "responses from $node" 0
        not_as_expected "$1 of $node" "$3" "$seen"
      fi
      sleep 0.1
    done
  done
}

# has_reached NODE TERM: succeeds if the node is in that term or in a later term.
has_reached() {
  local term
  term=$(status_of "$1" term)
  ((${term:-0} >= $2))
}

nothing_is_cut() {
  local node json
  for node in $(private_nodes); do
    json=$(read_node "$node" /v1/faults) || continue # the node is down
    [[ $json != *'"fault":"cut"'* ]] || return 1
  done
}

# acquire_on NODE LEASE HOLDER STATUS: sends an acquire, and checks the HTTP status. The request ID
# depends only on the lease and the holder, so a second call is a retry.
acquire_on() {
  local body
  body=$(json_body "$2" "$3" "\"ttl_ms\":$all_day_ms,\"request_id\":\"$3-${2##*/}\"")
  max_time=60 showing "code holder token replayed lease.holder" curl -sS "$(url_of "$1")/v1/acquire" -d "$body"
  # On a very busy machine, a request can time out although nothing holds it back.
  [[ $status == "$4" || ${status:-504} != 504 ]] || evidence "responses to $3 that came in time" 0
  expect "the status of the acquire of $3" "$4" "$status"
}

# show_logs: prints the logs of all nodes side by side. Each log must begin at index 1.
show_logs() {
  local node log state index rows='' length=0 cells
  for node in $(private_nodes); do
    if log=$(terms "$node") && state=$(role "$node"); then
      read -ra cells <<<"$log"
      ((length >= ${#cells[@]})) || length=${#cells[@]}
      rows+=$(printf '\n  %s  %-9s  %4d  ' "$node" "${state% *}" "${state#* }" && printf '%3d' "${cells[@]}")
    else
      rows+=$'\n'"  $node  down"
    fi
  done
  printf '\n%23s%s\n%s' '' 'the term of the entry at index' '      role       term  '
  for ((index = 1; index <= length; index++)); do printf '%3d' "$index"; done
  say "$rows" ""
}
