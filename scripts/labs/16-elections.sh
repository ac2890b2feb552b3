#!/usr/bin/env bash
# Lab 16: Elections by hand. Cause a split vote, and let a node with an old log ask for votes, without and with Pre-Vote.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
# shellcheck source=scripts/labs/manual.sh
source "$repo/scripts/labs/manual.sh"
begin_lab "$@"

# time_out_together TERM: makes n1 and n3 candidates in that term, each with one neighbor's vote.
time_out_together() {
  drive partition n1,n2
  must scripts/cluster.sh timeout n1
  await role n2 "follower $1"
  must scripts/cluster.sh timeout n3
  await role n4 "follower $1"
}

# expect_split TERM: checks that each candidate was refused by the other side, and that no log has grown.
expect_split() {
  await refusers n1 "n3 n4" "$1"
  await refusers n3 "n1 n2" "$1"
  await role n1,n3 "candidate $1"
  await terms n1,n2,n3,n4 1
  show_logs
}

chapter "Start five nodes without timers"
lab_cluster 5 --heartbeat-timeout 2s --election-timeout 2s
say "" "In manual mode, a node starts an election only when you make it time out. The elections follow" \
  "Figure 2 of the paper. Every log begins with one entry, the list of members."

chapter "Split the vote"
say "n5 crashes, and n1 and n3 time out at almost the same moment. A partition stands for a slow network:" \
  "each candidate reaches one neighbor first, and its other requests are delayed."
drive kill n5
time_out_together 2
predict "The delayed requests now arrive, so four of five nodes can reach each other. Who wins term 2?" \
  "n1 wins, because it timed out first." \
  "n3 wins, because its request is newer." \
  "*Nobody wins."
your_turn "Let the delayed requests arrive." "scripts/cluster.sh heal ends the partition." \
  nothing_is_cut scripts/cluster.sh heal
expect_split 2
reveal "A node votes only once in a term. Each candidate has two votes and needs three, because the crashed" \
  "node still counts as a member. Term 2 has no leader, and leaves no entry in any log."

if ! protected; then
  chapter "Time out together again"
  predict "All nodes use the same fixed timeout, so n1 and n3 time out together again. When is there a leader?" \
    "In term 3, because a new term frees all votes." \
    "In term 4, because a candidate gives up after two attempts." \
    "*Possibly never."
  for term in 3 4; do
    time_out_together "$term"
    drive heal
    expect_split "$term"
  done
  acquire_on n1 jobs/report alice 503
  reveal "A new term frees all votes, but the same timing splits them in the same way. Raft therefore chooses" \
    "each timeout at random, so that one candidate usually asks everyone before the next one wakes up."
  evidence "terms without a leader" $(($(status_of n1 term) - 1)) 3
  end_lab "With equal timeouts, a connected majority elected no leader in three terms. Nothing unsafe happened, but no client was served."
fi

a_node_has_timed_out() { has_reached n1 3 || has_reached n2 3 || has_reached n3 3 || has_reached n4 3; }

chapter "Break the tie"
say "Raft chooses each timeout at random, so one node usually times out well before the others."
your_turn "Make one of the nodes n1 to n4 time out first." "scripts/cluster.sh timeout NODE" \
  a_node_has_timed_out scripts/cluster.sh timeout n3
find_leader
await role "$leader" "leader 3"
drive start n5
await terms $all "1 3 3"
await commit_index $all 3
show_logs
say "In term 3, every node could vote again. Like every new leader, $leader has appended a no-op and a lead entry."

chapter "A candidate with an old log"
say "n5 is cut off, misses alice's grant, and times out."
drive isolate n5
acquire_on "$leader" jobs/report alice 200
token=$(got token)
await terms n1,n2,n3,n4 "1 3 3 3"
must scripts/cluster.sh timeout n5
await role n5 "candidate 4"
show_logs
predict "The network heals, and the requests of n5 arrive. Who is the leader afterwards?" \
  "n5 is, because it has the highest term." \
  "$leader still is, because n5 lacks an entry." \
  "*Nobody is."
your_turn "Reconnect n5." "scripts/cluster.sh heal ends the partition." \
  nothing_is_cut scripts/cluster.sh heal
await refusers n5 "n1 n2 n3 n4" 4
await role n1,n2,n3,n4 "follower 4"
await terms n5 "1 3 3"
evidence "votes refused to the candidate with the old log" "$(refusers n5 4 | wc -w | tr -d ' ')" 4
show_logs
acquire_on "$leader" jobs/report bob 503
reveal "All four nodes refused n5, because their logs are more up to date. This election restriction protects" \
  "alice's grant. But every node adopts a higher term when it sees one, so the healthy leader stepped" \
  "down. Clients must now wait for another election:" ""
must scripts/cluster.sh timeout n2
await terms $all "1 3 3 3 5 5"
await commit_index $all 6
showing "holder token" "$binary" get --json jobs/report
expect "the holder and the token" "alice $token" "$(got holder) $(got token)"

pre_votes() { records "$late" '"type":"sent"' '"rpc":"pre_vote"' "\"request_term\":$((term + 1))," | grep -c .; }
late_has_timed_out() { [[ $(status_of "$late" role) == candidate ]] && { pre_votes || has_reached "$late" $((term + 1)); }; }
late_has_caught_up() { [[ $(log_entry "$late" "$token") == *'"holder":"bob"'* ]]; }

chapter "The same with Pre-Vote"
say "Outside manual mode, the timers run, and the nodes use Pre-Vote: a node first asks whether it would" \
  "win an election, and increases its term only if a majority says yes."
predict "Again a follower is cut off, misses a grant, times out and returns. What happens to the leader?" \
  "It steps down, as before." \
  "*It remains the leader, in the same term."
drive restart --no-manual
find_leader
late=$(a_follower)
await role "$late" "follower $(status_of "$leader" term)"
drive isolate "$late"
term=$(status_of "$late" term)
showing "holder token" "$binary" acquire --json --holder bob --ttl "$all_day" jobs/backup
expect "the holder" bob "$(got holder)"
token=$(got token)
wait_until 60 late_has_timed_out || evidence "timeouts of $late" 0
await role "$late" "candidate $term"
evidence "requests for a pre-vote" "$(pre_votes)"
show_logs
drive heal
wait_until 60 late_has_caught_up || not_as_expected "entry $token of $late" "bob's grant" "$(log_entry "$late" "$token")"
# On a busy machine, the other nodes may have held an election of their own.
evidence "leaders that kept their term" "$([[ $(role "$leader") == "leader $term" ]] && echo 1 || echo 0)"
await terms $all "$(terms "$leader")"
show_logs
reveal "$late timed out, but no majority promised it a vote, so it stayed in term $term. When it returned, it had" \
  "no higher term with which to depose $leader, and simply received the entry that it had missed."

end_lab "One vote per term and the comparison of logs make elections safe. Random timeouts and Pre-Vote only keep the cluster available."
