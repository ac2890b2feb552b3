#!/usr/bin/env bash
# Lab 6: The lost reply. Lose the answer to an acquire, and find out whether it happened.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

# ask_in_vain BODY: an acquire whose answer gets lost.
ask_in_vain() {
  find_leader
  must curl -s "$(url_of "$leader")/v1/faults" -d '{"fault":"drop_reply","path":"/v1/acquire","count":1,"duration_ms":60000}'
  say "$leader will carry out the next acquire, and then close the connection without a word."
  predict "Alice asks, and the connection ends without an answer. What does she know now?" \
    "the lease is not hers: an error means that nothing has happened" \
    "the lease is hers: the server had her request" \
    "*neither"
  run curl -s "$(url_of "$leader")/v1/acquire" -d "$1"
  evidence "answers lost" $((code == 52)) # 0 if another node leads by now
  reveal "Exit code 52 is an empty reply. We know that $leader did what she asked for, because we have made the fault." \
    "She sees what she would see if $leader had died before it read a word."
}

# requests_in_log: how many different requests of alice the log has from entry $token on.
requests_in_log() {
  run curl -sL "$(url_of "$leader")/v1/log?from=$token&limit=20"
  intents=$(grep -o '"kind":"acquire","name":"jobs/invoices","holder":"alice","request_id":"[^"]*"' <<<"$output" | sort -u | wc -l)
  intents=$((intents)) # wc of macOS prints spaces
}

chapter "Start three nodes that can be made to fail"
lab_cluster 3 --lab

chapter "Lose an answer"
if ! protected; then
  say "Alice wants to send the invoices, once. Her script sends name, holder and TTL, and gives the request no name of its own."
  body=$(json_body jobs/invoices alice '"ttl_ms":3000')
  ask_in_vain "$body"

  chapter "Ask again"
  predict "Her script asks again, and is ready to wait for 10 s. When will it get the lease?" \
    "at once: alice has it already" \
    "*when her own first grant has run out" \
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
  reveal "She stood in the queue behind herself for $waited ms. Token $token was hers too, and she never knew it." \
    "Nobody could work meanwhile. With a TTL of ten minutes it would have been ten minutes."
  requests_in_log
  say "For the log these are $intents wishes of somebody called alice, so there were two grants: $token and $second."
  evidence "requests in the log for one wish" "$intents" 2
  evidence "milliseconds that alice waited for herself" "$waited" 500
  end_lab "Without a name for the request, a retry is a second request: two grants for one wish, and the first was lost to everybody."
fi

say "Alice wants to send the invoices, once. Before she asks, she gives this wish a name: the request_id alice-invoices-1."
named=$(json_body jobs/invoices alice '"ttl_ms":60000,"request_id":"alice-invoices-1"')
ask_in_vain "$named"

chapter "Ask again without the name"
predict "She tries again, and forgets the request_id. What will $leader answer?" \
  "200: alice has it already, here is her token" \
  "200: a new grant, with a new token" \
  "*409: the lease is held, by alice"
run curl -sL "$(url_of "$leader")/v1/acquire" -d "$(json_body jobs/invoices alice '"ttl_ms":60000')"
expect "the status" 409 "$(got status)"
held=${output#*\"lease\":}
expect "who holds the lease" alice "$(field "$held" holder || true)"
token=$(field "$held" token || true)
expect_above "the token of the first request" 0 "$token"
reveal "Her own lost grant keeps her out. The holder's name is no proof: two processes may both call themselves alice," \
  "and if that were enough, both would have the lease."

chapter "Ask again with the name"
say "What became of that request? One can look:"
run curl -sL "$(url_of "$leader")/v1/requests/alice-invoices-1"
expect "the state of the request" granted "$(got state)"
predict "Now she sends her first request again, letter for letter. Which token will she get?" "*$token" "a higher one"
run curl -sL "$(url_of "$leader")/v1/acquire" -d "$named"
expect "the token" "$token" "$(got token)"
expect "replayed" true "$(got replayed)"
reveal "It is the same wish, so it is the same grant. \"replayed\" says that the answer is a repetition." \
  "The TTL runs since the first time. So she renews once before she relies on it:"
must curl -sL "$(url_of "$leader")/v1/renew" -d "$(json_body jobs/invoices alice "\"token\":$token")"
expect "the token after the renewal" "$token" "$(got token)"

chapter "Did my request happen?"
requests_in_log
expect "the requests of alice in the log" 2 "$intents"
say "Every one of her tries that arrived is in the log. The log has two wishes: alice-invoices-1, which was sent twice and granted once," \
  "and one that the server had to name itself. It was refused."
evidence "requests in the log" "$intents" 2

end_lab "An error does not say whether it happened. The same request_id, sent again, does, and it never makes a second grant."
