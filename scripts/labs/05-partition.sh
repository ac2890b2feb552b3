#!/usr/bin/env bash
# Lab 5: Partition, and two leaders. Cut the leader off from the majority while a request is in flight, and then pause a leader until it is replaced.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

leader_is_in_minority() { (($(cut_off_from "$leader" | wc -l) >= 3)); }
is_healed() {
  local node
  for node in $(private_nodes); do [[ ! $(cut_off_from "$node") ]] || return 1; done
}

# partition_by_student: lets the student cut the leader off. It stores that node in $old_leader, and
# the nodes on its side in $minority.
partition_by_student() {
  max_time=90 your_turn "Separate the leader and one follower from the other three nodes." \
    "scripts/cluster.sh partition NODE,NODE splits the network. NODE is an ID, leader or follower." \
    leader_is_in_minority scripts/cluster.sh partition leader,follower
  old_leader=$leader
  minority=$(private_nodes | grep -vxF "$(cut_off_from "$leader")")
}

# await_successor: waits until a node other than $old_leader leads, and stores it in $leader.
await_successor() { wait_until 60 has_successor || not_as_expected "the majority" "a new leader" none; }
has_successor() { leader=$(wait_for_leader 1) && [[ $leader != "$old_leader" ]]; }

# show_entries INDEX: shows that entry in the log of each node.
show_entries() {
  local node entry
  show "$(typed curl -sS "$(url_of n1)/v1/log?from=$1&limit=1")"
  say "The lab sends the same request to every node:"
  for node in $(private_nodes); do
    entry=$(pick "index term kind holder" "$(log_entry "$node" "$1")")
    say "  $node   ${entry:-no entry $1 yet}"
  done
}

# acquire_request HOLDER: stores the curl arguments of an acquire on $leader in $request.
acquire_request() {
  request=("$(url_of "$leader")/v1/acquire" -d "$(json_body jobs/late "$1" "\"ttl_ms\":$all_day_ms,\"request_id\":\"$1-1\"")")
}

# send_request: sends $request and prints the outcome. It runs as a worker.
send_request() { max_time=120 showing "code holder token" curl -sS "${request[@]}"; }

# await_response WORKER: shows the worker's request and the response, and sets $status.
await_response() {
  wait_until 120 worker_ended "$1" || not_as_expected "the request of $1" "a response" none
  end_worker "$1"
  worker_said "$1" .
  status=$(sed -n 's/^  HTTP \([0-9]*\).*/\1/p' "$private_dir/$1.jsonl")
}

chapter "Start five nodes"
lab_cluster 5 --heartbeat-timeout 2s --election-timeout 2s

if ! protected; then
  chapter "Trust the old leader"
  say "A door admits whoever holds the lease jobs/report. It reads the lease from the leader with" \
    "consistency=stale, because a stale read always succeeds. Alice holds the lease."
  showing "holder token" "$binary" acquire --json --holder alice --ttl "$all_day" jobs/report
  token=$(got token)
  predict "The door, the leader and one follower are cut off. On the other side, alice releases the lease and bob acquires it. Whom does the door admit?" \
    "It admits bob." \
    "*It admits alice." \
    "It admits nobody."
  before=restore_cluster partition_by_student
  await_successor
  must "$binary" release --holder alice --token "$token" jobs/report
  showing "holder token" "$binary" acquire --json --holder bob --ttl "$all_day" jobs/report
  expect "the holder" bob "$(got holder)"
  say "" "The minority reports:"
  wrong=0
  for node in $minority; do
    showing "holder token stale" curl -sS "$(url_of "$node")/v1/leases/jobs/report?consistency=stale"
    [[ $(got holder) != alice ]] || wrong=$((wrong + 1))
  done
  reveal "The entries of the release and of bob's grant cannot reach this side of the partition, so the door" \
    "admits alice and rejects bob. The same read without consistency=stale fails, which is safe:" ""
  showing code curl -sS "$(url_of "$old_leader")/v1/leases/jobs/report"
  expect "the status of the default read" 503 "$status"
  evidence "nodes that name the old holder while the new one has the lease" "$wrong"
  end_lab "A node on the minority side of a partition can only report a past state."
fi

# Bob's request must arrive after the cut, but before the leader steps down 2 s later. The student's
# command can take longer than that, so a worker watches for the cut while the command runs. If the
# command makes no such cut, the worker sends nothing, and the next attempt replaces it.
send_after_cut() { wait_until 90 leader_is_in_minority && send_request; }
prepare_bob() {
  if has_worker bob; then end_worker bob; fi
  restore_cluster
  acquire_request bob
  start_worker bob send_after_cut >/dev/null
}

chapter "Partition the network"
say "You will cut the leader and one follower off from the other three nodes. Immediately afterwards, the" \
  "lab sends an acquire for bob to that leader, which has not noticed the partition yet."
predict "What response does bob get?" \
  "200: he has the lease, because two nodes have stored his request." \
  "307: he is redirected to the other side." \
  "409: his request has definitely failed." \
  "*504: the outcome of his request is unknown."
