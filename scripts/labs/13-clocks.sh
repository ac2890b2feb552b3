#!/usr/bin/env bash
# Lab 13: Whose clock? Alice never renews, and one clock after the other goes wrong: how long does her lease last?
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

ttl=3000

# uptime_ms: the time since this machine started. Unlike the time of day it cannot be set.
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

# bob_waits: until alice's lease is over. How long it has lasted is then in $lasted.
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

# fault FIELDS: begins one in the leader, for a minute.
fault() {
  run curl -s "$(url_of "$leader")/v1/faults" -d "{$1,\"duration_ms\":60000}"
  expect_above "the time that the fault has left" 0 "$(got remaining_ms)"
}

heal() { must curl -s -X DELETE "$(url_of "$leader")/v1/faults"; }

# see_grant: shows the lease and the time of day. By how many minutes the one is ahead of
# the other is then in $ahead.
see_grant() {
  run curl -sL "$(url_of "$leader")/v1/leases/jobs/site"
  local granted
  granted=$(got granted_at)
  must date -u +%T
  ahead=$((($(minute_of "${granted#*T}") - $(minute_of "$output") + 2160) % 1440 - 720))
}
minute_of() { echo $((10#${1:0:2} * 60 + 10#${1:3:2})); }

# within WHAT LEAST MOST: of $lasted. The clock of uptime_ms has steps of 10 ms.
within() {
  ((lasted > $2 - 10 && lasted < $3)) || not_as_expected "$1" "$2 to $3 ms" "$lasted"
}

chapter "Start three nodes whose clocks can be spoiled"
lab_cluster 3 --lab

if ! protected; then
  chapter "Two clocks on two walls"
  say "Alice's program computes when her lease ends: granted_at and $ttl ms more, by the clock on the wall." \
    "That of $leader, which writes granted_at, is an hour ahead."
  fault '"fault":"wall_shift","shift_ms":3600000'
  alice_acquires
  see_grant
  evidence "minutes by which granted_at is ahead" "$ahead" 59
  predict "Alice does not renew. Bob waits for the lease, and gets it. Who believes to hold it then?" "alice" "bob" "*both"
  bob_waits
  reveal "Bob does, since the server ended alice's grant after its TTL. And alice does: by her reckoning she has $ahead minutes left." \
    "So she works on, and overwrites what bob wrote."
  run curl -sL -X PUT "$(url_of "$leader")/v1/registers/site" -d '{"value":"by bob"}'
  run curl -sL -X PUT "$(url_of "$leader")/v1/registers/site" -d '{"value":"by alice"}'
  run curl -sL "$(url_of "$leader")/v1/registers/site"
  expect "the value" "by alice" "$(got value)"
  evidence "writes over those of the holder" $(($(got accepted) - 1))
  end_lab "Who computes with the clocks of two machines is as wrong as the worse of them."
fi

chapter "The clock on the wall"
predict "Alice takes the lease for $ttl ms and does not renew. Then the wall clock of $leader jumps an hour ahead. When does bob get it?" \
  "at once: by that clock it has run out" \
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
reveal "The time of day is written beside the entries for people to read. No deadline is computed from it."
bob_releases
heal

chapter "The clock that counts"
say "A leader measures leases with a clock of its own, which counts from its start and cannot be set. But it can run wrongly."
predict "It runs at 200 %, twice as fast as it should. When does bob get alice's lease of $ttl ms?" \
  "after $ttl ms: the others would notice" \
  "*after $((ttl / 2)) ms" \
  "after $((ttl * 2)) ms"
fault '"fault":"clock_rate","percent":200'
alice_acquires
bob_waits
fast=$lasted
evidence "ms that alice still counts on, while bob has the lease" $((ttl - fast))
within "the time until bob got the lease" $((ttl / 2)) $ttl
reveal "This is the one clock that you have to trust: while it is right, no lease ends early. Nobody checks it, for the others" \
  "do not measure leases. A register that compares tokens does not look at clocks, and refuses alice all the same."
bob_releases
heal

chapter "The clock of the next leader"
predict "Alice's lease has run for one second of its three when the leader dies. How long will it last in all?" \
  "3 s: the others have counted too" \
  "*more than 4 s" \
  "for ever: nobody knows when it ends"
alice_acquires
must sleep 1
must scripts/cluster.sh kill "$leader"
left=$((began + ttl - $(uptime_ms)))
must "$binary" acquire --holder bob --wait 50s jobs/site
stop_watch
evidence "ms that alice had left when $leader died" $left
within "the time until bob got the lease" $((ttl + 1000)) $((ttl + 1000 + 2 * 2500))
reveal "Clocks of two machines cannot be compared, so a new leader does not ask how long a lease has run:" \
  "it gives every lease its full time again. That is late, and never early."

say "" "How long a lease of $ttl ms has lasted:" \
  "  $forward ms   while the wall clock jumped an hour ahead" \
  "  $back ms   while it jumped an hour back" \
  "  $fast ms   while the leader's lease clock ran at 200 %" \
  "  $lasted ms   when its leader died after one second"
end_lab "Trust the clock that counts, in the leader and in the holder. The clocks on the wall decide nothing."
