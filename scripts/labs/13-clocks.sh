#!/usr/bin/env bash
# Lab 13: Whose clock? Make one clock after another wrong, and measure how long a lease lasts without renewals.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

seconds=4
ttl=$((seconds * 1000))

# uptime_ms: prints the time since this machine booted. Unlike the wall clock, it cannot be set.
uptime_ms() {
  local up
  if read -r up _ 2>/dev/null </proc/uptime; then echo "$((10#${up/./}))0"; else now_ms; fi
}

alice_acquires() {
  began=$(uptime_ms)
  showing "holder token" "$binary" acquire --json --holder alice --ttl "${seconds}s" jobs/site
  expect "the holder" alice "$(got holder)"
}

# bob_waits: waits until alice's lease expires, and stores how long it lasted in $lasted.
bob_waits() {
  showing "holder token" "$binary" acquire --json --holder bob --ttl "$all_day" --wait 1m jobs/site
  lasted=$(($(uptime_ms) - began))
  expect "the holder" bob "$(got holder)"
  token=$(got token)
  say "Bob got the lease $lasted ms after alice requested it."
}

# lasted_at_least MS: checks $lasted, which has a resolution of 10 ms. There is no upper bound,
# because a busy machine can delay an expiry.
lasted_at_least() { expect_above "the milliseconds until bob got the lease" $(($1 - 11)) "$lasted"; }

heal() {
  capture "$binary" fault heal
  expect "the exit code of fault heal" 0 "$code"
}

# start_over: frees the lease and corrects all clocks.
start_over() {
  capture "$binary" release --holder bob --token "$token" jobs/site
  expect "the exit code of bob's release" 0 "$code"
  heal
}

faults_of() { ask --max-time 2 "$(url_of "$1")/v1/faults"; }

# inject KIND FLAG...: injects a fault into the leader.
inject() { must "$binary" fault "$@" --for "$all_day" --server "$(address_of "$leader")"; }

# student_injects TASK FIELD KIND FLAG VALUE: lets the student inject a fault into the leader. FIELD
# is the JSON field by which the check recognizes the fault.
student_injects() {
  local faults lasts_long='"remaining_ms":[0-9]{5}'
  find_leader
  target=$leader wanted=$2
  your_turn "$1 The leader is $target at $(address_of "$target"). Let the fault last for $all_day." \
    "bin/leasehold fault $3 $4 VALUE --for DURATION --server HOST:PORT" \
    target_has_fault "$binary" fault "${@:3}" --for "$all_day" --server "$(address_of "$target")"
  find_leader
  faults=$(faults_of "$leader") || faults=''
  if [[ $leader != "$target" ]]; then
    say "$leader has become the leader in the meantime, so the lab moves the fault there."
  elif [[ $faults == *'"id"'*'"id"'* ]]; then
    say "$leader has several faults now, so the lab replaces them with a single fault."
  elif [[ ! $faults =~ $lasts_long ]]; then
    say "Your fault could end during the measurement, so the lab replaces it with a longer fault."
  else
    return 0
  fi
  heal
  inject "${@:3}"
}
target_has_fault() { [[ $(faults_of "$target") == *"$wanted"[,\}]* ]]; }

