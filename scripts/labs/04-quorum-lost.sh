#!/usr/bin/env bash
# Lab 4: Quorum lost. Crash two of three nodes, see what the last node can still do, and find out whether a fourth node would help.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

ttl=8 # seconds

# nodes_in STATES: prints the nodes whose state matches, for example "dead|stopped".
nodes_in() { scripts/cluster.sh status | sed -nE "s/^(n.) +[^ ]+ +($1) .*/\1/p"; }
one_node_runs() { [[ $(nodes_in running) == n? ]]; }
two_nodes_run() { (($(nodes_in running | wc -l) >= 2)); }

# no_quorum NODE: succeeds if the node has noticed that it cannot reach a majority.
no_quorum() { [[ $(field "$(ask "$(url_of "$1")/v1/leases/jobs/report")" code) == no_quorum ]]; }
await_no_quorum() { wait_until 30 no_quorum "$1" || not_as_expected "the error code of $1" no_quorum "another response"; }

# refused WHAT CURL-ARGUMENT...: sends a request that must fail with status 503.
quick_refusals=0
refused() {
  local begun
  begun=$(now_ms)
  showing code curl -sS "${@:2}"
  expect "the status of $1" 503 "$status"
  (($(now_ms) - begun >= 2000)) || quick_refusals=$((quick_refusals + 1))
}

# stale_read NODE: shows the lease as the node last knew it.
stale_read() { showing "state holder token stale applied_index" curl -sS "$(url_of "$1")/v1/leases/jobs/report?consistency=stale"; }
knows_grant() { [[ $(field "$(ask "$(url_of "$1")/v1/leases/jobs/report?consistency=stale")" token) == "$token" ]]; }

renewal() { json_body jobs/report alice "\"token\":$token"; }

# keep_renewing NODE: renews alice's lease every second. It runs as a worker while the student's
# command runs, because that command may take longer than the TTL.
keep_renewing() { while sleep 1; do ask -L --output /dev/null "$(url_of "$1")/v1/renew" -d "$(renewal)" || true; done; }
stop_alice() { if has_worker alice; then end_worker alice; fi; }

# acquire_for_alice: gives alice a new grant, just before the student's command takes the quorum away.
# It sets $token.
token=''
acquire_for_alice() {
  local node
  stop_alice
  [[ ! $token ]] || capture "$binary" release --holder alice --token "$token" jobs/report
  showing "holder token ttl_ms" "$binary" acquire --json --holder alice --ttl "${ttl}s" jobs/report
  expect "the holder" alice "$(got holder)"
  token=$(got token)
  start_worker alice keep_renewing "$leader" >/dev/null
  for node in $(private_nodes); do
    if ask --output /dev/null "$(url_of "$node")/v1/status"; then wait_until 3 knows_grant "$node" || true; fi
  done
}

# still_held: the lab is inconclusive unless the latest response shows alice's grant.
still_held() {
  [[ $(got state) != held || $(got token) != "$token" ]] || return 0
  say "Alice's TTL ran out while the cluster had a quorum, so her lease has expired."
  evidence "leases that were held throughout the outage" 0
}

chapter "Start three nodes"
lab_cluster 3

if ! protected; then
  prepare_isolation() { restore_cluster && acquire_for_alice; }
  leader_is_isolated() { (($(cut_off_from "$leader" | wc -l) == 2)); }

  chapter "Trust a stale read"
  say "Alice will acquire a lease with a TTL of $ttl s, and she talks only to the leader. When that node is" \
    "isolated, it looks to her as if the other two nodes had crashed. Her renewals then fail, so she" \
    "checks her lease with a stale read, which returns the last state that the node knows."
  predict "The stale read still shows alice as the holder. What does that prove?" \
    "Nobody else holds the lease now." \
    "*She held the lease at some time in the past." \
    "She holds the lease for one more TTL."
  max_time=90 before=prepare_isolation your_turn "Isolate the leader from the other two nodes." \
    "scripts/cluster.sh isolate NODE cuts the links of a node. NODE is an ID, leader or follower." \
    leader_is_isolated scripts/cluster.sh isolate leader
  await_no_quorum "$leader"
  stop_alice
  refused "the renewal" "$(url_of "$leader")/v1/renew" -d "$(renewal)"
  say "" "Alice continues to work. Bob can reach all nodes, and waits for the lease:"
  showing "holder token" "$binary" acquire --json --holder bob --ttl "$all_day" --wait 2m jobs/report
  bobs=$(got token)
  expect_above "bob's token" "$token" "$bobs"
  say "" "Alice checks her lease:"
  stale_read "$leader"
  still_held
  reveal "Bob holds the lease, with token $bobs. $leader cannot know that its state is out of date, because it cannot" \
    "tell whether the other nodes have crashed or are working without it. Alice and bob are now both" \
    "working."
  evidence "holders that work on the word of a stale read" $(($(got token) == token))
  end_lab "A stale read returns a past state. Alice treated it as the current state, and worked at the same time as bob."
fi

# prepare_second_crash: returns to two working nodes if an earlier command took the quorum away in
# another way.
prepare_second_crash() {
  if ! leader=$(wait_for_leader 5); then
    restore_cluster
    must scripts/cluster.sh kill follower
  fi
  acquire_for_alice
}

chapter "Lose the quorum"
restore_cluster
must scripts/cluster.sh kill follower
say "Two of three nodes are still a majority, so the cluster works. Alice will acquire a lease with a TTL" \
  "of $ttl s and renew it every second. Then a second node will crash."
