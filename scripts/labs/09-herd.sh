#!/usr/bin/env bash
# Lab 9: Herd or queue. A hundred clients want one lease, and either poll for it or wait in its queue.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

# acquire HOLDER: makes one attempt. Exit code 75 means that the lease is held.
acquire() { run "$binary" acquire --ttl 10m --json --holder "$1" jobs/one; }

# wait_in_queue HOLDER POSITION: starts a waiter in the background, and returns once it is queued.
wait_in_queue() {
  start_worker "$1" "$binary" acquire --ttl 10m --json --holder "$1" --wait 1m jobs/one
  wait_until 20 are_waiting "$2" || not_as_expected "the queue" "$2 waiters" "$(ask -L "$(url_of "$leader")/v1/leases/jobs/one")"
}
are_waiting() { [[ $(field "$(ask -L "$(url_of "$leader")/v1/leases/jobs/one")" waiters) == "$1" ]]; }

# bench WORK [FLAG...]: runs a hundred clients. It sets $requests (per turn), and $fewest and $most
# (turns of a single client).
bench() {
  must "$binary" bench --work "$@" --clients 100 --hold 10ms --duration 8s
  [[ $output =~ requests\ +([0-9]+) ]] && requests=${BASH_REMATCH[1]}
  [[ $output =~ turns\ of\ a\ client\ +([0-9]+)\ to\ ([0-9]+) ]] || not_as_expected "the bench" "turns of a client" "$output"
  fewest=${BASH_REMATCH[1]} most=${BASH_REMATCH[2]}
}

chapter "Two clients want alice's lease"
lab_cluster 3
say "" "Alice holds the lease. Bob requests it, and then carol does."
acquire alice
token=$(got token)
expect_above "alice's token" 0 "$token"
if protected; then
  say "" "With --wait, they join the lease's queue:"
  wait_in_queue bob 1
  wait_in_queue carol 2
  predict "Alice releases the lease. What has to happen before bob holds it?" \
    "he must be the first to retry" "the leader must grant it in the next log entry" "*nothing: the release itself grants it to him"
  must "$binary" release --json --holder alice --token "$token" jobs/one
  index=$(got index)
  wait "${workers[bob]}" || not_as_expected "bob" "the lease" "exit code $?"
  unset "workers[bob]"
  must cat "$private_dir/bob.jsonl"
  expect "bob's token" "$index" "$(got token)"
  reveal "Log entry $index ends alice's grant and also grants the lease to bob, so his token is $index. No" \
    "other client can get in between. Carol is next, because her request follows his in the log. This" \
    "order also survives a leader change."
else
  say "" "They are refused, and retry every second."
  acquire bob
  acquire carol
  expect "the exit code for carol" 75 "$code"
  predict "Alice releases the lease half a second after bob's tenth attempt. Who gets it?" \
    "bob: he has waited longest" "*the first client that retries after the release"
  must "$binary" release --json --holder alice --token "$token" jobs/one
  acquire carol
  expect "who has the lease" carol "$(got holder)"
  acquire bob
  expect "the exit code for bob" 75 "$code"
  reveal "Carol retried first, so she got the lease. Bob's earlier attempts do not count, because the server" \
    "does not remember refused clients."
fi

chapter "A herd of a hundred"
say "A hundred clients each want to hold the same lease for 10 ms. A" \
  "refused client retries after about 200 ms."
predict_number "How many requests does the cluster receive for each turn, that is, for each grant?"
bench poll --poll-every 200ms
polled=$requests unlucky=$fewest lucky=$most
reveal_number "$requests" "requests" "One request acquired the lease, one released it, and the rest were refused. Each request is a log entry on three disks."
predict "Who starves?" "the slowest client" "the last one to come" "*any client: it is a matter of chance"
reveal "In these 8 s, one client had $lucky turns and another had $unlucky, although all run the same" \
  "program on the same machine."
evidence "requests for each turn" "$polled" 5
evidence "turns that the luckiest had more than the unluckiest" $((lucky - unlucky)) 2
protected || end_lab "Polling took $polled requests per turn, and identical clients had between $unlucky and $lucky turns."

chapter "A queue of a hundred"
predict "The same hundred clients wait in the queue. How many requests does a turn take now?" "1" "*2" "about 100"
bench queue
expect "the requests for each turn" 2 "$requests"
[[ $output =~ out\ of\ turn\ +([0-9]+)\ of\ the\ last\ ([0-9]+) ]] || not_as_expected "the bench" "a comparison with the queue" "$output"
compared=${BASH_REMATCH[2]}
expect "the grants out of turn" 0 "${BASH_REMATCH[1]}"
((most - fewest <= 2)) || not_as_expected "the turns of a client" "about the same for all" "$fewest to $most"
reveal "One request joins the queue, and one releases the lease. Each client had $fewest to $most turns in" \
  "these 8 s. The benchmark also checked the log: the last" \
  "$compared grants were all made in queue order."
evidence "grants compared with the queue" "$compared" 20

end_lab "A turn took $polled requests with polling and 2 with the queue, in which no client starves."
