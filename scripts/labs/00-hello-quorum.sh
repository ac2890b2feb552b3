#!/usr/bin/env bash
# Lab 0: Hello, quorum. Send a request to a follower, acquire a lease, and find out where its token comes from.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

request=$(json_body jobs/report alice "\"ttl_ms\":$all_day_ms")

# lease_is_held: reads the lease through a follower. It sets $holder, $token and $redirects.
lease_is_held() {
  local lease
  find_leader
  lease=$(ask --max-time 3 -L --write-out '%{num_redirects}' "$(url_of "$(a_follower)")/v1/leases/jobs/report")
  [[ $(field "$lease" state) == held ]] || return 1
  holder=$(field "$lease" holder) token=$(field "$lease" token) redirects=${lease##*$'\n'}
}

has_grant() { [[ $(log_entry "$1" "$token") == *'"kind":"acquire"'* ]]; }

chapter "Start three nodes"
say "Each node is a real process on this machine. A line that begins with \$ is a command that the lab" \
  "runs for you. You do not need a second terminal, but you can use one at any time." ""
lab_cluster 3

chapter "Send a request to a follower"
say "A lease is a named lock that expires unless its holder renews it within a time to live (TTL)." \
  "Alice wants the lease jobs/report, with a TTL of one day."
predict "Alice sends her request to a follower instead of the leader. What does the follower do?" \
  "It grants the lease and informs the other nodes." \
  "*It responds with a redirect to the address of the leader." \
  "It forwards the request to the leader and returns the leader's response."
find_leader
follower=$(a_follower)
showing "code leader.id leader.address" curl -sS "$(url_of "$follower")/v1/acquire" -d "$request"
expect "the status" 307 "$status"
believed=$((code == 0))
say "" "The labs print only the HTTP status and the fields that matter. To see a whole JSON response, run" \
  "the command in a second terminal."
reveal "Only the leader can append entries to the log, so only the leader can grant a lease. The follower" \
  "$follower responded with HTTP 307, a redirect, and named $(got leader.id) as the leader."

if ! protected; then
  chapter "Trust the exit code of curl"
  predict "That curl command exited with code $code, which means success. Who holds the lease now?" \
    "Alice holds it." \
    "$follower holds it on her behalf." \
    "*Nobody holds the lease yet."
  find_leader
  showing "name state holder" curl -sSL "$(url_of "$follower")/v1/leases/jobs/report"
  expect "the state of the lease" free "$(got state)"
  reveal "The exit code only shows that curl received a response. A script that checks nothing else starts its" \
    "work, and so does a copy of that script on another machine. Use curl -L to follow the redirect, and" \
    "check that the response contains a token."
  evidence "scripts that would have begun to work" "$believed"
  end_lab "A response is not necessarily a grant: alice's script would have run without a lease."
fi

chapter "Acquire the lease"
before=find_leader your_turn "Acquire the lease jobs/report for alice." \
  "Repeat the curl command above with the option -L, which makes curl follow redirects." \
  lease_is_held showing "name holder token" curl -sSL "$(url_of "$follower")/v1/acquire" -d "$request"
say "" "The leader granted the lease to $holder, with the token $token. A token is a number that identifies one" \
  "grant. Later grants have higher tokens, and lab 3 shows why that matters."

chapter "Where does the token come from?"
predict "Where does the number $token come from?" \
  "It is the value of a counter in the leader's memory." \
  "It is the term of the leader." \
  "*It is the index of an entry in the log."
copies=0
for node in $(private_nodes); do
  if wait_until 10 has_grant "$node"; then copies=$((copies + 1)); fi
  show "$(typed curl -sS "$(url_of "$node")/v1/log?from=$token&limit=1")"
  say "  $(pick "index term kind name holder" "$(log_entry "$node" "$token")")"
done
expect_above "the nodes that have the acquire as entry $token" 1 "$copies"
reveal "Entry $token is the acquire, and $copies of 3 nodes have it. The leader created the entry in its own term, so" \
  "the entry was committed as soon as a majority, or quorum, had stored it: two of the three nodes." \
  "Only then did the leader respond. Every later leader has this entry, so every later grant gets a" \
  "higher index."
evidence "redirects followed" "$redirects"
evidence "nodes with the entry of the grant" "$copies" 2

chapter "The first three entries"
say "No grant has a token below 4, because the log begins with these entries:" ""
find_leader
show "$(typed curl -sS "$(url_of "$leader")/v1/log?from=1&limit=3")"
kinds=()
for index in 1 2 3; do
  entry=$(log_entry "$leader" "$index")
  kinds+=("$(field "$entry" kind)")
  say "  $(pick "index term kind node.id" "$entry")"
done
# If the first leader was replaced immediately, entry 3 is the noop of its successor.
expect "the first two entries" "configuration noop" "${kinds[0]} ${kinds[1]}"
say ""
say_item "configuration  " "This entry lists the members. Each node writes it at its first start, in term 1," \
  "before there is any leader. An election increases the term, so the first leader has term 2, or a" \
  "higher term if the first election fails."
say_item "noop           " "Every new leader appends an empty entry (section 8 of the paper). Committing it" \
  "also commits all earlier entries."
say_item "lead           " "This entry is leasehold's own. It records the new leader, which begins to serve" \
  "clients once it has applied the entry."

end_lab "A token is the index of the log entry that granted the lease, and a majority of the nodes has that entry."
