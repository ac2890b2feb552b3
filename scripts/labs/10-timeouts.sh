#!/usr/bin/env bash
# Lab 10: Timeouts. Slow the network down, and find a heartbeat timeout that is short but still safe.
#
# The measurements take about three minutes.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

delay=("$binary" fault delay --delay 120ms --jitter 40ms --direction out --for "$all_day" --server)
least=400 # ms: the slowest round trip, 320 ms, plus a fifth of the timeout
most=2000 # ms: the longest timeout that the student may choose, which limits the time for the test

is_slow() { [[ $(ask "$(url_of "$1")/v1/faults") == *'"fault":"delay"'* ]]; }
n3_is_slow() { is_slow n3; }

# slow NODE...: silently replaces the faults of these nodes with the lab's delay.
slow() {
  local node
  for node; do
    capture "$binary" fault heal --server "$(address_of "$node")"
    capture "${delay[@]}" "$(address_of "$node")"
    ((code == 0)) || not_as_expected "the delay on $node" "an active fault" "$output"
  done
}

# flags_for MS: prints the flags for this timeout.
flags_for() { echo "--heartbeat-timeout $1ms --election-timeout $1ms"; }

# stop_cluster: stops the nodes silently. They forget their flags and their faults.
stop_cluster() { capture scripts/cluster.sh stop; }

# alarms: prints how many times the nodes have timed out and tried to start an election.
alarms() { cat "$LEASEHOLD_CLUSTER_DIR"/n?.log | grep -c 'timeout reached' || true; }

# highest_term: prints the highest term of any node.
highest_term() {
  local node term highest=0
  for node in n1 n2 n3; do
    term=$(status_of "$node" term)
    ((${term:-0} <= highest)) || highest=$term
  done
  echo "$highest"
}

# watch_idle SECONDS: slows all links, observes the idle cluster, and sets $false_alarms and $new_terms.
watch_idle() {
  local alarms_before term_before
  slow n1 n2 n3
  sleep 1 # messages that were in flight when the delay began must arrive first
  alarms_before=$(alarms) term_before=$(highest_term)
  say "We watch the idle cluster for $1 s."
  sleep "$1"
  false_alarms=$(($(alarms) - alarms_before)) new_terms=$(($(highest_term) - term_before))
  say "  timeouts that expired: $false_alarms   new terms: $new_terms"
}

stopwatch_is_ready() { [[ $(worker_said stopwatch leads) ]]; }
has_new_outage() { (($(count_of stopwatch '^outage ') > seen)); }

