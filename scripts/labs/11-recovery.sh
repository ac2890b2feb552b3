#!/usr/bin/env bash
# Lab 11: Snapshot and recovery. A node misses 500 entries, and then all nodes crash at the same time.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

# entry_is_discarded: succeeds if no running node has the entry that $late needs next.
entry_is_discarded() {
  local node first
  for node in $(private_nodes | grep -vxF "$late"); do
    first=$(field "$(ask "$(url_of "$node")/v1/log?limit=1" || true)" first || true)
    ((${first:-0} > last + 1)) || return 1
  done
}

late_is_running() { [[ $(status_of "$late" id) ]]; }

# same_state: succeeds if all nodes have applied alice's grant, and have the same state hash at the
# same index.
same_state() {
  local node json states=()
  for node in n1 n2 n3; do
    json=$(ask "$(url_of "$node")/v1/status") || return 1
    (($(field "$json" applied_index) >= now)) || return 1
    states+=("$(field "$json" applied_index) $(field "$json" state_hash)")
  done
  [[ ${states[0]} == "${states[1]}" && ${states[0]} == "${states[2]}" ]]
}

all_are_dead() {
  local pid
  for pid in "${pids[@]}"; do [[ ! $(arguments_of "$pid") ]] || return 1; done
}

# write_as HOLDER TOKEN: writes to the register, and stores the verdict in $outcome.
write_as() {
  find_leader
  showing "verdict code highest_token" curl -sSL -X PUT "$(url_of "$leader")/v1/registers/site" -d "{\"value\":\"by $1\",\"token\":$2}"
  outcome=$(got verdict)$(got code)
}

acquire_as_alice=(acquire --json --holder alice --ttl "$all_day" --request-id alice-1 jobs/site)

chapter "Three nodes with a short log"
if ! protected; then
  say "We first build a version of leasehold that counts tokens in the leader's memory. This may take a minute."
  use_mutant M2
fi
lab_cluster 3 --snapshot-threshold 50 --snapshot-interval 500ms --trailing-logs 16
say "" "After every 50 entries, each of these nodes saves its state in a snapshot file. It then discards all" \
  "but the last 16 entries of its log, which then grows again until the next snapshot."

chapter "One node misses 500 entries"
find_leader
late=$(a_follower)
must scripts/cluster.sh kill "$late"
find_leader
last=$(status_of "$leader" last_index)
say "The log of $late ends at entry $last or earlier. We now write 500 registers, which adds 500 entries:"
filter=true must curl -sSL --retry 5 -o /dev/null -X PUT "$(url_of "$leader")/v1/registers/parts/[1-500]" -d '{"value":"done"}' # prints nothing
say "Alice acquires a lease, and writes to a register with her token:"
showing "holder token" "$binary" "${acquire_as_alice[@]}"
hers=$(got token) now=$(got index)
expect_above "alice's token" 0 "$hers"
evidence "entries that $late has missed" $((now - last)) 500
protected || evidence "alice's token, counted in the memory of $leader" "$hers" 100
write_as alice "$hers"
expect "the verdict on alice's write" accepted "$outcome"
wait_until 30 entry_is_discarded || not_as_expected "the logs" "that they begin after entry $((last + 1))" "a longer log"
say "These are the oldest and the newest entry in the leader's log:"
showing "first last" curl -sS "$(url_of "$leader")/v1/log?limit=1"

predict "$late needs entry $((last + 1)) next, but no node has that entry any more. How does $late catch up?" \
  "It cannot catch up until an operator empties its data directory." \
  "The clients send their 500 requests again." \
  "*The leader sends it a snapshot instead of the entries."
your_turn "Start $late again." "scripts/cluster.sh start NODE starts a node that has crashed." \
  late_is_running scripts/cluster.sh start "$late"
wait_until 60 same_state || not_as_expected "the nodes" "the same state at the same index" "different states"
for node in n1 n2 n3; do
  showing "id applied_index state_hash" curl -sS "$(url_of "$node")/v1/status"
