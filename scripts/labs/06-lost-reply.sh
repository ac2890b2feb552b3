#!/usr/bin/env bash
# Lab 6: The lost reply. Lose the response to an acquire, and find out whether the request was applied.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

# acquire_without_response BODY: sends an acquire whose response is dropped.
acquire_without_response() {
  find_leader
  must curl -s "$(url_of "$leader")/v1/faults" -d '{"fault":"drop_reply","path":"/v1/acquire","count":1,"duration_ms":60000}'
  say "$leader will apply the next acquire, and then close the connection without responding."
  predict "Alice sends an acquire, and the connection closes without a response. What does she know now?" \
    "the lease is not hers: an error means that nothing has happened" \
    "the lease is hers: the server had her request" \
    "*she cannot know whether the lease is hers"
  run curl -s "$(url_of "$leader")/v1/acquire" -d "$1"
  evidence "answers lost" $((code == 52)) # 0 if another node leads by now
  reveal "Curl's exit code 52 means an empty reply. We know that $leader applied her request, because we" \
    "injected the fault. But alice would see the same error if $leader" \
    "had crashed before reading the request."
}

# requests_in_log: stores in $intents how many distinct requests of alice the log has, starting at
# entry $token.
requests_in_log() {
  run curl -sL "$(url_of "$leader")/v1/log?from=$token&limit=20"
  intents=$(grep -o '"kind":"acquire","name":"jobs/invoices","holder":"alice","request_id":"[^"]*"' <<<"$output" | sort -u | wc -l)
  intents=$((intents)) # wc of macOS prints spaces
}

chapter "Start three nodes in lab mode"
lab_cluster 3

chapter "Lose a response"
if ! protected; then
  say "Alice wants to send the invoices exactly once. Her script sends the lease name, the holder and the" \
    "TTL, but no request ID."
  body=$(json_body jobs/invoices alice '"ttl_ms":3000')
  acquire_without_response "$body"

  chapter "Retry"
  predict "Her script retries, and is willing to wait for 10 s. When will it get the lease?" \
    "immediately: alice has it already" \
    "*when her own first grant has expired" \
    "not at all: it will be refused after 10 s"
  asked=$(now_ms)
  max_time=15 run curl -sL "$(url_of "$leader")/v1/acquire" -d "${body%\}},\"wait_ms\":10000}"
  waited=$(($(now_ms) - asked)) second=$(got token)
  expect_above "the second token" 0 "$second"
  must curl -sL "$(url_of "$leader")/v1/leases/jobs/invoices"
  last=${output#*\"last\":}
  expect "the holder before alice" alice "$(field "$last" holder || true)"
  expect "how the grant before ended" expired "$(field "$last" how || true)"
  token=$(field "$last" token || true)
  reveal "She waited $waited ms for her own grant to expire. Token $token was also hers, but she never learned" \
    "that. No client could work in the meantime. With a TTL of ten minutes," \
    "the delay would have been ten minutes."
  requests_in_log
  say "The log has $intents separate requests from alice, so there were two grants: $token and $second."
  evidence "requests in the log for one wish" "$intents" 2
  evidence "milliseconds that alice waited for herself" "$waited" 500
  end_lab "Without a request ID, a retry is a new request. Alice got two grants, and the first one blocked the lease without being used."
fi

say "Alice wants to send the invoices exactly once. She identifies her request with the request_id" \
  "alice-invoices-1."
named=$(json_body jobs/invoices alice '"ttl_ms":60000,"request_id":"alice-invoices-1"')
acquire_without_response "$named"

chapter "Retry without the request ID"
predict "She retries, but forgets the request_id. How does $leader respond?" \
  "200: alice has it already, here is her token" \
  "200: a new grant, with a new token" \
  "*409: the lease is held, by alice"
run curl -sL "$(url_of "$leader")/v1/acquire" -d "$(json_body jobs/invoices alice '"ttl_ms":60000')"
expect "the status" 409 "$(got status)"
held=${output#*\"lease\":}
expect "who holds the lease" alice "$(field "$held" holder || true)"
token=$(field "$held" token || true)
expect_above "the token of the first request" 0 "$token"
reveal "Her own grant blocks her. The holder name cannot prove that this is the same client: two processes" \
  "might both call themselves alice, and then both would hold the lease."

chapter "Retry with the request ID"
say "She can look up the outcome of her first request:"
run curl -sL "$(url_of "$leader")/v1/requests/alice-invoices-1"
expect "the state of the request" granted "$(got state)"
predict "Now she sends exactly the same request as the first time. Which token will she get?" "*$token" "a higher one"
run curl -sL "$(url_of "$leader")/v1/acquire" -d "$named"
expect "the token" "$token" "$(got token)"
expect "replayed" true "$(got replayed)"
reveal "The request ID is the same, so she receives the same grant. \"replayed\" marks the response as a" \
  "repetition. The TTL has been running since the first attempt, so she" \
  "renews the lease before she relies on it:"
must curl -sL "$(url_of "$leader")/v1/renew" -d "$(json_body jobs/invoices alice "\"token\":$token")"
expect "the token after the renewal" "$token" "$(got token)"

chapter "Did my request happen?"
requests_in_log
expect "the requests of alice in the log" 2 "$intents"
say "Every attempt that reached the leader is in the log. There are two distinct requests." \
  "alice-invoices-1 was sent twice and granted once. The other request got" \
  "an ID from the server and was refused."
evidence "requests in the log" "$intents" 2

end_lab "An error does not tell you whether a request was applied. A retry with the same request_id does, and it never creates a second grant."
