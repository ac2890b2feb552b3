#!/usr/bin/env bash
# Lab 1: Failover stopwatch. Kill the leader ten times, and measure how long the cluster is unavailable.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

watch=stopwatch # the name of the worker that is currently measuring
outages() { count_of "$watch" '^outage '; }
outages_above() { (($(outages) > $1)); }
# latest_outage: prints the stopwatch's line about the latest outage.
latest_outage() { worker_said "$watch" '^outage ' | tail -n 1; }
latest_term() { latest_outage | sed 's/.* //'; }
wait_for_outage_after() {
  wait_until 15 outages_above "$1" || not_as_expected "the stopwatch" "one more outage" "$(worker_said "$watch" .)"
}

# kill_leader: kills the leader, waits for a new leader, and restarts the killed node.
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
  say "Alice's program works as long as it can renew her lease, and exits when a renewal fails."
  run curl -sL "$(url_of "$leader")/v1/acquire" -d "$(json_body jobs/site alice '"ttl_ms":4000')"
  expect "the holder" alice "$(got holder)"
  renewal="$(url_of "$(a_follower)")/v1/renew -d '$(json_body jobs/site alice "\"token\":$(got token)")'"
  start_worker alice bash -c "while curl -qsfL --noproxy '*' $renewal; do sleep 0.2; done"
  renewed() { (($(count_of alice '"token"') > 2)); }
  wait_until 10 renewed || not_as_expected "alice" "renewals" "$(worker_said alice .)"
  predict "The leader is killed with kill -9. What happens to alice's lease and to her work?" \
    "she keeps the lease, and continues to work" \
    "she loses the lease, so she stops" \
    "*she keeps the lease, but stops working"
  must scripts/cluster.sh kill leader
  wait_until 10 worker_ended alice || not_as_expected "alice" "her program to exit" "a running program"
  ended=$(now_ms)
  must "$binary" get jobs/site
  [[ $output == *alice* ]] || not_as_expected "the holder" alice "$output"
  reveal "For about a second, no renewal could succeed. That does not cost any lease, because the new leader" \
    "restarts every TTL. But alice treated a temporary error as a permanent one. Now she has stopped" \
    "working, and bob cannot start until her lease expires:"
  must "$binary" acquire --holder bob --wait 30s jobs/site
  idle=$(($(now_ms) - ended))
  must "$binary" get jobs/site
  evidence "leases that ran out while their holder was well" "$(grep -c '^last .* expired' <<<"$output" || true)"
  evidence "ms in which nobody worked" "$idle"
  end_lab "The cluster recovered after a second. No work was done until the TTL had passed, because the program gave up at the first error."
fi

chapter "Start a stopwatch"
say "The stopwatch sends a request that needs a quorum every 2 ms, and reports each gap between the" \
  "responses. Meanwhile, alice holds a lease and renews it."
start_worker alice "$binary" hold --json --holder alice --ttl 10s jobs/site
start_worker stopwatch "$binary" stopwatch
holds() { [[ $(worker_said alice '"held"') ]]; }
runs() { [[ $(worker_said "$watch" leads) ]]; }
wait_until 10 holds || not_as_expected "alice" "a lease" "$(worker_said alice .)"
wait_until 10 runs || not_as_expected "the stopwatch" "a leader" "$(worker_said stopwatch .)"
token=$(field "$(worker_said alice '"held"')" token)

chapter "Kill the leader"
predict_number "The leader is killed with kill -9. For how many milliseconds will the cluster be unavailable?"
kill_leader
latest_outage
[[ $(latest_outage) =~ ([0-9]+)\ ms ]] || not_as_expected "the stopwatch" "a time" "$(latest_outage)"
reveal_number "${BASH_REMATCH[1]}" ms "One commit takes a few milliseconds. So what took so long?"

predict "What did the other two nodes wait for?" \
  "for the crashed node to restart" \
  "for alice's lease to expire" \
  "*for their own timers"
signs="[0-9:.]+Z .*(last-leader-id=n.|since we have a leader|election won: term=$(latest_term))"
show "grep -hoE '$signs' $LEASEHOLD_CLUSTER_DIR/n?.log | sort | sed -n '1,/won/p'"
grep -hoE "$signs" "$LEASEHOLD_CLUSTER_DIR"/n?.log | sort | sed -n '1,/won/p'
reveal "In the Raft paper, a follower cannot distinguish a crashed leader from a slow leader or a network" \
  "failure. So each follower waits until it has heard nothing for one heartbeat timeout, 500 ms. It" \
  "checks this whenever its timer fires, at random intervals of 500 to 1000 ms. The first follower that" \
  "notices cannot win yet. Before an election, it asks whether the others would vote for it (a" \
  "pre-vote), and a follower refuses as long as it believes that the leader is alive."

chapter "Nine more crashes"
predict "Alice has token $token. How often will she lose her lease in ten leader changes?" "ten times" "*never" "whenever it takes longer than usual"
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
reveal "The lease and its token are in the log of the other nodes. Each new leader restarts the TTL, and" \
  "alice's client retries until it gets a response. She renewed the lease $renewals times."

chapter "Ten samples and a curve"
say "When the stopwatch stops, it compares its measurements with the distribution that the timers predict:"
must kill "${workers[stopwatch]}"
end_worker stopwatch
end_worker alice
worker_said stopwatch . | sed -n '/^outages/,$p'
terms=$(worker_said stopwatch '^outage ' | grep -o 'to n. in term [0-9]*' | sort -u | wc -l)
evidence "outages" "$(count_of stopwatch '^outage ')" 10
evidence "new terms" $((terms)) 10 # wc of macOS prints spaces
expect "the outages beyond the bound of docs/GUARANTEES.md" "no outage took longer" "$(sed -n 's/^bound.*ms, //p' "$private_dir/stopwatch.jsonl")"
result="The leader crashed ten times, and each time the other nodes waited for their timers. Alice kept her lease and token $token."
[[ $("$binary" serve --help) == *--fast-failover* ]] || end_lab "$result" # an older version

chapter "Turn fast failover on"
say "When a process crashes, its kernel closes its connections and refuses new ones. With fast" \
  "failover, the election starts as soon as a majority of the nodes has had a connection to the leader" \
  "refused. Fast failover is on by default, but scripts/cluster.sh turns it off."
must env LEASEHOLD_SERVE_FLAGS=--fast-failover scripts/cluster.sh restart
watch=fast
start_worker fast "$binary" stopwatch
wait_until 10 runs || not_as_expected "the stopwatch" "a leader" "$(worker_said fast .)"
early_sign='the leader refuses connections from a majority'
early_elections() { cat "$LEASEHOLD_CLUSTER_DIR"/n?.log | grep -c "$early_sign" || true; }

predict "One leader is killed, and a later one is paused with SIGSTOP. Which of them is replaced without waiting for the timers?" \
  "both" "*only the killed one" "only the paused one"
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
reveal "The kernel reports a crashed process, but nothing reports a silent one. The connections of a paused" \
  "process stay open, and a machine without power or network sends nothing at all. Only the timers" \
  "detect those failures, so a TTL must still be longer than such a failover."
end_lab "$result Fast failover shortened the outage after a crash, but not after a pause."
