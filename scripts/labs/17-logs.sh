#!/usr/bin/env bash
# Lab 17: Logs by hand. Repair five different logs (Figure 7), and lose an entry that a majority has stored (Figure 8).
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
# shellcheck source=scripts/labs/manual.sh
source "$repo/scripts/labs/manual.sh"
begin_lab "$@"

# elect_n1: makes n1 the leader of term 2 in a new cluster.
elect_n1() {
  drive timeout n1
  await commit_index $all 3
}

start_over() {
  say "The lab starts a new cluster, so that the terms are the same as in the paper."
  drive stop
  drive wipe
  drive start 5 --manual
  elect_n1
}

# rejected NODE: prints prevLogIndex/prevLogTerm of the requests of term 5 that NODE has rejected.
rejected() {
  records n4 '"type":"response"' '"rpc":"append_entries"' '"request_term":5,' "\"peer\":\"$1\"" |
    sed -nE '/"(success|error)":/!s|.*"log_index":([0-9]+),"log_term":([0-9]+),.*|\1/\2|p' | uniq | paste -s -d ' ' -
}

# deleted NODE: prints the index from which the node has deleted conflicting entries, if it has.
deleted() { records "$1" '"stored":"delete"' | sed -n 's/.*"log_index":\([0-9]*\),.*/\1/p'; }

# entry_4 NODE: prints the kind of the entry about which Figure 8 is.
entry_4() { read_node "$1" '/v1/log?from=4&limit=1' | sed -n 's/.*"kind":"\([a-z]*\)".*/\1/p'; }

figure_7() {
  chapter "Figure 7: five different logs"
  say "n1 commits two grants that n5 misses. It cannot send carol's acquire to any node."
  drive limit n1 3 n5
  acquire_on n1 jobs/a alice 200
  acquire_on n1 jobs/b bob 200
  await commit_index n1,n2,n3,n4 5
  drive limit n1 5 n2,n3,n4
  acquire_on n1 jobs/c carol 504
  await terms n1 "1 2 2 2 2 2"
  say "" "n2 wins term 3, and sends its two entries to nobody."
  drive limit n2 3
  drive timeout n2
  await terms n2 "1 2 2 2 2 3 3"
  await role n1,n3,n4,n5 "follower 3"
  say "" "n3 wins term 4, and sends its entries only to n4."
  drive limit n3 3
  drive limit n3 7 n4
  drive timeout n3
  await terms n3,n4 "1 2 2 2 2 4 4"
  await role n1,n2,n4,n5 "follower 4"
  say "" "n4 wins term 5 with the votes of n3 and n5, and has not sent any entry yet."
  drive limit n4 3
  drive partition n3,n4,n5
  drive timeout n4
  await terms n4 "1 2 2 2 2 4 4 5 5"
  show_logs
  predict "n4 may now send everything to everyone. Which followers delete entries?" \
    "None, because a log only grows." \
    "*n1 and n2." \
    "All four, because the leader replaces their whole logs."
  your_turn "End the partition and the limits." "scripts/cluster.sh heal ends both." \
    nothing_is_cut scripts/cluster.sh heal
  await terms $all "1 2 2 2 2 4 4 5 5"
  await commit_index $all 9
  await deleted n1,n2 6
  await deleted n3,n4,n5 ""
  show_logs
  say "The trace of n4 lists the requests that were rejected, as prevLogIndex/prevLogTerm:"
  local node requests rejecting=0
  for node in n1 n2 n3 n5; do
    requests=$(rejected "$node" || true)
    say "  $node  ${requests:-none}"
    [[ ! $requests ]] || rejecting=$((rejecting + 1))
  done
  evidence "followers that failed the consistency check" "$rejecting" 3
  reveal "n4 first assumed that every log has entry 7 from term 4. After a rejection, it went back until the" \
    "logs matched. n1 and n2 then deleted their entries from index 6 on, including carol's acquire. None of" \
    "those entries was committed. n3 and n5 only lacked entries."
}

n4_has_compacted() { [[ $(status_of n4 snapshot_index) == 10 ]]; }
first_index() { read_node "$1" /v1/log | sed -n 's/^{"first":\([0-9]*\),.*/\1/p'; }

snapshot() {
  chapter "A snapshot instead of entries"
  say "n5 is cut off, and misses entry 10."
  drive isolate n5
  acquire_on n4 jobs/d dave 200
  your_turn "Replace the log of n4 with a snapshot." "scripts/cluster.sh compact NODE" \
    n4_has_compacted scripts/cluster.sh compact n4
  acquire_on n4 jobs/e erin 200
  predict "n5 has the entries 1 to 9. The leader has a snapshot up to 10, and entry 11. Which entries does n5 have after it has caught up?" \
    "It has 1 to 11." \
    "It has 1 to 9, and 11." \
    "*It has only 11."
  drive heal
  await commit_index n5 11
  await first_index n5 11
  await terms n5 5
  showing "first last" curl -sS "$(url_of n5)/v1/log"
  reveal "The leader no longer has entry 10, so it sent its snapshot. The snapshot covers everything that n5" \
    "had, so n5 discarded its log."
}

# figure_8: causes the steps (a) to (c), after which three nodes store alice's uncommitted acquire.
figure_8() {
  say "" "(a) n1 sends alice's acquire, entry 4, only to n2."
  drive limit n1 3 n3,n4,n5
  acquire_on n1 jobs/report alice 504
  await terms n1,n2 "1 2 2 2"
  say "" "(b) n1 crashes. n5 wins term 3 with the votes of n3 and n4, and appends its own entries 4 and 5."
  drive kill n1
  drive limit n5 3
  drive timeout n5
  await terms n5 "1 2 2 3 3"
  await role n2,n3,n4 "follower 3"
  show_logs
  say "(c) n5 crashes. n1 returns, loses term 3, wins term 4, and sends only entry 4 to n3."
  drive kill n5
  drive start n1
  drive limit n1 3
  drive limit n1 4 n2,n3
  drive timeout n1
  await refusers n1 "n3 n4" 3
  drive timeout n1
  await terms n1 "1 2 2 2 4 4"
  await terms n2,n3 "1 2 2 2"
  await role n2,n3,n4 "follower 4"
  await entry_4 n1,n2,n3 acquire
  show_logs
}

