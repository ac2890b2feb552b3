#!/usr/bin/env bash
# Lab 1: Failover stopwatch. Kill the leader ten times, and measure for how long nobody is served.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

watch=stopwatch # the worker that measures at the moment
outages() { count_of "$watch" '^outage '; }
outages_above() { (($(outages) > $1)); }
# latest_outage: the line of the stopwatch about it.
latest_outage() { worker_said "$watch" '^outage ' | tail -n 1; }
latest_term() { latest_outage | sed 's/.* //'; }
wait_for_outage_after() {
  wait_until 15 outages_above "$1" || not_as_expected "the stopwatch" "one more outage" "$(worker_said "$watch" .)"
}

# kill_leader: kills it, waits until another one serves, and starts the dead one again.
kill_leader() {
  local before
  before=$(outages)
  must scripts/cluster.sh kill leader
  must "$binary" list
  wait_for_outage_after "$before"
  must scripts/cluster.sh start
}

chapter "Start three nodes"
lab_cluster 3

if ! protected; then
  chapter "A program that gives up"
  say "Alice works as long as she can renew her lease, and ends with the first renewal that fails."
  run curl -sL "$(url_of "$leader")/v1/acquire" -d "$(json_body jobs/site alice '"ttl_ms":4000')"
  expect "the holder" alice "$(got holder)"
  renewal="$(url_of "$(a_follower)")/v1/renew -d '$(json_body jobs/site alice "\"token\":$(got token)")'"
  start_worker alice bash -c "while curl -qsfL --noproxy '*' $renewal; do sleep 0.2; done"
  renewed() { (($(count_of alice '"token"') > 2)); }
  wait_until 10 renewed || not_as_expected "alice" "renewals" "$(worker_said alice .)"
  predict "The leader dies by kill -9. What becomes of alice's lease, and of her work?" \
    "she keeps the lease, and works on" \
    "she loses the lease, so she stops" \
    "*she keeps the lease, and stops"
  must scripts/cluster.sh kill leader
  wait_until 10 worker_ended alice || not_as_expected "alice" "her end" "she goes on"
  ended=$(now_ms)
  must "$binary" get jobs/site
  [[ $output == *alice* ]] || not_as_expected "the holder" alice "$output"
  reveal "For about a second nobody could renew. No lease is lost by that: the new leader gives each its full time again." \
    "But alice took \"not now\" for \"no\". Now she does not work, and bob cannot before her lease runs out:"
  must "$binary" acquire --holder bob --wait 30s jobs/site
  idle=$(($(now_ms) - ended))
  must "$binary" get jobs/site
  evidence "leases that ran out while their holder was well" "$(grep -c '^last .* expired' <<<"$output" || true)"
  evidence "ms in which nobody worked" "$idle"
  end_lab "The cluster was back after a second. The work stood still until the TTL was over, because a program gave up at the first error."
fi

chapter "Start a stopwatch"
say "It sends a request that needs a majority every 2 ms, and reports each gap between the responses." \
  "Alice holds a lease meanwhile, and renews it."
start_worker alice "$binary" hold --json --holder alice --ttl 10s jobs/site
start_worker stopwatch "$binary" stopwatch
holds() { [[ $(worker_said alice '"held"') ]]; }
runs() { [[ $(worker_said "$watch" leads) ]]; }
wait_until 10 holds || not_as_expected "alice" "a lease" "$(worker_said alice .)"
wait_until 10 runs || not_as_expected "the stopwatch" "a leader" "$(worker_said stopwatch .)"
token=$(field "$(worker_said alice '"held"')" token)

chapter "Kill the leader"
predict_number "The leader dies by kill -9. For how many milliseconds will nobody be served?"
kill_leader
latest_outage
[[ $(latest_outage) =~ ([0-9]+)\ ms ]] || not_as_expected "the stopwatch" "a time" "$(latest_outage)"
reveal_number "${BASH_REMATCH[1]}" ms "One commit takes a few milliseconds. So what took so long?"

predict "What did the other two nodes wait for?" \
  "for the dead one to come back" \
  "for alice's lease to run out" \
  "*for their own clocks"
