#!/usr/bin/env bash
# Lab 1: Failover stopwatch. Crash the leader, and measure how long the cluster is unavailable.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

# start_stopwatch [OPTION...]: starts a new stopwatch, so that it counts nothing that happened during a prompt.
start_stopwatch() {
  if has_worker stopwatch; then end_worker stopwatch; fi
  start_worker stopwatch "$binary" stopwatch "$@"
  wait_until 30 grep -q leads "$private_dir/stopwatch.jsonl" || not_as_expected "the stopwatch" "a leader" "none"
}

# A gap is a line of the stopwatch about a change of leader: an outage or a handover.
gap_pattern='^(outage|handover) '
gaps() { count_of stopwatch "$gap_pattern"; }
gaps_above() { (($(gaps) > $1)); }

# await_gap COUNT: waits for more than COUNT gaps. It prints the latest gap and stores it in $gap.
await_gap() {
  wait_until 60 gaps_above "$1" || not_as_expected "the stopwatch" "a new leader" "none"
  gap=$(worker_said stopwatch "$gap_pattern" | tail -n 1)
  say "  $gap"
}

# crash_leader: kills the leader, waits for a new leader, and restarts the killed node. It prints
# only the gap.
crash_leader() {
  local earlier
  find_leader
  earlier=$(gaps)
  must scripts/cluster.sh kill "$leader" >/dev/null
  await_gap "$earlier"
  must scripts/cluster.sh start >/dev/null
}

prepare_crash() {
  restore_cluster
  start_stopwatch --for 2m # it must not keep running if the student's command does not crash the leader
  find_leader
  cat "$LEASEHOLD_CLUSTER_DIR"/n?.log >"$private_dir/earlier-lines"
}
leader_is_down() { ! listening "$((LEASEHOLD_BASE_PORT + ${leader#n}))"; }

# election_lines: prints the log lines about the election that followed the latest prepare_crash.
election_lines() {
  local time node message
  grep -hE "last-leader-id=$leader|since we have a leader|election won" "$LEASEHOLD_CLUSTER_DIR"/n?.log |
    grep -vxFf "$private_dir/earlier-lines" | LC_ALL=C sort | tail -n 6 |
    while read -r time _ node message; do
      say "  ${time#*T}  ${node%%.*}  ${message%%:*}"
    done
}

early_sign='the leader refuses connections from a majority'
early_elections() { cat "$LEASEHOLD_CLUSTER_DIR"/n?.log | grep -c "$early_sign" || true; }

# only_leader: shortens the output of cluster.sh to the line that names the leader.
only_leader() { grep ' leads at ' || true; }

alice_said() { [[ $(worker_said alice "$1") ]]; }

chapter "Start three nodes"
lab_cluster 3

if ! protected; then
  chapter "A program that gives up"
  say "Alice's program holds a lease with a TTL of 5 s, and renews it five times per second. It works as" \
    "long as the renewals succeed, and exits at the first error."
  predict "The leader crashes. What happens to alice's lease and to her work in the next two seconds?" \
    "She keeps the lease and continues to work." \
    "She loses the lease and stops working." \
    "*She keeps the lease but stops working."
  showing "holder token" "$binary" acquire --json --holder alice --ttl 5s jobs/site
  token=$(got token)
  expect_above "alice's token" 0 "$token"
  find_leader
  start_worker alice bash -c 'while "$@"; do sleep 0.2; done' renew curl -qsSfL --noproxy 127.0.0.1 \
    "$(url_of "$(a_follower)")/v1/renew" -d "$(json_body jobs/site alice "\"token\":$token")"
  wait_until 20 alice_said '"token"' || evidence "renewals before the crash" 0
  must scripts/cluster.sh kill "$leader"
  wait_until 30 worker_ended alice || not_as_expected "alice" "her program to exit" "a running program"
  ended=$(now_ms)
  say "Alice's program has exited. The new leader reports:"
  showing "state holder token" "$binary" get --json jobs/site
  [[ $(got holder) == alice ]] || evidence "leases that outlasted the failover" 0
  reveal "For about a second, no renewal could succeed. That does not end any lease, because the new leader" \
    "restarts every TTL. But alice treated a temporary error as a permanent one. She has stopped working," \
    "and bob cannot start until her lease expires:" ""
  showing "holder token" "$binary" acquire --json --holder bob --ttl "$all_day" --wait 1m jobs/site
  expect "the next holder" bob "$(got holder)"
  idle=$(($(now_ms) - ended))
  capture "$binary" get --json jobs/site
  evidence "leases that ran out while their holder was well" "$(grep -c '"how":"expired"' <<<"$output" || true)"
  evidence "ms in which nobody worked" "$idle"
  end_lab "The cluster recovered after one election. No work was done until the TTL had passed, $idle ms in total, because the program gave up at the first error."
fi

chapter "Crash the leader"
say "A stopwatch will send a request that needs a quorum every 2 ms, and report the gap in the responses." \
  "One commit takes a few milliseconds. The nodes have a heartbeat timeout of 500 ms, which is the name" \
  "that hashicorp/raft uses for the election timeout of the paper."
