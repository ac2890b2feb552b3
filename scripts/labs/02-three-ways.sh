#!/usr/bin/env bash
# Lab 2: Three ways to lose a lease. The holder releases it, crashes or hangs, and you measure how long the next client waits.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

ttl=4 # seconds

holds() { [[ $(worker_said "$1" '"event":"held"') ]]; }
bob_holds() { holds bob; }
somebody_waits() { [[ $(field "$("$binary" get --json jobs/report)" waiters) == 1 ]]; }

# start_both TTL: alice acquires the lease and renews it, and bob waits for it. It stores alice's
# token in $token.
start_both() {
  start_worker alice "$binary" hold --json --holder alice --ttl "$1" jobs/report
  wait_until 30 holds alice || not_as_expected "the holder" alice nobody
  show_worker alice '"event":"held"' token
  token=$(field "$(worker_said alice '"event":"held"')" token)
  start_worker bob "$binary" hold --json --holder bob --ttl "$all_day" --wait "$all_day" jobs/report
  wait_until 30 somebody_waits || not_as_expected "the queue of the lease" "bob in it" "nobody"
}

start_clock() { begun=$(now_ms); }

# await_bob: waits until bob holds the lease, and shows the events that ended alice's grant and began
# his grant. It stores the milliseconds since start_clock in $gap, and the first event in $how and
# $ended. Bob then releases the lease.
await_bob() {
  local bobs end_of_alice grant_to_bob index event holder number
  wait_until 60 bob_holds || not_as_expected "the next holder" bob nobody
  gap=$(($(now_ms) - begun))
  bobs=$(field "$(worker_said bob '"event":"held"')" token)
  end_of_alice=" (released|expired|revoked) +jobs/report +alice +$token " grant_to_bob=" granted +jobs/report +bob +$bobs "
  wait_until 30 grep -E "$grant_to_bob" "$private_dir/watch.jsonl" || not_as_expected "the events" "bob's grant" "none"
  while read -r _ index event _ holder number _; do
    printf '  log entry %-3s %-9s holder: %-6s token: %s\n' "$index" "$event" "$holder" "$number"
    [[ $holder != alice ]] || how=$event ended=$index
  done < <(grep -E "$end_of_alice|$grant_to_bob" "$private_dir/watch.jsonl")
  expect "the entry that granted the lease to bob" "$ended" "$bobs"
  end_worker bob
}

# forget_alice: ends alice's process, whatever its state.
forget_alice() {
  kill -KILL "$(worker_pid alice)" 2>/dev/null || true
  end_worker alice 2>/dev/null
}

chapter "Start three nodes"
web_view=events lab_cluster 3
say "" "A watcher records each grant and how it ends:"
start_worker watch "$binary" watch --since 0 --prefix jobs/

if ! protected; then
  chapter "A lock that never expires"
  say "Many locks have no TTL, such as a lock file or a locked_by column in a table. A TTL of one day" \
    "behaves almost the same. Alice holds such a lease, and bob waits for it."
  start_both "$all_day"
  predict "Alice's process crashes. How long does bob wait?" \
    "He hardly waits, because the server sees her connection close." \
    "*He waits for a day, unless an operator intervenes." \
    "He waits a few seconds, until the server notices the crash."
  start_clock
  kill_worker alice
  say "The lab waits $((2 * ttl)) s, which is twice the TTL that it uses with protection."
  ! wait_until $((2 * ttl)) bob_holds || not_as_expected "the holder after alice's crash" "still alice" bob
  showing "holder token remaining_ms waiters" "$binary" get --json jobs/report
  expect "the holder" alice "$(got holder)"
  reveal "The server cannot know that alice has crashed. It only knows that she has a day to renew."

  chapter "Be the operator"
  your_turn "Revoke alice's grant of jobs/report. Her token is $token." \
    "bin/leasehold revoke --token TOKEN --reason TEXT NAME takes a lease away from its holder." \
    bob_holds "$binary" revoke --token "$token" --reason crashed jobs/report
  await_bob
  evidence "milliseconds in which a dead holder kept the lease" "$gap" $((ttl * 1000))
  end_lab "Without a TTL, a crashed holder keeps its lease until an operator revokes it."
