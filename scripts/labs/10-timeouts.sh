#!/usr/bin/env bash
# Lab 10: Timeouts. Slow the network down, and find a heartbeat timeout that is short but still safe. Takes about five minutes.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

# slow NODE...: delays every message that these nodes send to other nodes by 120 to 160 ms.
slow() {
  local node
  for node; do
    must curl -s "$(url_of "$node")/v1/faults" -d '{"fault":"delay","delay_ms":120,"jitter_ms":40,"direction":"out","duration_ms":600000}'
  done
}

# with_timeout MS: restarts the cluster with this heartbeat timeout and slow links. It fails if no
# leader is elected.
with_timeout() {
  timeout=$1
  export LEASEHOLD_SERVE_FLAGS="--heartbeat-timeout $1ms --election-timeout $1ms"
  must scripts/cluster.sh stop
  show "LEASEHOLD_SERVE_FLAGS='$LEASEHOLD_SERVE_FLAGS' scripts/cluster.sh start"
  scripts/cluster.sh start || return 1
  slow n1 n2 n3 >/dev/null
  say "(The network delay is injected again.)"
}

# alarms: prints how many times the nodes have timed out and tried to start an election.
alarms() { cat "$LEASEHOLD_CLUSTER_DIR"/n?.log | grep -c 'timeout reached' || true; }
# highest_term: prints the highest term of any node.
highest_term() {
  local node term highest=0
  for node in $(private_nodes); do
    term=$(field "$(ask "$(url_of "$node")/v1/status" || true)" term) || continue
    ((term <= highest)) || highest=$term
  done
  echo "$highest"
}

# watch_idle SECONDS: observes the idle cluster, and sets $false_alarms and $new_terms.
watch_idle() {
  sleep 1 # let messages arrive that were in flight when the delay began
  local alarms_before term_before
  alarms_before=$(alarms) term_before=$(highest_term)
  must sleep "$1"
  false_alarms=$(($(alarms) - alarms_before)) new_terms=$(($(highest_term) - term_before))
}

# kill_leaders TIMES: kills the leader repeatedly, and stores the durations of the outages in
# $outages, in milliseconds and in ascending order.
kill_leaders() {
  local i killed
  start_worker stopwatch "$binary" stopwatch --heartbeat-timeout "${timeout}ms"
  measures() { [[ $(worker_said stopwatch leads) ]]; }
  wait_until 20 measures || not_as_expected "the stopwatch" "a leader" "none"
  show "for i in {1..$1}; do scripts/cluster.sh kill leader; $(typed "$binary") list; scripts/cluster.sh start; done"
  say "(After each restart, the network delay is injected again on the restarted node.)"
  for ((i = 1; i <= $1; i++)); do
    find_leader
    killed=$leader
    scripts/cluster.sh kill "$killed" >/dev/null
    "$binary" list --timeout 60s >/dev/null || true
    seen() { (($(count_of stopwatch '^outage ') >= i)); }
    wait_until 10 seen || not_as_expected "the stopwatch" "outage $i" "$(worker_said stopwatch '^outage')"
    must scripts/cluster.sh start >/dev/null
    slow "$killed" >/dev/null
    worker_said stopwatch '^outage ' | tail -n 1
  done
  end_worker stopwatch
  read -ra outages < <(worker_said stopwatch '^outage ' | grep -oE '[0-9]+ ms' | sed 's/ ms//' | sort -n | tr '\n' ' ') || true
}

# is_good MS: tests the timeout that the student has chosen, and prints the result.
is_good() {
  with_timeout "$1" || { say "With $1 ms, no leader is elected." && return 1; }
  watch_idle 30
  if ((false_alarms > 0)); then
    say "With $1 ms there were $false_alarms false alarms in 30 s."
    return 1
  fi
  kill_leaders 10
  median=${outages[4]}
  say "" "With $1 ms there was no false alarm in 30 s. Half of the ten failovers took $median ms or less, and the longest ${outages[9]} ms."
  ((median <= most))
}

chapter "Three nodes far from each other"
timeout=200
lab_cluster 3 --heartbeat-timeout ${timeout}ms --election-timeout ${timeout}ms
say "" "From now on, every message between the nodes takes 120 to 160 ms, as it would between continents."
slow n1 n2 n3

chapter "Watch an idle cluster"
predict "A follower waits ${timeout} ms for a heartbeat. A message takes 160 ms at most. No node fails. How many elections are there in 15 s?" \
  "none: 200 is more than 160" \
  "one, until the best node leads" \
  "*many"
watch_idle 15
reveal "Followers suspected a leader failure and tried to start an election $false_alarms times, and the" \
  "term rose by $new_terms. These were false alarms, because no node had failed. A leader sends the" \
  "next heartbeat only after the response to the previous one. So the interval between heartbeats is a" \
  "full round trip, 240 to 320 ms, plus a pause of 10 to 20% of the timeout."
evidence "false alarms" "$false_alarms"
if ! protected; then
  evidence "new terms without a reason" "$new_terms"
  end_lab "With a timeout shorter than the round trip, healthy leaders are replaced again and again."
fi

chapter "Longer timeouts"
predict "We double the timeout three times, and the false alarms stop. What does that cost?" \
  "nothing" \
  "every request takes longer" \
  "*it takes longer to detect a real leader crash"
rows=()
for ms in 400 800 1600; do
  say ""
  with_timeout $ms || not_as_expected "the cluster" "a leader" "none"
  watch_idle 10
  kill_leaders 3
  rows+=("$(printf '%10d ms %12d    %s' $ms "$false_alarms" "${outages[*]}")")
done
say "" "   timeout    false alarms    outages after a leader crash (ms)" "${rows[@]}"
reveal "A follower detects the crash after one to three timeouts. The votes and the new leader's first" \
  "entries then take several more round trips, regardless of the timeout."

chapter "Your choice"
most=4000
say "Choose a timeout that causes no false alarm in 30 s, and with which at least five of ten crashed" \
  "leaders are replaced within $most ms."
until
  predict_number "Which heartbeat timeout, in ms, is the smallest that is safe here?"
  is_good "${guess:-600}"
do
  [[ ! $yes ]] || not_as_expected "$timeout ms" "a timeout that is good enough" "one that is not"
  say "That is not good enough. Try another one."
done
evidence "dead leaders" ${#outages[@]} 10
say "In theory, the timeout must exceed the slowest round trip, 320 ms, plus a fifth of the timeout" \
  "itself. That gives 400 ms. Add a margin, because processes and disks are sometimes slow too." \
  "If one failover took much longer than the others, the cause was a split vote: two nodes became" \
  "candidates at the same time, and neither won."
end_lab "A timeout of $timeout ms is longer than a round trip plus the pause between heartbeats, and a crashed leader is typically replaced within $median ms."
