#!/usr/bin/env bash
# Demonstrates the main ideas of leasehold on three real processes. The script shows every command
# before it runs, and checks every result. At a terminal, it pauses between the steps.
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
# shellcheck source=scripts/private.sh
source "$repo/scripts/private.sh"
# shellcheck source=scripts/tell.sh
source "$repo/scripts/tell.sh"
need curl sed tail fold mktemp

# The leases last for a day, so that none of them expires while the demo waits for the reader.
day='"ttl_ms":86400000'

# next_step TITLE: begins a step. At a terminal, it first waits for Enter.
next_step() {
  if [[ -t 0 && -t 1 ]]; then
    printf '\nPress Enter to continue, or Ctrl-C to quit. '
    read -r || echo
  fi
  step "$1"
}

# write_as WRITER TOKEN: writes to the register "report".
write_as() {
  showing "verdict value code highest_token" \
    curl -sSL -X PUT "$(url_of "$leader")/v1/registers/report" -d "{\"value\":\"by $1\",\"token\":$2}"
}

cd "$repo"
say "This demo shows how three nodes grant a lease, and what happens when the leader" \
  "or a lease holder fails. It uses a temporary cluster and removes it at the end." \
  "Lines that begin with \$ are commands that you can also type yourself. The demo" \
  "prints only the important fields of each JSON response."
build_if_missing
use_private_cluster "${TMPDIR:-/tmp}"
printf '\n$ export LEASEHOLD_CLUSTER_DIR=%q LEASEHOLD_BASE_PORT=%s\n' "$LEASEHOLD_CLUSTER_DIR" "$LEASEHOLD_BASE_PORT"

step "Start three nodes"
show "scripts/cluster.sh start 3"
capture scripts/cluster.sh start 3
((code == 0)) || not_as_expected "the start of the cluster" "three running nodes" "$output"
web_ui=$(web_ui_in "$output")
must scripts/cluster.sh status
leader=$(wait_for_leader 15) || not_as_expected "the cluster" "a leader" "none"
survivor=n1
[[ $leader != n1 ]] || survivor=n2
say "The nodes have elected $leader as their leader." \
  "To watch the next steps in the web UI, open $web_ui"

next_step "Acquire a lease"
say "A lease is a lock that expires unless its holder renews it. Only the leader can" \
  "grant a lease, so a follower redirects the request."
request=$(json_body demo/job alice "$day")
showing "code leader.id" curl -sS "$(url_of "$survivor")/v1/acquire" -d "$request"
expect "the status of a follower's response" 307 "$status"
say "" "With -L, curl follows the redirect, and alice gets the lease."
showing "holder token" curl -sSL "$(url_of "$survivor")/v1/acquire" -d "$request"
alice=$(got token)
expect_above "alice's token" 0 "$alice"
say "" "While alice holds the lease, bob is refused."
showing "code lease.holder" curl -sSL "$(url_of "$leader")/v1/acquire" -d "$(json_body demo/job bob "$day")"
expect "the code of bob's request" held "$(got code)"

next_step "The token is a log index"
say "Alice's fencing token, $alice, is the index of the Raft log entry that granted the" \
  "lease. Every node has that entry."
for node in n1 n2 n3; do
  wait_for_index "$node" "$alice"
  url="$(url_of "$node")/v1/log?from=$alice&limit=1"
  show "$(typed curl -sS "$url")"
  capture curl -sS "$url"
  output=${output#*\"entries\"} # the next object is the entry
  say "  $(pick "index term kind holder" "$output")"
  expect "entry $alice on $node" "$alice acquire alice" "$(got index) $(got kind) $(got holder)"
done

next_step "Crash the leader"
old_term=$(field "$(ask --max-time 10 "$(url_of "$leader")/v1/status")" term || true)
must scripts/cluster.sh kill leader
leader=$(wait_for_leader 15) || not_as_expected "a new leader" "one within 15 s" "none"
must scripts/cluster.sh status
capture curl -sS "$(url_of "$leader")/v1/status"
expect_above "the new term" "$old_term" "$(got term)"
say "The heartbeats stopped, so the two remaining nodes timed out and elected $leader." \
  "The term rose from $old_term to $(got term)."

next_step "The lease survives the crash"
say "The grant was committed, so the new leader has it. Alice renews her lease with" \
  "the same token."
showing "holder token" curl -sSL "$(url_of "$leader")/v1/renew" -d "$(json_body demo/job alice "\"token\":$alice")"
expect "the token after the renewal" "$alice" "$(got token)"
say "" "She writes a report and sends her token with the write. The register \"report\"" \
  "stands for a database: it remembers the highest token that it has seen."
write_as alice "$alice"
expect "the status of alice's write" 200 "$status"

next_step "The holder freezes, and her lease expires"
say "Alice renews the lease for one more second. Then her process freezes, for example" \
  "in a long garbage collection."
showing "holder token ttl_ms" curl -sSL "$(url_of "$leader")/v1/renew" -d "$(json_body demo/job alice "\"token\":$alice,\"ttl_ms\":1000")"
expect "the status of the renewal" 200 "$status"
say "" "Bob waits for the lease. When it expires, he gets it with a higher token."
max_time=40 showing "holder token" curl -sSL "$(url_of "$leader")/v1/acquire" -d "$(json_body demo/job bob "$day,\"wait_ms\":30000")"
bob=$(got token)
expect_above "bob's token" "$alice" "$bob"
write_as bob "$bob"
expect "the status of bob's write" 200 "$status"

next_step "A stale write is rejected"
say "Alice wakes up. She does not know that her lease has expired, and writes again."
write_as "alice, too late" "$alice"
expect "the code of alice's late write" stale_token "$(got code)"
say "" "The register rejects token $alice, because it has seen token $bob. Bob's report is safe."
showing "value highest_token" curl -sSL "$(url_of "$leader")/v1/registers/report"
expect "the value of the register" "by bob" "$(got value)"
say "" "This is fencing. A lease cannot stop a frozen client from acting late, but its" \
  "token lets the database reject that client."

next_step "Stop the cluster"
must scripts/cluster.sh stop
printf '\nAll %d steps passed. Next, run "make cluster" and follow docs/tour.md.\n' "$heading"