done
run grep -h 'Installed remote snapshot' "$LEASEHOLD_CLUSTER_DIR/$late.log"
evidence "snapshots sent to $late" "$(grep -c 'Installed' <<<"$output" || true)"
reveal "The leader sent its snapshot with the InstallSnapshot RPC, and then the entries that follow the" \
  "snapshot. $late never received most of the 500 entries, but the hash of its state is the same as on the" \
  "other nodes."

chapter "Kill all three nodes"
predict "All nodes are killed with kill -9, and then restarted. Who holds the lease afterwards?" \
  "Nobody holds it, because no node was left to remember it." \
  "*Alice holds it, with the same token." \
  "Alice holds it, but with a new token."
read -ra pids <<<"$(scripts/cluster.sh status | awk '$1 ~ /^n[1-3]$/ && $4 ~ /^[0-9]+$/ { printf "%s ", $4 }')"
asked=$(now_ms)
your_turn "Crash all three nodes. Their process IDs are ${pids[*]}." \
  "kill -9 PID PID PID ends several processes at the same time." \
  all_are_dead kill -9 "${pids[@]}"
[[ -e $LEASEHOLD_CLUSTER_DIR/n1.pid ]] || say "That was a graceful shutdown rather than a crash, but the nodes recover in the same way."
must scripts/cluster.sh start
find_leader
restarted=0
for node in n1 n2 n3; do (($(status_of "$node" uptime_ms) > $(now_ms) - asked)) || restarted=$((restarted + 1)); done
evidence "nodes that have begun anew" "$restarted" 3
say "Alice retries her request, with the same request ID:"
showing "holder token replayed" "$binary" "${acquire_as_alice[@]}"
expect "the holder" alice "$(got holder)"
expect "her token" "$hers" "$(got token)"
expect "the field replayed" true "$(got replayed)"
reveal "The leader had responded to alice only after her entry was committed, so the entry was on the disks" \
  "of a majority. Each node loaded its latest snapshot and applied the later entries again. That" \
  "restored the lease, its token and its request ID."

chapter "The next token"
say "Alice's process now hangs, so an operator revokes her lease:"
must "$binary" revoke --token "$hers" --reason "alice hangs" jobs/site
if protected; then
  predict "Alice had token $hers. Bob now acquires the lease. Which token does he get?" \
    "*He gets a token above $hers, because the log has continued." \
    "He gets token $hers, because it is the same lease." \
    "He gets a small token, because the count began again after the crash."
else
  predict "Alice had token $hers. This version counts tokens in the leader's memory. Which token does bob get?" \
    "He gets a token above $hers." \
    "He gets token $hers, because it is the same lease." \
    "*He gets a token below $hers."
fi
showing "holder token index" "$binary" acquire --json --holder bob --ttl "$all_day" jobs/site
his=$(got token)
expect "the holder" bob "$(got holder)"
if protected; then
  expect_above "bob's token" "$hers" "$his"
  reveal "A token is the index of the log entry that made the grant, and the log continued where it had" \
    "stopped. A counter in memory would have started again."
else
  expect_above "alice's token" "$his" "$hers"
  reveal "The counter was lost in the crash and started again, so bob's token $his is lower than alice's."
fi

chapter "Alice resumes"
say "Bob holds the lease, and writes to the register:"
write_as bob "$his"
bob=$outcome
say "Alice resumes without knowing that she was replaced, and also writes:"
write_as alice "$hers"
showing "value refused" curl -sSL "$(url_of "$leader")/v1/registers/site"
if protected; then
  expect "the verdict on bob's write" accepted "$bob"
  expect "the verdict on alice's late write" stale_token "$outcome"
  evidence "late writes refused" "$(got refused)"
  end_lab "A node that had missed log entries received a snapshot. After all nodes had crashed, the token still rose from $hers to $his, so fencing kept working."
fi
expect "the verdict on bob's write" stale_token "$bob"
expect "the verdict on alice's late write" accepted "$outcome"
evidence "writes refused to the holder of the lease" "$(got refused)"
end_lab "With a counter in memory, token $his was issued after token $hers. The register rejected the real holder and accepted the stale write."
