#!/usr/bin/env bash
# Lab 2: Three ways to lose a lease. The holder releases it, crashes or hangs; measure how long the next client waits.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

ttl=3 # seconds

# wait_in_queue WHO: starts a client that waits for the lease, and then holds and renews it.
wait_in_queue() {
  start_worker "$1" "$binary" hold --holder "$1" --ttl "${ttl}s" --wait 10m --json jobs/report
  wait_until 10 somebody_waits || not_as_expected "the queue of the lease" "$1 in it" "nobody"
}
somebody_waits() { [[ $(field "$(ask -L "$(url_of "$leader")/v1/leases/jobs/report")" waiters) == 1 ]]; }

holds() { [[ $(count_of "$1" '"event":"held"') == 1 ]]; }

# measure_gap WHO: waits until WHO holds the lease, and stores the elapsed milliseconds in $gap.
measure_gap() {
  local begun
  begun=$(now_ms)
  wait_until 20 holds "$1" || not_as_expected "the next holder" "$1 within 20 s" "nobody"
  gap=$(($(now_ms) - begun))
}

# show_end_of WHO: shows how the grant of WHO ended. It stores the index of that log entry in
# $ended, and the kind of event in $how.
show_end_of() {
  wait_until 10 grep -E " (released|expired|revoked) .* $1 " "$private_dir/watch.jsonl" || true
  run grep -E " (granted|released|expired|revoked) " "$private_dir/watch.jsonl"
  read -r _ ended how _ < <(grep -E " (released|expired|revoked) .* $1 " "$private_dir/watch.jsonl")
}
granted_at() { sed -nE "s/^[^ ]+ +([0-9]+) +granted .* $1 .*/\1/p" "$private_dir/watch.jsonl"; }

chapter "Start three nodes, and watch"
lab_cluster 3
start_worker watch "$binary" watch --since 0 --prefix jobs/

if ! protected; then
  chapter "A lock that never expires"
  say "Many locks have no TTL, such as a lock file or a locked_by column in a table. A TTL of one hour" \
    "behaves almost the same."
  start_worker alice "$binary" hold --holder alice --ttl 1h --json jobs/report
  wait_until 10 holds alice || not_as_expected "the holder" alice nobody
  wait_in_queue bob
  predict "Alice is killed with kill -9. How long does bob wait?" \
    "almost no time: the server sees her connection close" \
    "a few seconds, until the server notices that she has crashed" \
    "*an hour, or until an operator intervenes"
  killed=$(now_ms)
  kill_worker alice
  say "We wait $((2 * ttl)) s, which is twice the TTL that this lab uses with protection."
  ! wait_until $((2 * ttl)) holds bob || not_as_expected "the holder after alice's crash" "still alice" bob
  run curl -sL "$(url_of "$leader")/v1/leases/jobs/report"
  expect "the holder" alice "$(got holder)"
  token=$(got token)
  reveal "The server cannot know that alice has crashed. It only knows that she has an hour to renew."

  chapter "Call the operator"
  must "$binary" revoke --token "$token" --reason "alice is dead" jobs/report
  wait_until 10 holds bob || not_as_expected "the holder after the revoke" bob nobody
  waited=$(($(now_ms) - killed))
  show_end_of alice
  expect "the end of her grant" revoked "$how"
  evidence "milliseconds in which a dead holder kept the lease" "$waited" $((ttl * 1000))
  end_lab "Without a TTL, a crashed holder keeps its lease until an operator revokes it."
fi

chapter "The holder releases the lease"
say "Alice holds the lease with a TTL of $ttl s and renews it every second. Bob waits for it."
start_worker alice "$binary" hold --holder alice --ttl "${ttl}s" --json jobs/report
wait_until 10 holds alice || not_as_expected "the holder" alice nobody
wait_in_queue bob
predict "Alice's process receives SIGTERM and releases the lease. How much longer does bob wait?" \
  "*almost no time" \
  "up to $ttl s, the TTL" \
  "until he retries"
must kill -TERM "${workers[alice]}"
measure_gap bob
gap_released=$gap
show_end_of alice
expect "the end of her grant" released "$how"
expect "the entry that granted to bob" "$ended" "$(granted_at bob)"
reveal "It took $gap ms. A single log entry, $ended, ended alice's grant and granted the lease to bob."

chapter "The holder crashes"
wait_in_queue carol
predict "Bob is killed with kill -9 and cannot release the lease. How long does carol wait?" \
  "almost no time: the server sees his connection close" \
  "*up to $ttl s: until the TTL has passed since he last renewed" \
  "forever"
kill_worker bob
measure_gap carol
gap_killed=$gap
show_end_of bob
expect "the end of his grant" expired "$how"
reveal "It took $gap ms. A closed connection proves nothing: the network may have failed while bob is still" \
  "working. So the server counts the TTL from his last renewal, which was shortly before the crash."

chapter "The holder hangs"
wait_in_queue dave
predict "Carol is paused with kill -STOP. Her process exists but does nothing. How long does dave wait?" \
  "until she resumes: the server sees that her process is alive" \
  "*about as long as carol waited after bob's crash" \
  "almost no time"
must kill -STOP "${workers[carol]}"
measure_gap dave
gap_hung=$gap
show_end_of carol
expect "the end of her grant" expired "$how"
reveal "It took $gap ms. The server cannot distinguish a crash, a pause and a network partition. In each" \
  "case, the renewals simply stop."
say "" "But carol has not crashed. What does her process report when it resumes?"
must kill -CONT "${workers[carol]}"
wait_until 10 grep -q '"event":"lost"' "$private_dir/carol.jsonl" || not_as_expected "what carol learns" "that her lease is lost" "nothing"
run tail -n 1 "$private_dir/carol.jsonl"
say "Until it printed this line, her process believed that it held the lease. Lab 3" \
  "shows the damage that this can cause."

chapter "What does a TTL cost?"
released=$(grep -cE " released " "$private_dir/watch.jsonl" || true)
expired=$(grep -cE " expired " "$private_dir/watch.jsonl" || true)
printf '%-12s %5d ms without a holder\n' "released" "$gap_released" "killed" "$gap_killed" "hung" "$gap_hung"
predict "What would change if the TTL were ten times shorter?" \
  "only that the next client waits less after a crash" \
  "*the next client waits less after a crash, but the holder renews ten times as often and loses the lease in a short pause" \
  "the next client waits less, even after a release"
reveal "A long TTL leaves the lease unused for longer after a crash. A short TTL demands more of the holder," \
  "which must renew more often and must never be late. An election also takes about a second, so a" \
  "holder with a shorter TTL loses its lease during a leader change."
evidence "grants that were given back" "$released"
evidence "grants that ran out" "$expired" 2
expect "all that ended" "1 released, 2 expired" "$released released, $expired expired"
for gap in "$gap_killed" "$gap_hung"; do expect_above "the wait after a crash or a pause" "$gap_released" "$gap"; done

end_lab "A release hands the lease over immediately. After a crash or a pause, the next client waits for up to one TTL."
