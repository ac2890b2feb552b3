#!/usr/bin/env bash
# Lab 12: The zombie leader's timer. Pause the leader for two TTLs, make it the leader again, and let its old timer fire.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

ttl=6 # seconds; longer than a leader change

# another_leads: succeeds if a node other than $old is the leader and is ready. It sets $leader.
another_leads() { leader=$(private_leader) && [[ $leader != "$old" ]] && ask --fail --output /dev/null "$(url_of "$leader")/readyz"; }

# last_event KIND: stores the watcher's last line about such an event in $line, and its log index in
# $index.
last_event() {
  line=$(grep -E "^[^ ]+ +[0-9]+ +$1 " "$private_dir/watch.jsonl" | tail -n 1)
  read -r _ index _ <<<"$line"
}
happened() { last_event "$1" && [[ $line ]]; }
holds() { [[ $(count_of "$1" '"event":"held"') == 1 ]]; }

address_of() { local url; url=$(url_of "$1"); echo "${url#http://}"; }
last_index() { field "$(ask "$(url_of "$1")/v1/status")" last_index; }
# is_ahead: succeeds if $old has an entry that was appended after the link was cut.
is_ahead() { (($(last_index "$old") > had)); }
old_leads() { [[ $(private_leader) == "$old" ]]; }

if ! protected; then
  chapter "Build leasehold without the check for late expiries"
  say "We build leasehold from source with that check removed. The first build may take a few minutes."
  use_mutant M10
fi

chapter "Start three nodes, one of them with an injected fault"
lab_cluster 3
old=$leader
say "Alice holds a lease with a TTL of $ttl s. $old is the leader, so it runs the lease's expiry timer. A" \
  "correct node discards its timers when it loses the leadership. We" \
  "inject a fault that makes $old keep them."
must "$binary" fault late_expiry --for 10m --server "$(address_of "$old")"
start_worker watch "$binary" watch --since 0 --prefix jobs/
start_worker alice "$binary" hold --holder alice --ttl "${ttl}s" --json jobs/report
wait_until 10 holds alice || not_as_expected "the holder" alice nobody

chapter "Pause the leader for $((2 * ttl)) s"
predict "$old is paused for twice the TTL, while alice keeps renewing. What happens to her lease?" \
  "it expires: only $old knew when she last renewed" \
  "*she keeps it: another leader takes over, and she renews there" \
  "she keeps it, but nobody can renew until $old resumes"
must scripts/cluster.sh pause "$old"
frozen=$(now_ms)
wait_until 20 another_leads || not_as_expected "the other two nodes" "a leader" none
say "$leader leads now. Two TTLs pass …"
long_enough() { (($(now_ms) > frozen + 2000 * ttl)); }
wait_until $((2 * ttl + 5)) long_enough
must scripts/cluster.sh resume "$old"
stood=$(($(now_ms) - frozen))
run curl -sL "$(url_of "$leader")/v1/leases/jobs/report"
expect "the holder" alice "$(got holder)"
token=$(got token)
reveal "$leader took over and restarted her TTL. She now renews there: $(got renewals) renewals so far," \
  "still with token $token."

chapter "The zombie leads again"
ends="alice's lease ends, though she has renewed it"
does_nothing='an entry "expire" is committed but has no effect'
if protected; then does_nothing="*$does_nothing"; else ends="*$ends"; fi
predict "$old has resumed and will soon be the leader again. It still has its old timer, which is long overdue. What will happen?" \
  "nothing: the other two nodes refuse to replicate an invalid entry" "$ends" "$does_nothing"
other=$(private_nodes | grep -vxF "$old" | grep -vxF "$leader")
say "To ensure that $old wins the next election, we cut the link from $leader to $other. $other then" \
  "misses a renewal, and a node with an outdated log cannot be elected. Then we kill $leader."
must "$binary" fault cut --peers "$other" --for 10m --server "$(address_of "$leader")"
had=$(last_index "$leader")
wait_until 10 is_ahead || not_as_expected "the log of $old" "a renewal that $other lacks" none
must scripts/cluster.sh kill "$leader"
wait_until 20 old_leads || not_as_expected "the leader" "$old" "$(private_leader || true)"
leader=$old
say "$old leads again."

if ! protected; then
  wait_until 10 happened expired || true
  evidence "late expiries that ended a lease" "$(grep -c ' expired ' "$private_dir/watch.jsonl" || true)"
  ended=$index ended_at=${line%% *}
  last_event renewed
  early=$(($(log_time "$ended_at") - $(log_time "${line%% *}")))
  run grep -E "^[^ ]+ +($index|$ended) " "$private_dir/watch.jsonl"
  run curl -s "$(url_of "$old")/v1/log?from=$ended&limit=1"
  wait_until $((2 * ttl)) grep -q '"event":"lost"' "$private_dir/alice.jsonl" || not_as_expected "what alice learns" "that her lease is lost" nothing
  run tail -n 1 "$private_dir/alice.jsonl"
  ((early < ttl * 1000)) || not_as_expected "the time between her renewal and the end" "less than the TTL" "$early ms"
  reveal "With the check, the same entry would be in the log but would have no effect. Here the state machine" \
    "applies it: alice renewed for ${ttl}000 ms at index $index, and lost the lease only $early ms later."
  end_lab "If the state machine does not check an expiry, a late expiry can end a lease that was renewed."
fi

wait_until 10 happened refused || true
late=$(grep -c " refused " "$private_dir/watch.jsonl" || true)
evidence "late expiries that came into the log" "$late"
evidence "milliseconds for which the leader stood still" "$stood" $((2000 * ttl))
run grep " refused " "$private_dir/watch.jsonl"
run curl -s "$(url_of "$old")/v1/log?from=$index&limit=1"
entry=${output#*\"entries\"}
expect "the kind of entry $index" expire "$(field "$entry" kind)"
expect "its token" "$token" "$(field "$entry" token)"
run curl -sL "$(url_of "$old")/v1/leases/jobs/report"
expect "the holder" alice "$(got holder)"
expect "the token" "$token" "$(got token)"
expect "the grants that ended" 0 "$(grep -c ' expired ' "$private_dir/watch.jsonl" || true)"
reveal "The entry was committed like any other. Followers replicate whatever the leader sends, without" \
  "checking its content."

predict "So why does alice still have her lease?" \
  "$old checked its clock again and withdrew the entry" \
  "*the entry names the renewal that its deadline was based on, and there has been a later renewal" \
  "an expiry needs the consent of the holder"
reveal "The entry says: expire token $token if its last renewal was at index $(field "$entry" renewal) and" \
  "the term is still $(field "$entry" of_term). Neither condition holds any more. Every node checks" \
  "this when it applies the entry, using only the log and no clock."

end_lab "A late expiry is harmless, because it names the renewal and the term that it was based on."
