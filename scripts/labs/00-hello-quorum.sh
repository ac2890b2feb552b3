#!/usr/bin/env bash
# Lab 0: Hello, quorum. Ask a follower for a lease, and find out where the token comes from.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

chapter "Start three nodes"
lab_cluster 3
follower=$(a_follower)
say "$leader is the leader. We will send our request to $follower, which is a follower."

chapter "Ask the wrong node"
predict "Alice asks $follower for a lease. What is the response?" \
  "200: it grants the lease and informs the other nodes" \
  "*307: it redirects her to $leader" \
  "503: the service is unavailable"
run curl -si "$(url_of "$follower")/v1/acquire" -d "$(json_body jobs/report alice '"ttl_ms":60000')"
expect "the status" 307 "$(http_status)"
believed=$((code == 0))
reveal "Only the leader can append entries to the log, so only the leader can grant a lease. A follower" \
  "knows which node is the leader, and names it in the Location header."

if ! protected; then
  chapter "Trust curl's exit code"
  predict "The exit code of that curl was $code. Does alice have the lease?" "yes, 0 is success" "*no"
  run curl -sL "$(url_of "$follower")/v1/leases/jobs/report"
  expect "the state of the lease" free "$(got state)"
  reveal "The exit code only shows that curl received a response. A script that checks nothing else starts its" \
    "work, and so does a copy of that script on another machine. Use curl -L to follow the redirect, and" \
    "check that the response contains a token."
  evidence "scripts that would have begun to work" "$believed"
  end_lab "A response is not necessarily a grant: alice's script would have run without a lease."
fi

chapter "Follow the redirect"
say "With -L, curl follows the redirect."
run curl -siL "$(url_of "$follower")/v1/acquire" -d "$(json_body jobs/report alice '"ttl_ms":60000')"
redirects=$(grep -c '^Location:' <<<"$output" || true)
expect "the holder" alice "$(got holder)"
token=$(got token)
expect_above "the token" 0 "$token"

chapter "Where does the token come from?"
predict "Alice has token $token. Where does this number come from?" \
  "from a counter in the memory of $leader" \
  "from the clock of $leader" \
  "*it is the index of her grant in the replicated log"
copies=0
for node in $(private_nodes); do
  wait_for_index "$node" "$token"
  run curl -s "$(url_of "$node")/v1/log?from=$token&limit=1"
  entry=${output#*\"entries\"}
  [[ $(field "$entry" index) != "$token" || $(field "$entry" holder) != alice ]] || copies=$((copies + 1))
done
expect_above "the nodes that have alice's acquire as entry $token" 1 "$copies"
reveal "Log entry $token is alice's acquire, and $copies of 3 nodes have it. The leader responded once two" \
  "nodes had the entry on disk. No future leader can issue this token again, because every later grant" \
  "has a higher index."
evidence "redirects followed" "$redirects"
evidence "nodes with the entry of the grant" "$copies" 2

end_lab "A token is the index of the log entry that granted the lease, and a majority of the nodes has that entry."
