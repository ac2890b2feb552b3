#!/usr/bin/env bash
# Lab 5: Partition, and two leaders. Isolate the leader and one follower while a request is in flight; then pause a leader until it is replaced.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

# cut_off NODE...: blocks all traffic between these nodes and the other nodes, in both directions.
cut_off() {
  local node rest others
  rest=$(private_nodes | grep -vxF "$(printf '%s\n' "$@")")
  others=$(json_string "${rest//$'\n'/,}")
  for node; do
    must curl -s "$(url_of "$node")/v1/faults" -d "{\"fault\":\"cut\",\"peers\":[${others//,/\",\"}],\"duration_ms\":600000}"
  done
}

# another_leads: succeeds if a node other than $leader leads a later term, and stores it in $next.
another_leads() { next=$(private_leader) && [[ $next != "$leader" ]] && ask --fail --output /dev/null "$(url_of "$next")/readyz"; }
await_another() { wait_until 20 another_leads || not_as_expected "the nodes that can reach each other" "a leader of their own" none; }

# status_of NODE FIELD
status_of() { field "$(ask "$(url_of "$1")/v1/status")" "$2"; }

# entry_of NODE INDEX: shows that log entry of the node, and sets $term and $kind.
entry_of() {
  run curl -s "$(url_of "$1")/v1/log?from=$2&limit=1"
  local entry=${output#*\"entries\"}
  term=$(field "$entry" term || true) kind=$(field "$entry" kind || true)
}

chapter "Start five nodes"
say "The nodes run in lab mode (--lab), so we can cut the links between them. A leader steps down if it" \
  "cannot reach a majority for 1 s."
lab_cluster 5 --heartbeat-timeout 1s --election-timeout 1s
companion=$(a_follower)
must curl -sL "$(url_of "$leader")/v1/acquire" -d "$(json_body jobs/report alice '"ttl_ms":3600000')"
alices=$(got token)

if ! protected; then
  chapter "Trust the old leader"
  say "A door admits the holder of the lease jobs/report. It reads the lease from the nearest node with" \
    "consistency=stale, because a stale read always succeeds."
  predict "The door, $leader and $companion are partitioned from the other three nodes. On the majority side, alice releases the lease and bob acquires it. Whom does the door admit?" \
    "bob" "*alice" "nobody"
  cut_off "$companion" "$leader"
  await_another
  must curl -sL "$(url_of "$next")/v1/release" -d "$(json_body jobs/report alice "\"token\":$alices")"
  must curl -sL "$(url_of "$next")/v1/acquire" -d "$(json_body jobs/report bob '"ttl_ms":3600000')"
  expect "the holder" bob "$(got holder)"
  wrong=0
  for node in "$leader" "$companion"; do
    run curl -s "$(url_of "$node")/v1/leases/jobs/report?consistency=stale"
    [[ $(got holder) != alice ]] || wrong=$((wrong + 1))
  done
  reveal "Alice has released the lease, but that log entry cannot reach this side of the partition, so the" \
    "door rejects bob. The same read without consistency=stale is refused:"
  run curl -s "$(url_of "$leader")/v1/leases/jobs/report"
  expect "the status of the default read" 503 "$(got status)"
  evidence "nodes that name the old holder while the new one has the lease" "$wrong" 2
  end_lab "A partitioned node can only report a past state."
fi

chapter "Partition the network while a request is in flight"
say "$leader is the leader. We partition $leader and $companion from the other three nodes. Immediately" \
  "afterwards, bob requests a lease from $leader."
predict "$leader still believes that it leads, and $companion follows it. What does bob get?" \
  "200: the lease, because two nodes have it on disk" \
  "307: a redirect to the other side" \
  "*504: the outcome is unknown"
committed=$(status_of "$leader" commit_index)
cut_off "$companion" "$leader"
run curl -s "$(url_of "$leader")/v1/acquire" -d "$(json_body jobs/late bob '"ttl_ms":3600000,"request_id":"bob-1"')"
in_flight=$(($(got status) == 504))
evidence "requests on their way when the cable was cut" "$in_flight"
late=$(status_of "$leader" last_index)
entry_of "$leader" "$late"
expect "the last entry of $leader" acquire "$kind"
late_term=$term
entry_of "$companion" "$late"
reveal "Entry $late is bob's acquire. $leader has stored it and sent it to $companion, but a commit needs" \
  "three of the five nodes. So the entry has no effect yet. $leader cannot withdraw it either, because" \
  "another node might have received it too."