before=prepare_bob partition_by_student
await_response bob
evidence "requests on their way when the cable was cut" $((${status:-0} == 504))
late=$(status_of "$old_leader" last_index)
entry=$(log_entry "$old_leader" "$late")
expect "the last entry of $old_leader" bob-1 "$(field "$entry" request_id || true)"
late_term=$(field "$entry" term)
reveal "$old_leader appended bob's acquire as entry $late, but could not replicate it to three of the five nodes. So" \
  "the entry is not committed. $old_leader cannot withdraw it either, because other nodes may have a copy." \
  "After 2 s without a majority, $old_leader stepped down. This extension is often called CheckQuorum."

chapter "Compare the two sides"
await_successor
showing "holder token term" "$binary" acquire --json --holder carol --ttl "$all_day" jobs/early
expect "the holder" carol "$(got holder)"
must scripts/cluster.sh status
show_entries "$late"
copies=0
for node in $minority; do
  (($(status_of "$node" commit_index) < late)) || not_as_expected "bob's entry on $node" "an uncommitted entry" "a committed entry"
  [[ $(log_entry "$node" "$late") != *'"bob-1"'* ]] || copies=$((copies + 1))
done
say "" "The majority has elected $leader, which granted carol a lease. The two sides disagree about entry $late." \
  "A node in the minority becomes a candidate when its timer expires, but it stays in term $late_term. Unlike" \
  "in the paper, a candidate first asks whether a majority would vote for it, and only then increases" \
  "its term. This extension is called Pre-Vote."

# logs_agree: succeeds if the minority has committed an entry at the index of bob's entry.
logs_agree() {
  local node
  for node in $minority; do (($(status_of "$node" commit_index) >= late)) || return 1; done
}

chapter "Heal the partition"
predict "The partition heals. What happens to bob's entry?" \
  "It moves to the end of the log, and bob gets his lease late." \
  "*It is overwritten by the majority's entry." \
  "It replaces the majority's entry, because it is older."
max_time=90 your_turn "End the partition." \
  "scripts/cluster.sh heal ends all injected faults." \
  is_healed scripts/cluster.sh heal
wait_until 60 logs_agree || not_as_expected "the log of $old_leader" "the entries of the majority" "its old entries"
show_entries "$late"
for node in $minority; do
  expect_above "the term of entry $late on $node" "$late_term" "$(field "$(log_entry "$node" "$late")" term)"
done
showing "name state holder" "$binary" get --json jobs/late
expect "the state of the lease that bob requested" free "$(got state)"
reveal "A follower deletes entries that conflict with the leader's log. Bob's entry was never committed, so" \
  "no grant was lost. But if a node with his entry had won the election, the entry would have been" \
  "committed later. $old_leader could not know which would happen, so 504 was the only correct response."
evidence "nodes that had to throw away what had no majority" "$copies"

chapter "Pause a leader"
say "The lab will pause the leader's process, as can happen when a virtual machine is migrated. During" \
  "the pause, dave sends an acquire to that node."
predict "The other nodes elect a new leader, and then the old leader resumes. What is its role at that moment?" \
  "It is a follower, because it had to step down before the election could end." \
  "It is a candidate, because its timer has expired." \
  "*It is still a leader, because it has not read any message yet."
restore_cluster
old_leader=$leader
old_term=$(status_of "$old_leader" term)
must scripts/cluster.sh pause "$old_leader"
acquire_request dave
start_worker dave send_request >/dev/null
await_successor
new_term=$(status_of "$leader" term)
must scripts/cluster.sh resume "$old_leader"
step_down_line() { grep "no longer the leader: term=$old_term\$" "$LEASEHOLD_CLUSTER_DIR/$old_leader.log"; }
wait_until 60 step_down_line || not_as_expected "$old_leader" "it to step down" "no such log line"
wait_until 120 worker_ended dave || not_as_expected "the request of dave" "a response" none
elected=$(grep "became the leader: term=$new_term " "$LEASEHOLD_CLUSTER_DIR/$leader.log")
stepped_down=$(step_down_line)
elected=${elected%% *} stepped_down=${stepped_down%% *}
say "" "The logs of the two nodes show:" \
  "  ${elected#*T}  $leader became the leader in term $new_term" \
  "  ${stepped_down#*T}  $old_leader stopped being the leader of term $old_term"
both=$(ms_between "$elected" "$stepped_down")
reveal "For $both ms, there were two leaders, in different terms. $old_leader could not know that it had been" \
  "replaced. Raft guarantees only that there is at most one leader per term."
evidence "milliseconds with two crowns" "$both"

predict "Dave's request waited in a socket, and $old_leader read it after resuming. Could $old_leader have granted him the lease?" \
  "*No, however quickly it had responded." \
  "Yes, if it had responded before it noticed the new leader."
await_response dave
[[ $status == 307 || $status == 503 || $status == 504 ]] || not_as_expected "the status of dave's request" "307, 503 or 504" "$status"
reveal "To commit a grant, $old_leader must replicate it to three of the five nodes. At least three nodes have voted" \
  "in term $new_term, and they reject entries from a leader of term $old_term. Any two majorities share a node, so the" \
  "old leader cannot commit anything. This is why a split brain is harmless in Raft."

end_lab "Two nodes may both believe that they are the leader, but only one has a majority and can grant leases."
