#!/usr/bin/env bash
# Lab 10: Timeouts. Slow the network down, and find a heartbeat timeout that is short and yet safe. Takes about five minutes.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

# slow NODE...: what they send to each other takes 120 to 160 ms from now on.
slow() {
  local node
  for node; do
    must curl -s "$(url_of "$node")/v1/faults" -d '{"fault":"delay","delay_ms":120,"jitter_ms":40,"direction":"out","duration_ms":600000}'
  done
}

# with_timeout MS: starts the cluster anew with this heartbeat timeout and slow links.
# Fails if nobody gets to lead.
with_timeout() {
  timeout=$1
  export LEASEHOLD_SERVE_FLAGS="--lab --heartbeat-timeout $1ms --election-timeout $1ms"
  must scripts/cluster.sh stop
  show "LEASEHOLD_SERVE_FLAGS='$LEASEHOLD_SERVE_FLAGS' scripts/cluster.sh start"
  scripts/cluster.sh start || return 1
  slow n1 n2 n3 >/dev/null
  say "(And the messages are slow again.)"
}

# alarms: how often a node has called for an election so far.
alarms() { cat "$LEASEHOLD_CLUSTER_DIR"/n?.log | grep -c 'timeout reached' || true; }
# highest_term: that any node knows.
highest_term() {
  local node term highest=0
  for node in $(private_nodes); do
    term=$(field "$(ask "$(url_of "$node")/v1/status" || true)" term) || continue
    ((term <= highest)) || highest=$term
  done
  echo "$highest"
}

# watch_idle SECONDS: leaves in $false_alarms and $new_terms what happens while nothing does.
watch_idle() {
  sleep 1 # for what was on its way when the links became slow
  local alarms_before term_before
  alarms_before=$(alarms) term_before=$(highest_term)
  must sleep "$1"
  false_alarms=$(($(alarms) - alarms_before)) new_terms=$(($(highest_term) - term_before))
}

# kill_leaders TIMES: leaves in $outages for how many ms nobody was served, from the
# shortest to the longest.
kill_leaders() {
  local i killed
  start_worker stopwatch "$binary" stopwatch --heartbeat-timeout "${timeout}ms"
  measures() { [[ $(worker_said stopwatch leads) ]]; }
  wait_until 20 measures || not_as_expected "the stopwatch" "a leader" "none"
  show "for i in {1..$1}; do scripts/cluster.sh kill leader; $(typed "$binary") list; scripts/cluster.sh start; done"
  say "(And each time the messages of the node that was dead are made slow again.)"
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

# is_good MS: tries the timeout that the reader has chosen, and tells what came of it.
is_good() {
  with_timeout "$1" || { say "With $1 ms nobody gets to lead." && return 1; }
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
lab_cluster 3 --lab --heartbeat-timeout ${timeout}ms --election-timeout ${timeout}ms
say "" "From now on every message between them takes 120 to 160 ms, as between two continents."
slow n1 n2 n3

chapter "Nothing happens"
predict "A follower waits for a sign of life for ${timeout} ms. A message takes 160 ms at most. No node fails. How many elections are there in 15 s?" \
  "none: 200 is more than 160" \
  "one, until the best node leads" \
  "*many"
watch_idle 15
reveal "A node took its leader for dead and called for an election $false_alarms times, and the term rose by $new_terms. Yet nothing was wrong." \
  "A leader sends the next heartbeat when the last one was answered. So what counts is not the way but the way and back:" \
  "240 to 320 ms, and then a pause of a tenth to a fifth of the timeout."
evidence "false alarms" "$false_alarms"
if ! protected; then
  evidence "new terms without a reason" "$new_terms"
  end_lab "With a timeout shorter than the round trip, healthy leaders are thrown out all the time."
fi

chapter "Longer timeouts"
predict "We double the timeout, and again, and again. There will be no more false alarms. What does that cost?" \
  "nothing" \
  "every request takes longer" \
  "*when a leader does die, it takes longer until somebody notices"
rows=()
for ms in 400 800 1600; do
  say ""
  with_timeout $ms || not_as_expected "the cluster" "a leader" "none"
  watch_idle 10
  kill_leaders 3
  rows+=("$(printf '%10d ms %12d    %s' $ms "$false_alarms" "${outages[*]}")")
done
say "" "   timeout    false alarms    nobody served for … ms, when the leader died" "${rows[@]}"
reveal "A follower notices after one to three timeouts. Then come the votes and the first entries of the new leader," \
  "several round trips, whatever the timeout is."

chapter "Your choice"
most=4000
say "Choose a timeout with which no follower takes a living leader for dead in 30 s," \
  "and with which half of ten dead leaders are replaced within $most ms."
until
  predict_number "Which heartbeat timeout, in ms, is the smallest that is safe here?"
  is_good "${guess:-600}"
do
  [[ ! $yes ]] || not_as_expected "$timeout ms" "a timeout that is good enough" "one that is not"
  say "That is not good enough. Try another one."
done
evidence "dead leaders" ${#outages[@]} 10
say "By calculation: the timeout has to be longer than the slowest round trip, 320 ms, and a fifth of itself. That is 400 ms." \
  "A little more is wise, because processes and disks have their slow moments, too." \
  "If one failover took much longer than the others: two nodes asked for votes at the same time, and nobody won."
end_lab "$timeout ms is longer than a round trip and a pause, and short enough to replace a dead leader within $median ms, as a rule."