chapter "The majority continues"
await_another
must scripts/cluster.sh status
must curl -sL "$(url_of "$next")/v1/acquire" -d "$(json_body jobs/early carol '"ttl_ms":3600000')"
expect "the holder" carol "$(got holder)"
minority=0
for node in "$leader" "$companion"; do
  (($(status_of "$node" commit_index) <= committed)) || not_as_expected "what $node has committed since the cut" nothing "something"
  [[ $(status_of "$node" last_index) != "$late" ]] || minority=$((minority + 1))
done
say "Three of five nodes are a majority: they have elected $next, which grants leases. $leader and" \
  "$companion have committed nothing since the partition began."
predict "The partition heals. $leader and $companion have bob's acquire as entry $late, but the other three nodes have a different entry there. What happens to bob's entry?" \
  "it is added at the end, and bob gets his lease late" \
  "*it is discarded" \
  "each side keeps its own entry"
for node in "$companion" "$leader"; do must curl -s -X DELETE "$(url_of "$node")/v1/faults"; done
truncated() { (($(status_of "$leader" term) > late_term && $(status_of "$leader" commit_index) > late)); }
wait_until 20 truncated || not_as_expected "the log of $leader" "the entries of $next" "its old entries"
entry_of "$leader" "$late"
expect_above "the term of entry $late at $leader" "$late_term" "$term"
run curl -sL "$(url_of "$next")/v1/requests/bob-1"
expect "what is known of bob's request" "[]" "${output//[[:space:]]/}"
reveal "All nodes now have the same entry $late, from term $term. Bob's entry is gone, and the cluster has" \
  "no record of his request. So 504 was the only correct response: if the entry had reached one more" \
  "node, it might have been committed. Bob can retry with the same request_id."
evidence "nodes that had to throw away what had no majority" "$minority"

chapter "Pause a leader"
leader=$(wait_for_leader 10) || not_as_expected "the cluster" "a leader" none
old_term=$(status_of "$leader" term)
say "$leader is now the leader. We pause its process, as can happen when a virtual machine is migrated or" \
  "starved of CPU. During the pause, dave requests a lease from it."
predict "The other nodes elect a new leader. Then $leader resumes. At that moment, how many nodes believe that they are the leader?" "one" "*two" "none"
must scripts/cluster.sh pause "$leader"
start_worker dave curl -q -s --noproxy '*' --max-time 60 -w '%{http_code}\n' "$(url_of "$leader")/v1/acquire" -d "$(json_body jobs/late dave '"ttl_ms":3600000')"
await_another
new_term=$(status_of "$next" term)
must scripts/cluster.sh resume "$leader"
gave_up() { grep "no longer the leader: term=$old_term\$" "$LEASEHOLD_CLUSTER_DIR/$leader.log"; }
wait_until 20 gave_up || not_as_expected "$leader" "it to step down" "no such log line"
run grep -hE "eader: term=($old_term|$new_term)( |\$)" "$LEASEHOLD_CLUSTER_DIR/$leader.log" "$LEASEHOLD_CLUSTER_DIR/$next.log"
elected=$(grep "leader: term=$new_term " "$LEASEHOLD_CLUSTER_DIR/$next.log")
gave_up=$(gave_up)
both=$(($(log_time "${gave_up%% *}") - $(log_time "${elected%% *}")))
reveal "For $both ms, two nodes believed that they were the leader. $leader could not know that it had been" \
  "replaced, because it was paused."
evidence "milliseconds with two crowns" "$both"

predict "Dave's request waited in the socket of $leader, which read it after resuming. Could $leader have granted him the lease?" \
  "yes, if it responded before it noticed the new leader" \
  "*no, however quick it was"
wait_until 30 worker_ended dave || not_as_expected "dave's request" "a response" none
run cat "$private_dir/dave.jsonl"
answer=$(tail -n 1 "$private_dir/dave.jsonl")
[[ $answer == 307 || $answer == 503 || $answer == 504 ]] || not_as_expected "the status of dave's request" "307, 503 or 504" "$answer"
reveal "A grant must be stored on three of the five nodes. Three nodes have already moved to the newer term," \
  "and they reject entries from an older term. Any two majorities share a node, so the old leader" \
  "cannot also have a majority."

end_lab "Two nodes may both believe that they are the leader, but only one has a majority and can grant leases."
