#!/usr/bin/env bash
# Lab 6: The lost reply. Lose the response to an acquire, and find out whether the request was applied.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

# lose_response BODY: sends an acquire whose response the leader drops.
lose_response() {
  find_leader
  local url
  url=$(url_of "$leader")
  must "$binary" fault drop_reply --path /v1/acquire --count 1 --for "$all_day" --server "${url#http://}"
  run curl -sS "$url/v1/acquire" -d "$1"
  lost=$((code == 52)) # 0 if another node has become the leader in the meantime
}

# read_lease NAME: leaves the lease in $output, without showing it.
read_lease() {
  capture "$binary" get --json "$1"
  expect "the exit code of get" 0 "$code"
}

# acquires NAME INDEX: prints alice's acquires of that lease, one log entry per line, from INDEX on.
acquires() {
  ask --max-time 3 "$(url_of "$(wait_for_leader 2 || echo "$leader")")/v1/log?from=$2&limit=200" |
    grep -o "{[^{}]*\"kind\":\"acquire\",\"name\":\"$1\",\"holder\":\"alice\"[^{}]*}"
}

# These checks look at the log entries after entry $seen.
sent_new_request() { (($(acquires jobs/invoices $((seen + 1)) | grep -cvF "\"request_id\":\"$id\"") > 0)); }
sent_same_request() { [[ $(acquires jobs/invoices $((seen + 1))) == *"\"request_id\":\"$id\""* ]]; }

# show_log NAME INDEX: prints alice's acquires, and stores the number of different IDs in $requests.
show_log() {
  local entry entries
  find_leader
  entries=$(acquires "$1" "$2") || not_as_expected "the log" "alice's requests" "none"
  say "" "These are alice's acquires of $1 in the log:"
  while read -r entry; do say "  $(pick "index request_id" "$entry")"; done <<<"$entries"
  requests=$(grep -o '"request_id":"[^"]*"' <<<"$entries" | sort -u | grep -c .)
}

chapter "Lose a response"
web_view=leases lab_cluster 3
say "" "Alice needs the lease jobs/invoices to send today's invoices."
id=alice-invoices-1
if protected; then
  say "She identifies her request with the request ID $id."
  fields="\"ttl_ms\":$all_day_ms,\"request_id\":\"$id\""
else
  say "Her script sends the name of the lease, the holder and the TTL, but no request ID."
  fields="\"ttl_ms\":$all_day_ms"
fi
predict "Alice sends an acquire, and the connection closes without a response. What does she know?" \
  "*She cannot know whether she holds the lease." \
  "She knows that the server received the request, so she holds the lease." \
  "She knows that the request failed, so she does not hold the lease."
lose_response "$(json_body jobs/invoices alice "$fields")"
evidence "answers lost" "$lost"
reveal "We know that $leader applied her request, because we told it to drop only the response. Alice could" \
  "see the same error if $leader had crashed before it wrote anything to its log."
read_lease jobs/invoices
token=$(got token) seen=$(got index)
expect "the holder" alice "$(got holder)"

chapter "Retry as a new request"
say "Alice tries again, as most scripts would. Nothing connects this request with her first request."
predict "How does the cluster respond to the second acquire by alice?" \
  "It returns her existing token, because the holder name is the same." \
  "*It refuses the request, because the lease is held." \
  "It replaces her grant with a new grant that has a higher token."
filter=wrap your_turn "Acquire jobs/invoices as the holder alice, without giving a request ID." \
  "bin/leasehold acquire --holder HOLDER NAME" \
  sent_new_request "$binary" acquire --holder alice jobs/invoices
read_lease jobs/invoices
expect "the token of the lease" "$token" "$(got token)"
reveal "Alice is blocked by her own grant. The holder name does not prove that this is the same client." \
  "Two processes might both call themselves alice, and then both would hold the lease."

if ! protected; then
  chapter "Wait for the lease"
  say "That grant lasts a day, so we repeat the experiment with jobs/reminders and a TTL of 4 s. This time," \
    "her retry waits in the queue for up to a minute."
  predict "The response to her first acquire is lost again. When does her retry get the lease?" \
    "*It gets the lease after 4 s, because her first grant has to expire." \
    "It gets the lease immediately, because she is already the holder." \
    "It does not get the lease, and gives up after a minute."
  began=$(now_ms)
  lose_response "$(json_body jobs/reminders alice '"ttl_ms":4000')"
  ((lost)) || evidence "answers lost" 0
  showing "holder token" "$binary" acquire --json --holder alice --ttl "$all_day" --wait 1m jobs/reminders
  waited=$(($(now_ms) - began)) second=$(got token)
  expect_above "the second token" 0 "$second"
  read_lease jobs/reminders
  first=$(got last.token)
  expect "the previous holder" alice "$(got last.holder)"
  expect "the end of the previous grant" expired "$(got last.how)"
  show_log jobs/reminders "$first"
  reveal "She needed $waited ms to get a lease that no other client wanted. Token $first was hers too, but she" \
    "never learned that, and no client could work until it expired. Her new token is $second."
  evidence "requests in the log for one wish" "$requests" 2
  evidence "milliseconds that alice waited for herself" "$waited" 500
  end_lab "Without a request ID, a retry is a new request. Alice got two grants, and the first grant blocked the lease without being used."
fi

chapter "Retry with the request ID"
say "Alice can look up the outcome of her first request by its ID:"
must "$binary" requests "$id"
[[ $output == *granted* ]] || not_as_expected "the state of the request" granted "$output"
read_lease jobs/invoices
seen=$(got index)
predict "She can also send the acquire again with the same request ID. What does she receive?" \
  "*She receives the grant that her first request made, with token $token." \
  "She receives a new grant with a higher token, because this is a new log entry." \
  "She receives an error, because a request ID can be used only once."
your_turn "Acquire jobs/invoices as the holder alice, with the request ID $id." \
  "bin/leasehold acquire --holder HOLDER --request-id ID NAME" \
  sent_same_request showing "holder token replayed" \
  "$binary" acquire --json --holder alice --ttl "$all_day" --request-id "$id" jobs/invoices
[[ $own_command ]] || expect "the token in the response to the retry" "$token" "$(got token)"
read_lease jobs/invoices
expect "the token of the lease" "$token" "$(got token)"
expect "the request that made the grant" "$id" "$(got request_id)"
show_log jobs/invoices "$token"
evidence "requests in the log" "$requests" 2
reveal "Raft does not detect duplicates, so every attempt became a log entry. The state machine recognized" \
  "the ID of entry $token and returned the same grant. The refused request had a random ID." \
  "The TTL has been running since the first attempt, so alice renews before she relies on the lease:"
showing "token remaining_ms" "$binary" renew --json --holder alice --token "$token" jobs/invoices
expect "the token after the renewal" "$token" "$(got token)"

end_lab "A lost response does not tell you whether the request was applied. A retry with the same request ID does, and it does not create a second grant."
