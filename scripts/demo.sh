#!/usr/bin/env bash
# Demonstrates the main ideas of leasehold in a few seconds, on three real processes. The script
# shows every command before it runs, and checks every result.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
# shellcheck source=scripts/private.sh
source "$repo/scripts/private.sh"
# shellcheck source=scripts/tell.sh
source "$repo/scripts/tell.sh"
need curl sed tail mktemp

# ---- The demo -------------------------------------------------------------------

cd "$repo"
say "This demo shows leasehold in nine steps: how three nodes grant a lease, and what happens when the" \
  "leader or a lease holder fails." \
  "It uses a temporary directory and free ports, and cleans up at the end." \
  "Lines that begin with \$ are commands that you can also type yourself."
build_if_missing
use_private_cluster "${TMPDIR:-/tmp}"
printf '\n$ export LEASEHOLD_CLUSTER_DIR=%q LEASEHOLD_BASE_PORT=%s\n' "$LEASEHOLD_CLUSTER_DIR" "$LEASEHOLD_BASE_PORT"

step "Start three nodes"
must scripts/cluster.sh start 3
leader=$(private_leader)
follower=n1
[[ $leader != n1 ]] || follower=n2
say "The nodes have elected $leader as the leader. The other two, including $follower, are followers."

step "Ask a follower for a lease"
say "Only the leader can grant a lease. A follower redirects the client to the leader (status 307)."
must curl -si "$(url_of "$follower")/v1/acquire" -d "$(json_body demo/job alice '"ttl_ms":20000')"
expect "the status of a follower's response" 307 "$(http_status)"
[[ $output == *"Location: $(url_of "$leader")/v1/acquire"* ]] || expect "the redirect" "a Location at $leader" "$output"
say "" "With -L, curl follows the redirect, and alice gets the lease."
must curl -sL "$(url_of "$follower")/v1/acquire" -d "$(json_body demo/job alice '"ttl_ms":20000')"
token=$(got token)
expect_above "the token" 0 "$token"
say "Her fencing token is $token. It identifies this grant, and every later grant has a higher token."

step "Where does the token come from?"
say "The token is the index of the Raft log entry that granted the lease. Every node has that entry:"
for node in n1 n2 n3; do
  wait_for_index "$node" "$token"
  must curl -s "$(url_of "$node")/v1/log?from=$token&limit=1"
  entry=${output#*\"entries\"} # the next object is the entry
  expect "the index of the entry on $node" "$token" "$(field "$entry" index || true)"
  expect "the kind of entry $token on $node" acquire "$(field "$entry" kind || true)"
  expect "the holder in entry $token on $node" alice "$(field "$entry" holder || true)"
done

step "Kill the leader"
old_term=$(field "$(ask "$(url_of "$leader")/v1/status")" term || true)
begin=$(now_ms)
must scripts/cluster.sh kill leader
dead=$leader
leader=$(wait_for_leader 15) || expect "a new leader after the crash of $dead" "one within 15 s" "none"
took=$(($(now_ms) - begin))
must curl -s "$(url_of "$leader")/v1/status"
expect_above "the new term" "$old_term" "$(got term)"
say "$leader became the leader within $took ms of the crash. The two remaining nodes waited until the" \
  "heartbeats of $dead timed out, and then held an election." \
  "The term rose from $old_term to $(got term)." \
  "Fast failover skips this wait after a crash, but scripts/cluster.sh turns it off (see lab 1)."

step "The lease survives the leader change"
say "The grant is in the log of both remaining nodes, so alice can renew" \
  "her lease with the same token, $token."
must curl -sL "$(url_of "$leader")/v1/renew" -d "$(json_body demo/job alice "\"token\":$token")"
expect "the token after the renewal" "$token" "$(got token)"

step "A wrong token is rejected"
wrong=$((token - 1))
say "This lease was never granted with token $wrong. Note the status and the field \"detail\"."
must curl -siL "$(url_of "$leader")/v1/release" -d "$(json_body demo/job alice "\"token\":$wrong")"
expect "the status of a release with token $wrong" 410 "$(http_status)"
expect "the code of a release with token $wrong" lease_lost "$(got code)"
say "" "With the correct token, alice releases the lease."
must curl -sL "$(url_of "$leader")/v1/release" -d "$(json_body demo/job alice "\"token\":$token")"
expect "the token of the release" "$token" "$(got token)"

step "A lease expires if its holder stops renewing"
say "worker-a acquires a lease for one second and never renews it."
must curl -sL "$(url_of "$leader")/v1/acquire" -d "$(json_body demo/batch worker-a '"ttl_ms":1000')"
first=$(got token)
expect_above "the token of worker-a" "$token" "$first"
say "" "worker-b requests the same lease and is refused (409). \"retry_after_ms\" says how long to wait."
must curl -siL "$(url_of "$leader")/v1/acquire" -d "$(json_body demo/batch worker-b '"ttl_ms":10000')"
expect "the status of worker-b's first attempt" 409 "$(http_status)"
expect "the code of worker-b's first attempt" held "$(got code)"
retry=$(got retry_after_ms)
expect_above "retry_after_ms" 0 "$retry"
say "" "worker-b waits that long and retries. By then, the grant of worker-a has expired."
must sleep "$(printf '%d.%03d' $((retry / 1000)) $((retry % 1000)))"
must curl -sL "$(url_of "$leader")/v1/acquire" -d "$(json_body demo/batch worker-b '"ttl_ms":10000')"
second=$(got token)
expect_above "the token of worker-b" "$first" "$second"
say "worker-b has token $second, which is higher than worker-a's token $first. Tokens only increase."

step "The former holder returns"
say "worker-a believes that it still holds the lease, and tries to release it. The server refuses, and" \
  "reports how the grant ended and at which log index."
must curl -siL "$(url_of "$leader")/v1/release" -d "$(json_body demo/batch worker-a "\"token\":$first")"
expect "the status of worker-a's late release" 410 "$(http_status)"
expect "how the grant of worker-a ended" expired "$(got how)"
detail=$(got detail)
ended=$(got index)
expect_above "the index at which the grant ended" "$first" "$ended"
[[ $detail == *expired* && $detail == *"$ended"* ]] ||
  expect "the detail" "a sentence with \"expired\" and the index $ended" "$detail"
say "" "An expiry is also a log entry, so all nodes agree on when the grant ended. Here is that entry:"
must curl -s "$(url_of "$leader")/v1/log?from=$ended&limit=1"
entry=${output#*\"entries\"}
expect "the kind of entry $ended" expire "$(field "$entry" kind || true)"
expect "the token in entry $ended" "$first" "$(field "$entry" token || true)"

step "Stop"
must scripts/cluster.sh stop
printf '\nAll %d steps passed. Next, run "make cluster" and follow docs/TOUR.md.\n' "$heading"