predict_number "The leader crashes. For how many milliseconds is the cluster unavailable?"
max_time=90 before=prepare_crash your_turn "Crash the leader." \
  "scripts/cluster.sh kill NODE crashes a node with kill -9. NODE is an ID, leader or follower." \
  leader_is_down scripts/cluster.sh kill leader
await_gap 0
if [[ $gap == handover* ]]; then
  say "Your command let the leader shut down and hand over to another node. A crash gives it no time for" \
    "that, so the lab repeats the step with kill -9."
  prepare_crash
  must scripts/cluster.sh kill "$leader"
  await_gap 0
fi
election=$(election_lines) || evidence "log lines about the election" 0
end_worker stopwatch
filter=only_leader must scripts/cluster.sh start "$leader"
duration='([0-9]+) ms'
[[ $gap =~ $duration ]] || not_as_expected "the stopwatch" "a duration" "$gap"
reveal_number "${BASH_REMATCH[1]}" ms

predict "What took most of that time?" \
  "*The followers waited for their timers." \
  "The new leader copied the log to its follower." \
  "The two followers exchanged votes."
say_path "The nodes logged these lines, in $LEASEHOLD_CLUSTER_DIR/n?.log:"
say "$election"
reveal "Nothing tells a follower whether a silent leader has crashed or is only slow, so a timeout is a" \
  "guess. A follower gives up on the leader after 500 ms of silence, but it checks only at random" \
  "intervals of 500 to 1000 ms. The first follower that notices usually cannot win yet. It first asks" \
  "whether the others would vote for it, and a node refuses while it still believes in the leader." \
  "This step is called Pre-Vote, and it is an extension of the algorithm in the paper."

chapter "Ten crashes in a row"
say "Alice will hold a lease with a TTL of 10 s and renew it, while the leader crashes ten times."
predict "What happens to alice's lease?" \
  "*She keeps the lease, and her token stays the same." \
  "She keeps the lease, but gets a new token from each leader." \
  "She loses the lease at the first crash."
restore_cluster
start_worker alice "$binary" hold --json --holder alice --ttl 10s jobs/site
wait_until 30 alice_said '"event":"held"' || not_as_expected "alice" "a lease" "none"
show_worker alice '"event":"held"' token
token=$(field "$(worker_said alice '"event":"held"')" token)
start_stopwatch
say "The lab now crashes the leader, waits for a new leader and restarts the crashed node, ten times."
for ((i = 1; i <= 10; i++)); do crash_leader; done
end_worker stopwatch
showing "holder token renewals" "$binary" get --json jobs/site
if alice_said '"event":"lost"'; then
  say "Alice could not renew for a whole TTL, because this machine is too busy."
  evidence "leases that outlasted the failovers" 0
fi
expect "the holder" alice "$(got holder)"
expect "her token" "$token" "$(got token)"
end_worker alice
reveal "Her grant is a committed entry, so every new leader has it. Each new leader restarts the TTL, and" \
  "her client retries a renewal until it gets a response."
evidence "outages" "$(count_of stopwatch '^outage ')" 10
terms=$(worker_said stopwatch '^outage ' | grep -o 'to n. in term [0-9]*' | sort -u | wc -l)
evidence "new terms" $((terms)) 10 # wc on macOS prints spaces

chapter "Compare with the timers"
say "The stopwatch compares its measurements with the distribution that follows from the random timers" \
  "alone. Ten samples only roughly match a distribution, and a busy machine adds delays." ""
worker_said stopwatch . | sed -n '/^outages/,$p' | grep -v '^bound'

chapter "Turn fast failover on"
say "Fast failover is an extension in leasehold: an election starts as soon as a majority of the nodes" \
  "reports that it has lost the leader. So far, scripts/cluster.sh has turned it off."
predict "One leader is crashed with kill -9, and the next is paused with kill -STOP. Which of them is replaced in less than a heartbeat timeout?" \
  "Both are replaced that quickly." \
  "*Only the crashed leader is replaced that quickly." \
  "Only the paused leader is replaced that quickly."
restore_cluster
filter=only_leader must env LEASEHOLD_SERVE_FLAGS=--fast-failover scripts/cluster.sh restart
start_stopwatch
earlier_elections=$(early_elections)
# On a machine that stalls, the timers may come first. The logs show what happened, so no speed is checked.
for ((i = 1; i <= 3; i++)); do
  say "The lab crashes the leader, and restarts it after the election."
  crash_leader
  (($(early_elections) == earlier_elections)) || break
done
evidence "elections that started early after a crash" $(($(early_elections) - earlier_elections))

find_leader
earlier_elections=$(early_elections) earlier_gaps=$(gaps)
must scripts/cluster.sh pause "$leader"
await_gap "$earlier_gaps"
expect "the elections that skipped the timeout after the pause" "$earlier_elections" "$(early_elections)"
must scripts/cluster.sh resume "$leader"
end_worker stopwatch
reveal "The kernel closes the connections of a crashed process and refuses new ones. The connections of a" \
  "paused process stay open, and a machine without power or network sends nothing at all. In those" \
  "cases the followers must wait for one heartbeat timeout, and fast failover saves only the random" \
  "part of the wait. A TTL must still be longer than such a failover."
result="After each crash, the followers waited for their timers. Alice kept her lease and her token."
end_lab "$result Fast failover skipped the heartbeat timeout after a crash, but not after a pause."