# compare_clocks: shows when the lease was granted, and stores in $ahead how many minutes that time
# is ahead of this machine's wall clock.
compare_clocks() {
  local granted now
  showing granted_at "$binary" get --json jobs/site
  granted=$(got granted_at) now=$(date -u +%T)
  [[ $granted ]] || evidence "grants whose time was read" 0 # the grant has already expired
  say "The real time is $now UTC."
  ahead=$((($(minute_of "${granted#*T}") - $(minute_of "$now") + 2160) % 1440 - 720))
}
minute_of() { echo $((10#${1:0:2} * 60 + 10#${1:3:2})); }

chapter "A lease that is never renewed"
web_view=leases lab_cluster 3
say "" "In each experiment, alice acquires jobs/site with a TTL of $seconds s and never renews it. Bob waits" \
  "in the queue, so he gets the lease as soon as her grant expires."

if ! protected; then
  chapter "Two wall clocks that disagree"
  say "Alice's program computes its deadline as granted_at plus the TTL, and compares that deadline with" \
    "her own wall clock. The time granted_at comes from the wall clock of the leader."
  predict "The leader's wall clock is an hour ahead. Ten seconds after alice's acquire, who believes that they hold the lease?" \
    "Only alice believes it, because her grant lasts an hour longer." \
    "Only bob believes it, because alice's TTL has passed." \
    "*Both believe it, because alice and the leader have different deadlines."
  student_injects "Set the leader's wall clock ahead by 1h." '"shift_ms":3600000' wall_shift --shift 1h
  alice_acquires
  compare_clocks
  evidence "minutes by which granted_at is ahead" "$ahead" 59
  bob_waits
  reveal "The leader expired alice's grant after its TTL, but by her calculation she has an hour left. She" \
    "continues to work, and without fencing tokens she overwrites bob's data:"
  showing "value verdict" "$binary" register put --json --unfenced site "by bob"
  showing "value verdict" "$binary" register put --json --unfenced site "by alice"
  expect "the outcome of alice's write" accepted "$(got verdict)"
  evidence "writes over those of the holder" $(($(got accepted) - 1))
  end_lab "A deadline that mixes the clocks of two machines is wrong whenever those clocks disagree."
fi

chapter "The wall clock"
predict "Just after alice's acquire, the leader's wall clock jumps an hour ahead. When does bob get the lease?" \
  "He gets it immediately, because her TTL has passed on that clock." \
  "*He gets it after $seconds s, because that clock does not measure the TTL." \
  "He gets it after an hour."
find_leader
alice_acquires
inject wall_shift --shift 1h
bob_waits
lasted_at_least "$ttl"
forward=$lasted
compare_clocks
evidence "minutes by which granted_at is ahead" "$ahead" 59
start_over
say "" "The lab corrects the clock and releases bob's grant. Now the clock jumps an hour back:"
find_leader
alice_acquires
inject wall_shift --shift -1h
bob_waits
lasted_at_least "$ttl"
back=$lasted
compare_clocks
evidence "minutes by which granted_at is behind" $((-ahead)) 59
start_over
reveal "Log entries contain the wall-clock time only for people to read. No deadline is computed from it."

chapter "The lease clock"
say "The leader measures TTLs with its lease clock. That is a monotonic clock: it counts elapsed time" \
  "and cannot be set. But it can run at the wrong rate."
predict "The leader's lease clock runs twice as fast as it should. When does bob get the lease?" \
  "*He gets it after $((seconds / 2)) s." \
  "He gets it after $seconds s, because the followers reject an early expiry." \
  "He gets it after $((seconds * 2)) s."
student_injects "Make the leader's lease clock run at 200 percent." '"percent":200' clock_rate --percent 200
alice_acquires
bob_waits
fast=$lasted
evidence "ms that alice still counts on, while bob has the lease" $((ttl - fast))
lasted_at_least $((ttl / 2))
start_over
reveal "For $((ttl - fast)) ms, alice still relied on a lease that bob already held. The followers do not measure" \
  "TTLs, so they cannot check the leader's clock. A register that compares fencing tokens needs no" \
  "clock, so it would still reject her writes after bob's first write."

chapter "The clock of the next leader"
say "All clocks are correct again."
predict "The leader crashes 1 s after alice's acquire. How long does her lease last in total?" \
  "It lasts $seconds s, because the followers have counted the time too." \
  "It ends with the crash, because only the old leader knew her deadline." \
  "*It lasts more than $((seconds + 1)) s, because the new leader starts to count again." \
  "It lasts forever, because no node knows when it should end."
find_leader
alice_acquires
must sleep 1
must scripts/cluster.sh kill "$leader"
left=$((began + ttl - $(uptime_ms)))
evidence "ms that alice had left when $leader died" "$left"
bob_waits
lasted_at_least $((ttl + 1000))
reveal "The monotonic clocks of two machines cannot be compared, so a new leader does not know how much of" \
  "a TTL has passed. It restarts the full TTL of every lease. After a failover, a lease therefore" \
  "expires late, but never early."

say "" "A lease with a TTL of $ttl ms lasted:" \
  "  $forward ms   when the leader's wall clock jumped an hour ahead" \
  "  $back ms   when it jumped an hour back" \
  "  $fast ms   when the leader's lease clock ran twice as fast" \
  "  $lasted ms   when the leader crashed after 1 s"
end_lab "Leases depend on the monotonic clocks of the leader and the holder. The leader's wall clock has no effect."
