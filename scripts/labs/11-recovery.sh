#!/usr/bin/env bash
# Lab 11: Snapshot and recovery. A node misses 500 entries, then all nodes crash at once, and the tokens keep increasing.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

status_of() { field "$(ask "$(url_of "$1")/v1/status" || true)" "$2" || true; }

# first_in_log NODE: prints the index of the oldest entry in the node's log.
first_in_log() { field "$(ask "$(url_of "$1")/v1/log?limit=1" || true)" first || true; }

# all_at INDEX: succeeds if all nodes have applied that entry.
all_at() {
  local node
  for node in n1 n2 n3; do (($(status_of "$node" applied_index) >= $1)) || return 1; done
}

# same_state: succeeds if all nodes have the same state hash at the same index.
same_state() {
  local node json
  (($(for node in n1 n2 n3; do
    json=$(ask "$(url_of "$node")/v1/status")
    echo "$(field "$json" applied_index) $(field "$json" state_hash)"
  done | sort -u | wc -l) == 1))
}

chapter "Start three nodes that keep a short log"
if ! protected; then
  say "First we build a version of leasehold that counts tokens in the" \
    "leader's memory. This may take a minute."
  use_mutant M2
fi
say "Every 50 entries, a node saves its state in a snapshot file and discards" \
  "all but the last 16 entries of its log."
lab_cluster 3 --snapshot-threshold 50 --snapshot-interval 500ms --trailing-logs 16

chapter "One node misses 500 entries"
late=$(a_follower)
must scripts/cluster.sh kill "$late"
last=$(status_of "$leader" last_index)
say "$late is down, and its log ends at entry $last at most. Now we make 500" \
  "writes, each of which is a log entry:"
must curl -sL -o /dev/null -X PUT "$(url_of "$leader")/v1/registers/parts/[1-500]" -d '{"value":"done"}'
now=$(status_of "$leader" last_index)
evidence "entries that $late has missed" $((now - last)) 500
forgotten() { (($(first_in_log "$leader") > last + 1)); }
wait_until 20 forgotten || not_as_expected "the log of $leader" "one that begins after entry $((last + 1))" "$(first_in_log "$leader")"
run curl -s "$(url_of "$leader")/v1/log?limit=1"
say "See \"first\" and \"last\": the log of $leader begins with entry $(got first) now."

predict "$late needs entry $((last + 1)) next, but no node has that entry any more. How does it catch up?" \
  "it cannot: its data directory must be emptied first" \
  "the 500 writes are done again" \
  "*the leader sends it a snapshot instead of the entries"
must scripts/cluster.sh start "$late"
wait_until 20 all_at "$now" || not_as_expected "$late" "entry $now applied" "$(status_of "$late" applied_index)"
wait_until 10 same_state || not_as_expected "the state of the nodes" "one hash" "several"
must "$binary" status
run grep -h 'Installed remote snapshot' "$LEASEHOLD_CLUSTER_DIR/$late.log"
installed=$(grep -c 'Installed' <<<"$output" || true)
reveal "$leader sent its snapshot (the InstallSnapshot RPC), followed by the remaining log entries. $late" \
  "never received most of the 500 entries, but it has the same HASH at the" \
  "same APPLIED index as the other nodes."
evidence "snapshots sent to $late" "$installed"

chapter "Alice works"
find_leader
request=$(json_body jobs/site alice '"ttl_ms":600000,"request_id":"alice-1"')
run curl -sL "$(url_of "$leader")/v1/acquire" -d "$request"
before=$(got token)
expect_above "alice's token" 0 "$before"
protected || evidence "alice's token, counted in the memory of $leader" "$before" 100
say "She writes to a register, which rejects any token lower than the highest token it has seen."
run curl -sL -X PUT "$(url_of "$leader")/v1/registers/site" -d "{\"value\":\"by alice\",\"token\":$before}"
expect "the verdict on alice's write" accepted "$(got verdict)"

chapter "Kill all three"
predict "All nodes are killed with kill -9 and restarted. Who holds the lease afterwards?" \
  "nobody: no node was left to remember it" \
  "*alice, with the same token" \
  "alice, with a new token"
killed=$(now_ms) reborn=0
for node in n1 n2 n3; do must scripts/cluster.sh kill "$node"; done
must scripts/cluster.sh start 3
find_leader
for node in n1 n2 n3; do (($(status_of "$node" uptime_ms) > $(now_ms) - killed)) || reborn=$((reborn + 1)); done
evidence "nodes that have begun anew" "$reborn" 3
say "Alice retries with the same request ID:"
run curl -sL "$(url_of "$leader")/v1/acquire" -d "$request"
expect "the holder" alice "$(got holder)"
expect "her token" "$before" "$(got token)"
expect "whether it is the grant from before" true "$(got replayed)"
reveal "Every acknowledged write is on the disks of a majority. Each node loaded its latest snapshot and" \
  "replayed the later log entries. That restored the lease, its token $before and its request ID."

chapter "The next token"
find_leader
say "Now alice hangs. An operator revokes her lease, and bob acquires it."
must curl -sL "$(url_of "$leader")/v1/revoke" -d "{\"name\":\"jobs/site\",\"token\":$before,\"reason\":\"alice hangs\"}"
if protected; then
  predict "Alice had token $before. What will bob's token be?" "1: a new count" "$before, as it is the same lease" "*more than $before"
else
  predict "Alice had token $before. This leasehold counts tokens in the memory of the leader. What will bob's be?" "*a small number" "$before" "more than $before"
fi
run curl -sL "$(url_of "$leader")/v1/acquire" -d "$(json_body jobs/site bob '"ttl_ms":600000')"
after=$(got token)
expect "the holder" bob "$(got holder)"
if protected; then
  expect_above "bob's token" "$before" "$after"
  reveal "Bob has token $after. A token is the index of a log entry, and the log continued where it had" \
    "stopped. A counter in memory would have restarted at a number" \
    "lower than the register's highest token."
else
  expect_above "alice's token" "$after" "$before"
  reveal "Bob has token $after, which is lower than $before. The counter" \
    "was lost in the crash and started again."
fi

chapter "Alice resumes"
find_leader
say "Bob holds the lease and writes. Alice resumes without knowing" \
  "that she was replaced, and also writes."
run curl -sL -X PUT "$(url_of "$leader")/v1/registers/site" -d "{\"value\":\"by bob\",\"token\":$after}"
bob=$(got verdict)$(got code)
run curl -sL -X PUT "$(url_of "$leader")/v1/registers/site" -d "{\"value\":\"by alice, late\",\"token\":$before}"
alice=$(got verdict)$(got code)
if protected; then
  expect "the verdict on bob's write" accepted "$bob"
  expect "the verdict on alice's late write" stale_token "$alice"
  run curl -sL "$(url_of "$leader")/v1/registers/site"
  evidence "late writes refused" "$(got refused)"
  end_lab "A node that had missed log entries received a snapshot, and after all nodes crashed, the token still rose from $before to $after."
fi
say "The register's highest token is $before, so it accepts alice's stale write and rejects the real holder."
expect "the verdict on bob's write" stale_token "$bob"
expect "the verdict on alice's late write" accepted "$alice"
run curl -sL "$(url_of "$leader")/v1/registers/site"
evidence "writes refused to the holder of the lease" "$(got refused)"
end_lab "With a counter in memory, token $after was issued after token $before, and fencing rejected the wrong client."