predict "The last node has every grant on its disk, and may even be the leader. What can it still do?" \
  "It can grant and renew leases as before." \
  "It can renew existing leases, but it cannot grant new leases." \
  "It can report the current holder, but it cannot change anything." \
  "*It can only report the last state that it knows."
max_time=90 before=prepare_second_crash your_turn "Crash the other follower, so that only one node is left." \
  "scripts/cluster.sh kill NODE crashes a node with kill -9. NODE is an ID, leader or follower." \
  one_node_runs scripts/cluster.sh kill follower
survivor=$(nodes_in running)
url=$(url_of "$survivor")
await_no_quorum "$survivor"
stop_alice
silent_since=$(now_ms)
refused "an acquire" "$url/v1/acquire" -d "$(json_body jobs/other bob '"ttl_ms":60000')"
refused "a renewal" "$url/v1/renew" -d "$(renewal)"
refused "a read" "$url/v1/leases/jobs/report"
stale_read "$survivor"
still_held
expect "the label of a stale read" true "$(got stale)"
frozen=$(got applied_index)
reveal "$survivor cannot commit an entry alone. It cannot report the current holder either, because the other" \
  "nodes might be working without it. It serves only stale reads, which may be out of date. A leader" \
  "that hears from no majority also steps down. This extension of the paper is often called CheckQuorum."

chapter "The TTL passes"
predict "Alice's TTL of $ttl s passes without a renewal. What does $survivor do with her lease?" \
  "It marks the lease as expired, because a timer needs no other node." \
  "*It does nothing, because an expiry is a log entry."
ttl_has_passed() { (($(now_ms) > silent_since + ttl * 1000)); }
ttl_has_passed || say "The lab waits until the $ttl s have passed."
wait_until $((ttl + 1)) ttl_has_passed
stale_read "$survivor"
expect "the state of the lease" held "$(got state)"
expect "the applied index of $survivor" "$frozen" "$(got applied_index)"
reveal "$survivor has applied nothing since entry $frozen: no grant, no renewal and no expiry."

predict "Alice does not know why her renewals fail. May she continue the work that the lease protects?" \
  "*No. She must stop when her TTL has passed on her own clock." \
  "Yes, for as long as $survivor shows her as the holder." \
  "Yes, until a node tells her that the lease has expired."
reveal "For all she knows, the other two nodes have elected a leader, expired her lease and granted it to" \
  "bob. So she must stop by her own clock, $ttl s after she sent her last successful request."

# The TTL runs again as soon as there is a leader, so alice reads the lease while the student's command
# is still running.
read_and_renew() {
  showing "state holder token remaining_ms" "$binary" get --json --timeout 2m jobs/report
  echo "$output" >"$private_dir/first-read"
  keep_renewing "$survivor"
}
prepare_restart() {
  stop_alice
  : >"$private_dir/first-read"
  silent=$(($(now_ms) - silent_since))
  start_worker alice read_and_renew >/dev/null
}

chapter "Restore the quorum"
predict "One node restarts, and a leader is elected. What happens to alice's lease?" \
  "*It continues with a full TTL, because the new leader restarts it." \
  "It continues with the time that was left at the crash." \
  "It expires immediately, because its TTL passed during the outage."
crashed=$(nodes_in 'dead|stopped' | head -n 1)
max_time=90 before=prepare_restart your_turn "Restart the crashed node $crashed." \
  "scripts/cluster.sh start NODE starts one node with the data on its disk." \
  two_nodes_run scripts/cluster.sh start "$crashed"
wait_until 120 test -s "$private_dir/first-read" || not_as_expected "two of three nodes" "a leader" none
worker_said alice .
output=$(<"$private_dir/first-read")
still_held
left=$(got remaining_ms)
showing "holder token" "$binary" renew --json --holder alice --token "$token" jobs/report
expect "the token after the renewal" "$token" "$(got token)"
stop_alice
reveal "Alice had not renewed for more than $((silent / 1000)) s, yet $left ms were left. A new leader does not know how" \
  "long each holder has been silent, so it restarts the TTL of every lease. A lease may expire late, but" \
  "never early. Her grant never ended, so she could renew it with the same token."

chapter "Would a fourth node have helped?"
predict "Three nodes tolerate one failure. How many failures can four nodes tolerate?" \
  "*They tolerate one failure." \
  "They tolerate two failures." \
  "They tolerate three failures."
must scripts/cluster.sh stop >/dev/null
must scripts/cluster.sh wipe >/dev/null
say "The lab replaces the cluster with a new cluster of four nodes."
lab_cluster 4 >/dev/null
must scripts/cluster.sh kill follower
showing "holder token" "$binary" acquire --json --holder alice --ttl "$all_day" jobs/report
expect "the holder with one of four nodes down" alice "$(got holder)"
find_leader
must scripts/cluster.sh kill follower
survivor=$(nodes_in running | head -n 1)
await_no_quorum "$survivor"
refused "an acquire with two of four nodes down" "$(url_of "$survivor")/v1/acquire" -d "$(json_body jobs/other bob '"ttl_ms":60000')"
reveal "A majority of four is three, so four nodes tolerate one failure, the same as three nodes. But there" \
  "is one more node that can fail, and every grant must wait for three disks instead of two. Tolerating" \
  "two failures takes five nodes."
evidence "requests refused within 2 s" "$quick_refusals" 0 # only recorded, because a busy machine is slower
evidence "milliseconds since alice last renewed, and the lease is hers" "$silent" $((ttl * 1000))

end_lab "Without a quorum, no lease is granted, renewed or expired. When the quorum returns, the cluster continues where it stopped."
