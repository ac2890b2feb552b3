#!/usr/bin/env bash
# Lab 12: The zombie leader's timer. A paused leader returns, leads again, and its old expiry timer fires.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

ttl=6 # seconds; longer than a leader change

old_leads() { [[ $(private_leader) == "$old" ]]; }

# renew TTL: renews alice's lease at the leader. The paused node would accept the connection and then
# never respond, so the command names its server.
renew() {
  find_leader
  showing "token ttl_ms index" "$binary" renew --json --holder alice --token "$token" --ttl "$1" --server "$(address_of "$leader")" jobs/report
}

# expiry_is_applied: succeeds if the watcher has seen the outcome of an expiry. It stores the event in
# $event.
expiry_is_applied() {
  event=$(worker_said watch '"kind":"(refused|expired)"' | head -n 1)
  [[ $event ]]
}

chapter "Start three nodes"
if ! protected; then
  say "We first build a version of leasehold whose state machine does not check whether an expiry is" \
    "outdated. This may take a minute."
  use_mutant M10
fi
web_view=events lab_cluster 3
say "" "Only the leader runs expiry timers. When a timer fires, the leader appends an entry \"expire\" to the" \
  "log. A correct node discards its timers when it loses the leadership, but in this lab we inject a" \
  "fault that makes the leader keep them."

chapter "Pause the leader"
predict "Alice has a lease with a TTL of $ttl s, and keeps renewing it. The leader is paused for $((2 * ttl)) s. What happens to her lease?" \
  "It expires, because only the paused leader knew her deadline." \
  "*She keeps it, because she can renew it at a new leader." \
  "She keeps it, but she cannot renew it until the leader resumes."
find_leader
old=$leader
must "$binary" fault late_expiry --for "$all_day" --server "$(address_of "$old")"
showing "holder token ttl_ms term" "$binary" acquire --json --holder alice --ttl "${ttl}s" jobs/report
expect "the holder" alice "$(got holder)"
token=$(got token)
must scripts/cluster.sh pause "$old"
paused=$(now_ms)
renew "${ttl}s"
say "$leader is the leader now. Alice renews every second until two TTLs have passed."
while ((code == 0 && $(now_ms) - paused < 2000 * ttl)); do
  sleep 1
  renew "${ttl}s" >/dev/null
done
say "Her last renewal extends the TTL to a day, so that you have time to think:"
renew "$all_day"
evidence "leases that alice has kept" $((code == 0))
renewal=$(got index)
evidence "milliseconds for which the leader stood still" $(($(now_ms) - paused)) $((2000 * ttl))
reveal "The other two nodes elected $leader, which restarted her TTL. She still has token $token. $old is still" \
  "paused and knows nothing of her renewals, so its timer for her lease is overdue."

chapter "The zombie leads again"
ends="The entry is committed, and alice loses her lease." ignored="The entry is committed, but it has no effect."
if protected; then ignored="*$ignored"; else ends="*$ends"; fi
predict "$old resumes and becomes the leader again. Its old timer fires, and it appends \"expire\" for alice's lease. What happens?" \
  "The followers refuse to replicate the entry, because it is wrong." "$ends" "$ignored"
must scripts/cluster.sh resume "$old"
your_turn "Make $old the leader again." "bin/leasehold transfer NODE asks the leader to hand its role over to that node." \
  old_leads "$binary" transfer "$old"
start_worker watch "$binary" watch --json --since "$renewal" --prefix jobs/ >/dev/null
wait_until 30 expiry_is_applied || true
end_worker watch
if protected; then
  evidence "late expiries that came into the log" "$(count_of watch '"kind":"refused"')"
else
  evidence "late expiries that ended a lease" "$(count_of watch '"kind":"expired"')"
fi
index=$(field "$event" index)
find_leader
say "" "This is the entry that $old has appended:"
command=(curl -sS "$(url_of "$leader")/v1/log?from=$index&limit=1")
show "$(typed "${command[@]}")"
capture "${command[@]}"
entry=${output#*\"entries\"}
say "  $(pick "index term kind token renewal of_term" "$entry")"
expect "the kind of entry $index" expire "$(field "$entry" kind)"
expect "the token in entry $index" "$token" "$(field "$entry" token)"
showing "state holder token" "$binary" get --json jobs/report

if ! protected; then
  expect "the state of the lease" free "$(got state)"
  reveal "Followers replicate whatever the leader sends, and this state machine checks only the token of the" \
    "entry. Alice renewed for a day at index $renewal, and lost the lease at index $index. She will not" \
    "find out until her next renewal."
  end_lab "If the state machine does not check an expiry, a late expiry can end a lease that was renewed."
fi
expect "the holder" alice "$(got holder)"
expect "the token" "$token" "$(got token)"
reveal "The entry was committed like any other entry, because Raft does not look at the content of entries." \
  "The state machine then refused to end the grant."

chapter "Inside the state machine"
predict "How does the state machine know that this expiry is outdated?" \
  "*It compares the entry with the last renewal of the lease." \
  "It reads the node's clock and sees that the TTL has not passed." \
  "It asks alice whether she still needs the lease."
reveal "The entry says: end the grant with token $token if its last renewal is at index $(field "$entry" renewal) and the term is still $(field "$entry" of_term)." \
  "But the last renewal is at index $renewal, and the entry is from term $(field "$entry" term). Every node makes this comparison" \
  "when it applies the entry. It needs only the log and no clock, so all nodes reach the same result."

end_lab "A late expiry is harmless, because it names the renewal and the term on which its deadline was based."
