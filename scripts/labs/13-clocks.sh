#!/usr/bin/env bash
# Lab 13: Whose clock? Make one clock after another wrong, and measure how long a lease lasts without renewals.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

ttl=3000

# uptime_ms: prints the time since this machine booted. Unlike the wall clock, it cannot be set.
uptime_ms() {
  local up
  if read -r up _ 2>/dev/null </proc/uptime; then echo "$((10#${up/./}))0"; else now_ms; fi
}

alice_acquires() {
  find_leader
  began=$(uptime_ms)
  run curl -sL "$(url_of "$leader")/v1/acquire" -d "$(json_body jobs/site alice "\"ttl_ms\":$ttl")"
  expect "the holder" alice "$(got holder)"
}

# bob_waits: waits until alice's lease expires, and stores how long it lasted in $lasted.
bob_waits() {
  max_time=60 run curl -sL "$(url_of "$leader")/v1/acquire" -d "$(json_body jobs/site bob "\"ttl_ms\":60000,\"wait_ms\":50000")"
  stop_watch
  expect "the holder" bob "$(got holder)"
  token=$(got token)
}
stop_watch() {
  lasted=$(($(uptime_ms) - began))
  say "Alice's lease has lasted $lasted ms."
}

bob_releases() { must curl -sL "$(url_of "$leader")/v1/release" -d "$(json_body jobs/site bob "\"token\":$token")"; }

# fault FIELDS: injects a fault into the leader for one minute.
fault() {
  run curl -s "$(url_of "$leader")/v1/faults" -d "{$1,\"duration_ms\":60000}"
  expect_above "the time that the fault has left" 0 "$(got remaining_ms)"
}

heal() { must curl -s -X DELETE "$(url_of "$leader")/v1/faults"; }

# see_grant: shows the lease and the current time, and stores in $ahead how many minutes granted_at
# is ahead of that time.
see_grant() {
  run curl -sL "$(url_of "$leader")/v1/leases/jobs/site"
  local granted
  granted=$(got granted_at)
  must date -u +%T
  ahead=$((($(minute_of "${granted#*T}") - $(minute_of "$output") + 2160) % 1440 - 720))
}
minute_of() { echo $((10#${1:0:2} * 60 + 10#${1:3:2})); }

# within WHAT MIN MAX: checks that $lasted is in this range. uptime_ms has a resolution of 10 ms.
within() {
  ((lasted > $2 - 10 && lasted < $3)) || not_as_expected "$1" "$2 to $3 ms" "$lasted"
}

chapter "Start three nodes in lab mode"
lab_cluster 3

if ! protected; then
  chapter "Two wall clocks that disagree"
  say "Alice's program adds $ttl ms to granted_at, and compares the result with her own wall clock. But" \
    "granted_at comes from the wall clock of $leader, which is an hour ahead."
  fault '"fault":"wall_shift","shift_ms":3600000'
  alice_acquires
  see_grant
  evidence "minutes by which granted_at is ahead" "$ahead" 59
  predict "Alice does not renew. Bob waits for the lease, and gets it. Who believes that they hold the lease now?" "alice" "bob" "*both"
  bob_waits
  reveal "Bob does, because the server expired alice's grant after its TTL. Alice does too, because by her" \
    "calculation she has $ahead minutes left. So she continues to work and overwrites bob's data."
  run curl -sL -X PUT "$(url_of "$leader")/v1/registers/site" -d '{"value":"by bob"}'
  run curl -sL -X PUT "$(url_of "$leader")/v1/registers/site" -d '{"value":"by alice"}'
  run curl -sL "$(url_of "$leader")/v1/registers/site"
  expect "the value" "by alice" "$(got value)"
  evidence "writes over those of the holder" $(($(got accepted) - 1))
  end_lab "A deadline that mixes the clocks of two machines is wrong whenever those clocks disagree."
fi

chapter "The wall clock"
predict "Alice takes the lease for $ttl ms and does not renew. Then the wall clock of $leader jumps an hour ahead. When does bob get it?" \
  "immediately: by that clock, it has expired" \
  "*$ttl ms after alice" \
  "an hour later"
alice_acquires
fault '"fault":"wall_shift","shift_ms":3600000'
bob_waits
within "the time until bob got the lease" $ttl $((2 * ttl))
forward=$lasted
see_grant
evidence "minutes by which granted_at is ahead" "$ahead" 59
say "" "And an hour back?"
bob_releases
heal
alice_acquires
fault '"fault":"wall_shift","shift_ms":-3600000'
bob_waits
within "the time until bob got the lease" $ttl $((2 * ttl))
back=$lasted
see_grant
evidence "minutes by which granted_at is behind" $((-ahead)) 59
reveal "Wall-clock time is stored with the entries only for people to read. No deadline is computed from it."
bob_releases
heal

chapter "The lease clock"
say "A leader measures TTLs with its lease clock, a monotonic clock that cannot be set. But that clock" \
  "can run at the wrong rate."
predict "The lease clock runs at 200 %, twice as fast as it should. When does bob get alice's lease of $ttl ms?" \
  "after $ttl ms: the others would notice" \
  "*after $((ttl / 2)) ms" \
  "after $((ttl * 2)) ms"
fault '"fault":"clock_rate","percent":200'
alice_acquires
bob_waits
fast=$lasted
evidence "ms that alice still counts on, while bob has the lease" $((ttl - fast))
within "the time until bob got the lease" $((ttl / 2)) $ttl
reveal "You have to trust this clock: as long as its rate is correct, no lease expires early. The followers" \
  "do not measure TTLs, so they cannot check it. A register that compares fencing tokens does not" \
  "depend on any clock, so it would still reject alice's writes."
bob_releases
heal

chapter "The clock of the next leader"
predict "The leader crashes one second into alice's 3 s lease. How long will the lease last in total?" \
  "3 s: the others have counted too" \
  "*more than 4 s" \
  "forever: nobody knows when it ends"
alice_acquires
must sleep 1
must scripts/cluster.sh kill "$leader"
left=$((began + ttl - $(uptime_ms)))
must "$binary" acquire --holder bob --wait 50s jobs/site
stop_watch
evidence "ms that alice had left when $leader died" $left
within "the time until bob got the lease" $((ttl + 1000)) $((ttl + 1000 + 2 * 2500))
reveal "The clocks of two machines cannot be compared, so a new leader does not try to find out how much of" \
  "a TTL has passed. It restarts the full TTL of every lease. A lease may" \
  "therefore expire late, but never early."

say "" "How long a lease of $ttl ms has lasted:" \
  "  $forward ms   while the wall clock jumped an hour ahead" \
  "  $back ms   while it jumped an hour back" \
  "  $fast ms   while the leader's lease clock ran at 200 %" \
  "  $lasted ms   when its leader crashed after one second"
end_lab "Leases depend on the monotonic clocks of the leader and the holder. Wall clocks have no effect on them."