fi

chapter "The holder releases the lease"
say "Alice holds the lease jobs/report with a TTL of one day. Bob waits in the lease's queue."
start_both "$all_day"
predict "Alice releases the lease. When does bob get it?" \
  "*He gets it immediately, without another request." \
  "He gets it when her TTL has passed." \
  "He gets it when he sends his next request."
before=start_clock your_turn "Release the lease jobs/report for the holder alice. Her token is $token." \
  "bin/leasehold release --holder HOLDER --token TOKEN NAME releases a lease." \
  bob_holds "$binary" release --holder alice --token "$token" jobs/report
await_bob
forget_alice
gap_released=$gap
if [[ $how == revoked ]]; then
  say "You revoked the grant, as an operator would. For bob, that has the same effect as a release."
else
  expect "the end of her grant" released "$how"
fi
reveal "It took $gap ms, including the time to run the command. A single log entry, $ended, ended alice's grant" \
  "and granted the lease to bob. Bob has now released it, so that the next experiment can begin."

chapter "The holder crashes"
say "This time, alice has a TTL of $ttl s. Her client renews the lease whenever a third of the TTL has passed."
predict "Alice's process is killed with kill -9, so she cannot release the lease. When does bob get it?" \
  "He gets it immediately, because the server sees her connection close." \
  "He never gets it." \
  "*He gets it $ttl s after her last renewal."
start_both "${ttl}s"
start_clock
kill_worker alice
await_bob
gap_killed=$gap
expect "the end of her grant" expired "$how"
reveal "It took $gap ms. A closed connection proves nothing: the network may have failed while alice is" \
  "still working. So the leader counts the TTL from her grant or her last renewal, and then appends an" \
  "entry that expires the lease."

chapter "The holder hangs"
predict "Alice's process is paused with kill -STOP. It still exists, but does nothing. When does bob get the lease?" \
  "He gets it when she resumes, because the server sees that her process is alive." \
  "*He gets it after about the same time as after the crash." \
  "He gets it immediately."
start_both "${ttl}s"
start_clock
must kill -STOP "$(worker_pid alice)"
await_bob
gap_hung=$gap
expect "the end of her grant" expired "$how"
must kill -CONT "$(worker_pid alice)"
wait_until 30 worker_ended alice || not_as_expected "alice" "her program to exit" "a running program"
end_worker alice
expect "the exit code of alice, who has lost her lease" 123 "$code"
show_worker alice '"event":"woke"' pause_ms
show_worker alice '"event":"lost"' token
reveal "It took $gap ms. The server cannot distinguish a crash, a pause and a network partition. In each" \
  "case, the renewals simply stop. But alice had not crashed, and until she resumed, her process" \
  "believed that it held the lease. Lab 3 shows the damage that this can cause."

chapter "What does a TTL cost?"
printf '  After %-9s bob waited %5d ms.\n' "a release" "$gap_released" "a crash" "$gap_killed" "a pause" "$gap_hung"
predict "A TTL of 400 ms would shorten the wait after a crash. What would be its disadvantage?" \
  "It would have no disadvantage." \
  "A release would take longer, because it must wait for the next renewal." \
  "*A healthy holder would lose its lease during a failover."
reveal "A holder must stop when it has not been able to renew for a whole TTL, and a failover takes about" \
  "a second. A short TTL also needs more renewals, and each renewal is a log entry. A long TTL leaves" \
  "the lease unused for longer after a crash."
evidence "grants that were given back" "$(count_of watch ' (released|revoked) .* alice ')"
evidence "grants that ran out" "$(count_of watch ' expired .* alice ')" 2

end_lab "A release hands the lease over immediately. After a crash or a pause, the next client waits for up to one TTL."
