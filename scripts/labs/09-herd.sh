#!/usr/bin/env bash
# Lab 9: Herd or queue. A hundred clients want one lease, and either poll for it or wait in its queue.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

# acquire HOLDER: makes one attempt. Exit code 75 means that the lease is held.
acquire() {
  local command=("$binary" acquire --json --ttl "$all_day" --holder "$1" jobs/one)
  show "$(typed "${command[@]}")"
  capture "${command[@]}"
  case $code in
    0) say "  $(pick "holder token" "$output")" ;;
    75) say "  refused, because the lease is held" ;;
    *) not_as_expected "the acquire of $1" "a grant or a refusal" "$output" ;;
  esac
}

# lease_has FIELD VALUE
lease_has() { [[ $(nested_field "$("$binary" get --json --timeout 2s jobs/one)" "$1") == "$2" ]]; }

# wait_in_queue HOLDER POSITION: starts a waiter in the background, and returns once it is queued.
wait_in_queue() {
  start_worker "$1" "$binary" hold --json --holder "$1" --wait "$all_day" --ttl "$all_day" jobs/one
  wait_until 30 lease_has waiters "$2" || not_as_expected "the queue" "$2 waiters" "another number"
}

alice_has_released() { lease_has last.token "$token"; }

release_alice() {
  your_turn "Release alice's grant of jobs/one. Her token is $token." \
    "bin/leasehold release --holder HOLDER --token TOKEN NAME" \
    alice_has_released "$binary" release --holder alice --token "$token" jobs/one
}

# bench WORK [FLAG...]: runs a hundred clients. It sets $requests (per turn), and $fewest and $most
# (turns of a single client).
bench() {
  local command=("$binary" bench --work "$@" --clients 100 --hold 10ms --duration 8s)
  local results='requests +([0-9]+).*turns of a client +([0-9]+) to ([0-9]+)'
  show "$(typed "${command[@]}")"
  capture "${command[@]}"
  [[ $code == 0 && $output =~ $results ]] || not_as_expected "the benchmark" "its results" "$output"
  requests=${BASH_REMATCH[1]} fewest=${BASH_REMATCH[2]} most=${BASH_REMATCH[3]}
}

# show_rows PATTERN: prints the rows of the benchmark's result that begin with PATTERN.
show_rows() { grep -E "^($1) " <<<"$output" | sed 's/^/  /'; }

chapter "Two clients want alice's lease"
web_view=leases lab_cluster 3
say "" "Alice acquires the lease. Then bob requests it, and then carol does."
acquire alice
token=$(got token)
expect_above "alice's token" 0 "$token"
if protected; then
  say "With --wait, bob and carol join the queue of the lease:"
  wait_in_queue bob 1
  wait_in_queue carol 2
  predict "Alice releases the lease. What else has to happen before bob holds it?" \
    "Bob has to send another request before carol does." \
    "The leader has to append a second log entry that grants him the lease." \
    "*Nothing, because the log entry of the release also grants him the lease."
  release_alice
  showing "holder token waiters" "$binary" get --json jobs/one
  index=$(got last.index)
  expect "the holder" bob "$(got holder)"
  expect "bob's token" "$index" "$(got token)"
  end_worker carol
  end_worker bob
  reveal "Entry $index ends alice's grant and grants the lease to bob, so his token is $index. No other client" \
    "can get in between. Carol is next, because her request follows his request in the log."
else
  acquire bob
  acquire carol
  expect "the exit code of carol's acquire" 75 "$code"
  predict "Bob and carol will keep retrying. Alice releases the lease. Who gets it?" \
    "Bob gets it, because he was the first client to be refused." \
    "*The first client that retries after the release gets it."
  release_alice
  say "Carol happens to retry first:"
  acquire carol
  expect "the holder" carol "$(got holder)"
  acquire bob
  expect "the exit code of bob's acquire" 75 "$code"
  reveal "Bob's earlier attempt does not count, because the lease keeps no list of refused clients."
fi

chapter "A herd of a hundred"
say "A hundred clients want the same lease again and again. In each turn, one client acquires the lease," \
  "holds it for 10 ms and releases it. A refused client retries after about 200 ms."
predict "How many requests does the cluster receive per turn, on average?" \
  "It receives two: one acquire and one release." \
  "It receives three or four." \
  "*It receives five or more, and refuses most of them."
bench poll --poll-every 200ms
show_rows requests
polled=$requests unlucky=$fewest lucky=$most
evidence "requests for each turn" "$polled" 5
reveal "One request acquired the lease, one released it, and the rest were refused. Even a refused acquire" \
  "is a log entry, which a majority of the nodes must write to disk."
predict "All clients ran the same program. How were the turns divided among them?" \
  "*Unevenly, because the first request after a release wins." \
  "Evenly, because all clients retry equally often." \
  "Unevenly, because the server prefers the clients that have waited longest."
show_rows "turns of a client"
evidence "turns that the luckiest had more than the unluckiest" $((lucky - unlucky)) 2
reveal "One client had $lucky turns, and another had $unlucky. The first request after a release wins, so" \
  "nothing limits how long an unlucky client waits. This is called starvation."
protected || end_lab "Polling took $polled requests per turn, and identical clients had between $unlucky and $lucky turns."

chapter "A queue of a hundred"
predict "The same hundred clients wait in the queue. How many requests does a turn take now?" \
  "It takes one, because the release also grants the lease." \
  "*It takes two: one acquire and one release." \
  "It takes about a hundred, because every waiter retries after a release."
bench queue
show_rows "requests|turns of a client|out of turn"
expect "the requests per turn" 2 "$requests"
comparison='out of turn +([0-9]+) of the last ([0-9]+)'
[[ $output =~ $comparison ]] || not_as_expected "the benchmark" "a comparison with the queue" "$output"
compared=${BASH_REMATCH[2]}
expect "the grants out of turn" 0 "${BASH_REMATCH[1]}"
evidence "grants compared with the queue" "$compared" 20
reveal "One request joins the queue, and one releases the lease. Each client had $fewest to $most turns. The" \
  "benchmark also checked that the last $compared grants were all made in the order of the queue."

end_lab "A turn took $polled requests with polling, and 2 requests with the queue, in which no client starves."