signs="[0-9:.]+Z .*(last-leader-id=n.|since we have a leader|election won: term=$(latest_term))"
show "grep -hoE '$signs' $LEASEHOLD_CLUSTER_DIR/n?.log | sort | sed -n '1,/won/p'"
grep -hoE "$signs" "$LEASEHOLD_CLUSTER_DIR"/n?.log | sort | sed -n '1,/won/p'
reveal "In the Raft paper, a follower cannot tell a crashed leader from one that is slow, or behind a broken switch." \
  "So each follower waits until it has heard nothing for a heartbeat timeout, 500 ms. It looks when its timer runs out," \
  "which takes 500 to 1000 ms and is drawn anew each time. And whoever notices first gets no vote from one that has not noticed."

chapter "Nine times more"
predict "Alice has token $token. How often will she lose her lease in ten changes of leader?" "ten times" "*never" "whenever it takes longer than usual"
show "for i in {2..10}; do scripts/cluster.sh kill leader; $(typed "$binary") list; scripts/cluster.sh start; done"
for ((i = 2; i <= 10; i++)); do
  kill_leader >/dev/null
  latest_outage
done
run curl -sL "$(url_of "$(wait_for_leader 10)")/v1/leases/jobs/site"
expect "the holder" alice "$(got holder)"
expect "her token" "$token" "$(got token)"
renewals=$(got renewals)
expect "how often alice lost it" 0 "$(count_of alice '"lost"')"
reveal "The lease is in the log of the others, with its token. Each new leader gives it its full time again," \
  "and alice's client asks until it has an answer. She renewed it $renewals times."

chapter "Ten samples and a curve"
say "Stop the stopwatch. It shows what it has measured beside what can be computed from the timers alone:"
must kill "${workers[stopwatch]}"
end_worker stopwatch
end_worker alice
worker_said stopwatch . | sed -n '/^outages/,$p'
terms=$(worker_said stopwatch '^outage ' | grep -o 'to n. in term [0-9]*' | sort -u | wc -l)
evidence "outages" "$(count_of stopwatch '^outage ')" 10
evidence "new terms" $((terms)) 10 # wc of macOS prints spaces
expect "the outages beyond the bound of docs/GUARANTEES.md" "all within" "$(sed -n 's/^bound.*ms, //p' "$private_dir/stopwatch.jsonl")"
result="Ten leaders died, and the others each time waited for their timers to run out. Alice kept her lease and token $token."
[[ $("$binary" serve --help) == *--fast-failover* ]] || end_lab "$result" # an older version

chapter "Turn fast failover on"
say "When a process crashes, its kernel closes its connections and refuses new ones. With fast failover, the followers" \
  "start the election as soon as a majority of the nodes has seen that. It is the default outside scripts/cluster.sh."
must env LEASEHOLD_SERVE_FLAGS=--fast-failover scripts/cluster.sh restart
watch=fast
start_worker fast "$binary" stopwatch
wait_until 10 runs || not_as_expected "the stopwatch" "a leader" "$(worker_said fast .)"
early_sign='the leader refuses connections from a majority'
early_elections() { cat "$LEASEHOLD_CLUSTER_DIR"/n?.log | grep -c "$early_sign" || true; }

predict "One leader is killed, and a later one is frozen with SIGSTOP. Which of them is replaced without waiting for the timers?" \
  "both" "*only the killed one" "only the frozen one"
# On a machine that stalls, the timers may be first. The logs show what happened, so no speed is checked.
for ((i = 1; i <= 3; i++)); do
  kill_leader
  latest_outage
  (($(early_elections) == 0)) || break
done
show "grep -h '$early_sign' $LEASEHOLD_CLUSTER_DIR/n?.log"
grep -h "$early_sign" "$LEASEHOLD_CLUSTER_DIR"/n?.log || true
early=$(early_elections)
evidence "elections that started early after a crash" "$early"

find_leader
before=$(outages)
must scripts/cluster.sh pause "$leader"
wait_for_outage_after "$before"
latest_outage
expect "the elections that started early after the pause" 0 $(($(early_elections) - early))
must scripts/cluster.sh resume "$leader"
end_worker fast
reveal "A crash is announced, but silence is not. The connections of a frozen process stay open, and a machine without power" \
  "or behind a broken switch sends nothing at all. Only the timers detect those failures, so a TTL must still outlast them."
end_lab "$result Fast failover shortened the outage after a crash, but not after a pause."