# kill_leaders TIMES: kills and restarts the leader repeatedly. It stores the durations of the outages
# in $outages, in milliseconds and in ascending order.
kill_leaders() {
  local attempt measured=()
  say "We kill the leader $1 times, and measure each outage with \`leasehold stopwatch\`."
  start_worker stopwatch "$binary" stopwatch --heartbeat-timeout "${timeout}ms" >/dev/null
  wait_until 60 stopwatch_is_ready || not_as_expected "the stopwatch" "a leader" "none"
  # On a busy machine, the stopwatch can miss an outage.
  for ((attempt = 0; attempt < 2 * $1 && ${#measured[@]} < $1; attempt++)); do
    find_leader
    seen=$(count_of stopwatch '^outage ')
    capture scripts/cluster.sh kill "$leader"
    if wait_until 30 has_new_outage; then
      measured+=("$(worker_said stopwatch '^outage ' | tail -n 1 | grep -oE '[0-9]+ ms' | sed -n '1s/ ms//p')")
    fi
    capture scripts/cluster.sh start "$leader"
    slow "$leader"
  done
  end_worker stopwatch
  ((${#measured[@]} == $1)) || evidence "dead leaders" ${#measured[@]} "$1"
  read -ra outages <<<"$(printf '%s\n' "${measured[@]}" | sort -n | tr '\n' ' ')"
  say "  outages in ms: ${outages[*]}"
}

# timeout_is_chosen: succeeds if all nodes run with the same acceptable timeout, and sets $timeout.
timeout_is_chosen() {
  timeout=$(status_of n1 heartbeat_timeout_ms)
  [[ $timeout && $(status_of n2 heartbeat_timeout_ms) == "$timeout" && $(status_of n3 heartbeat_timeout_ms) == "$timeout" ]] &&
    ((timeout <= most))
}

chapter "Three nodes far from each other"
timeout=200
lab_cluster 3 --heartbeat-timeout ${timeout}ms --election-timeout ${timeout}ms
unset LEASEHOLD_SERVE_FLAGS # a killed node restarts with its saved flags
say "" "A follower tries to start an election if it has not heard from the leader for $timeout ms. Here this" \
  "is called the heartbeat timeout, and the Raft paper calls it the election timeout."

chapter "Slow the network down"
predict "Every message between the nodes will take 120 to 160 ms, and no node fails. How often will a node try to start an election in 15 s?" \
  "*Many times, because the heartbeats arrive too rarely." \
  "Once, and then the new leader stays." \
  "Never, because every message takes less than 200 ms."
must "${delay[@]}" "$(address_of n1)"
must "${delay[@]}" "$(address_of n2)"
your_turn "Delay the messages of n3 in the same way. Its address is $(address_of n3)." \
  "Use the command above with another --server." \
  n3_is_slow "${delay[@]}" "$(address_of n3)"
[[ ! $own_command ]] || say "The lab now sets exactly this delay on all three nodes, so that the results are comparable."
watch_idle 15
evidence "false alarms" "$false_alarms"
reveal "These were false alarms, because no node had failed. In hashicorp/raft, a leader sends the next" \
  "heartbeat only after the response to the previous one. The interval between heartbeats is therefore" \
  "a round trip, 240 to 320 ms, plus a pause of 10 to 20% of the timeout." \
  "Not every attempt begins a new term, because a node first asks whether it could win. That is" \
  "Pre-Vote, an extension of Raft. With another extension, a leader steps down by itself when it has" \
  "not heard from a majority for one timeout."
if ! protected; then
  evidence "new terms without a reason" "$new_terms"
  end_lab "With a timeout that is shorter than the round trip, healthy leaders are replaced again and again."
fi

chapter "Longer timeouts"
predict "A much longer timeout stops the false alarms. What does it cost?" \
  "It costs nothing." \
  "*The cluster needs longer to replace a leader that has crashed." \
  "Every request takes longer, because the leader waits for the timeout."
rows=()
for timeout in 400 1600; do
  stop_cluster
  show "scripts/cluster.sh stop; LEASEHOLD_SERVE_FLAGS='$(flags_for $timeout)' scripts/cluster.sh start"
  LEASEHOLD_SERVE_FLAGS=$(flags_for $timeout) capture scripts/cluster.sh start
  find_leader
  watch_idle 10
  kill_leaders 3
  rows+=("$(printf '%7d ms %15d %14d ms' $timeout "$false_alarms" "${outages[1]}")")
  say ""
done
say "   timeout    false alarms     median outage" "${rows[@]}"
reveal "A follower notices the silence after one to three timeouts. The votes and the new leader's first" \
  "entries then usually take several round trips. If the only node that can win has asked too early," \
  "it waits for up to two more timeouts. A short timeout also has a cost:" \
  "two nodes more often become candidates at the same time. Such a split vote makes an outage longer."

chapter "Your choice"
say "Choose a timeout that causes no false alarms and keeps the outages short."
while :; do
  stop_cluster
  max_time=40 your_turn "The cluster is stopped. Restart it with the heartbeat timeout of your choice, at most $most ms." \
    "LEASEHOLD_SERVE_FLAGS='--heartbeat-timeout Nms --election-timeout Nms' scripts/cluster.sh restart" \
    timeout_is_chosen env "LEASEHOLD_SERVE_FLAGS=$(flags_for 600)" scripts/cluster.sh restart
  say "The lab delays all messages again."
  watch_idle 20
  ((false_alarms > 0 && timeout <= least)) || break
  say "With $timeout ms, the nodes still suspect a healthy leader. Choose a longer timeout."
done
if ((false_alarms > 0)); then
  say "The network alone does not explain these false alarms, so the machine has probably stalled a node." \
    "A timeout needs a margin for such stalls."
fi
predict_number "With your timeout of $timeout ms, how many ms will the median outage after a leader crash last?"
kill_leaders 5
evidence "dead leaders" ${#outages[@]} 5
reveal_number "${outages[2]}" ms \
  "In theory, the timeout must exceed the slowest round trip, 320 ms, plus a fifth of the timeout" \
  "itself. That gives $least ms. In practice you add a margin, because processes and disks are sometimes" \
  "slow too, and you pay for that margin in every outage."
end_lab "With a timeout of $timeout ms, there were $false_alarms false alarms in 20 s, and a crashed leader was typically replaced within ${outages[2]} ms."