# n5_returns: crashes n1, and starts n5, which then loses term 4.
n5_returns() {
  say "n1 crashes, and n5 returns. It cannot win term 4, in which n1 already got a majority of the votes."
  drive kill n1
  drive start n5
  drive timeout n5
  await role n5 "candidate 4"
  show_logs
}

n5_has_timed_out() { has_reached n5 5; }
time_out_n5() {
  your_turn "Make n5 time out again." "scripts/cluster.sh timeout NODE" n5_has_timed_out scripts/cluster.sh timeout n5
}

# overwrite: causes step (d), in which n5 replaces alice's acquire on all nodes.
overwrite() {
  chapter "First ending: the entry is overwritten"
  n5_returns
  predict "n2 and n3 store alice's acquire, and n5 does not. Can n5 win term 5?" \
    "No, because n2 and n3 refuse a candidate that lacks one of their entries." \
    "*Yes, because its last entry has a higher term than theirs."
  time_out_n5
  await role n5 "leader 5"
  drive start n1
  await terms $all "1 2 2 3 3 5 5"
  await commit_index $all 7
  await entry_4 $all noop
  show_logs
  reveal "A voter compares only the last entries, and term 3 beats term 2. n5 has replaced entry 4 on every" \
    "node, although a majority had stored it. The lease is free, and bob acquires it:" ""
  acquire_on n5 jobs/report bob 200
  expect "bob's token" 8 "$(got token)"
}

chapter "Start five nodes without timers"
lab_cluster 5
say "" "In manual mode, you decide which node times out. \"limit n1 3 n5\" keeps n1 from sending entries above" \
  "index 3 to n5, and \"limit n1 3\" applies to all receivers. Every new leader appends two entries, a no-op" \
  "and a lead entry."
elect_n1
show_logs

if protected; then
  figure_7
  snapshot
fi

chapter "Figure 8: an old entry on a majority"
if protected; then start_over; fi
figure_8

if ! protected; then
  say "Alice does not wait for a commit. She reads the logs, and counts the copies of her acquire:"
  show "$(typed curl -sS "$(url_of n1)/v1/log?from=4&limit=1")"
  copies=0
  for node in n1 n2 n3 n4; do
    entry=$(pick "index term kind holder" "$(log_entry "$node" 4)")
    say "  $node   ${entry:-no entry 4}"
    [[ $entry != *alice ]] || copies=$((copies + 1))
  done
  evidence "nodes that stored the acquire" "$copies" 3
  say "$copies of 5 nodes store it, so she concludes that she holds the lease with token 4, and starts to work."
  overwrite
  end_lab "Alice and bob are both working. Alice assumed that an entry of an earlier term was committed, only because a majority had stored it."
fi

predict "Three of five nodes store alice's acquire, and one of them is the leader. Is the entry committed?" \
  "Yes, because a majority stores it." \
  "*No, not yet."
acquire_on n1 jobs/report bob 503
for node in n1 n2 n3; do
  showing "id last_index commit_index" curl -sS "$(url_of "$node")/v1/status"
  [[ $status ]] || evidence "responses from $node" 0
  expect_above "the index of alice's entry, compared with the commit index of $node" "$(got commit_index)" 4
done
reveal "A leader counts copies only for entries of its own term. Entry 4 is from term 2, and no entry of" \
  "term 4 has left n1. So n1 has committed nothing since its restart, and cannot serve clients yet."

overwrite
say "Alice was told that the outcome is unknown. She retries with the same request ID:"
acquire_on n5 jobs/report alice 409
expect "the holder" bob "$(got lease.holder)"

entry_5_is_sent() { [[ $(log_entry n2 5) && $(log_entry n3 5) ]]; }

chapter "Second ending: the entry is committed"
start_over
figure_8
say "This time, n1 gets one step further before it crashes."
your_turn "Let n1 send entry 5, its no-op from term 4, to n2 and n3." "scripts/cluster.sh limit NODE INDEX PEER,PEER" \
  entry_5_is_sent scripts/cluster.sh limit n1 5 n2,n3
await commit_index n1,n2,n3 5
n5_returns
predict "n5 times out again, and then n2 does. Alice got the same 504 as before. Who holds the lease in the end?" \
  "Nobody does, because n5 overwrites her acquire again." \
  "Nobody does, because a request that got an error has no effect." \
  "*Alice does."
time_out_n5
await refusers n5 "n2 n3" 5
must scripts/cluster.sh timeout n2
await role n2 "leader 6"
drive start n1
await commit_index $all 7
await terms $all "1 2 2 2 4 6 6"
await entry_4 $all acquire
show_logs
acquire_on n2 jobs/report bob 409
acquire_on n2 jobs/report alice 200
expect "alice's token, and the field replayed" "4 true" "$(got token) $(got replayed)"
reveal "When an entry of term 4 reached a majority, it was committed, and so were all entries before it. Every" \
  "majority now includes a node whose last entry beats that of n5. Alice has held the lease since then" \
  "without knowing it, and her retry returned the original grant."

end_lab "Alice got the same 504 twice. Once her acquire was lost, and once it was committed. Her retry with the same request ID told her who holds the lease."
