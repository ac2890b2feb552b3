#!/usr/bin/env bash
# Lab 4: Quorum lost. Kill two of three nodes, see what the last node can still do, and find out whether a fourth node would help.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

ttl=6 # seconds

# timed URL [ARGUMENT...]: runs curl. It stores the HTTP status in $status, and the duration in
# whole seconds in $seconds.
timed() {
  run curl -s -w '%{http_code} after %{time_total} s\n' "$@"
  read -r status _ seconds _ <<<"${output##*$'\n'}"
  seconds=${seconds%%[.,]*}
}

# refused WHAT: checks that the last request was refused with status 503 within 2 s.
refused=0
refused() {
  expect "the status of $1" 503 "$status"
  ((seconds < 2)) || not_as_expected "the time for $1" "less than 2 s" "$seconds s"
  refused=$((refused + 1))
}

# kill_followers COUNT: kills that many followers and leaves the leader running.
kill_followers() {
  local node
  while read -r node; do must scripts/cluster.sh kill "$node"; done < <(private_nodes | grep -vxF "$leader" | tail -n "$1")
}

no_quorum() { [[ $(field "$(ask "$(url_of "$leader")/v1/leases/jobs/report")" code) == no_quorum ]]; }
await_no_quorum() { wait_until 10 no_quorum || not_as_expected "the error code of $leader" no_quorum "another response"; }

applied() { field "$(ask "$(url_of "$leader")/v1/status")" applied_index; }

# acquire_for_alice: the first step of both variants of the lab.
acquire_for_alice() {
  must curl -sL "$url/v1/acquire" -d "$(json_body jobs/report alice "\"ttl_ms\":$((ttl * 1000))")"
  expect "the holder" alice "$(got holder)"
  acquired=$(now_ms)
  token=$(got token)
}
ttl_is_over() { (($(now_ms) > acquired + ttl * 1000)); }

if ! protected; then
  chapter "Start three nodes"
  lab_cluster 3
  url=$(url_of "$leader")

  chapter "Trust a stale read"
  say "Alice uses only $leader. We partition $leader from the other two nodes. From her side, this looks as" \
    "if those two had crashed."
  predict "$leader refuses to renew her lease, but a stale read on $leader still shows alice as the holder. May she continue to work?" \
    "yes: as long as a node reports her as the holder, nobody else has the lease" \
    "*no"
  acquire_for_alice
  must "$binary" fault cut --for 5m --server "${url#http://}"
  await_no_quorum
  timed "$url/v1/renew" -d "$(json_body jobs/report alice "\"token\":$token")"
  refused "the renewal"
  say "Alice continues to work. Bob sends his request to all nodes:"
  must "$binary" acquire --holder bob --ttl 10m --wait 1m --json jobs/report
  bobs=$(got token)
  expect_above "his token" "$token" "$bobs"
  say "Alice reads the lease again:"
  run curl -s "$url/v1/leases/jobs/report?consistency=stale"
  expect "the holder by the stale read" alice "$(got holder)"
  believed=$(($(got token) == token))
  reveal "Bob holds the lease, with token $bobs. $leader reports an old state and cannot know that it is" \
    "outdated: it cannot tell whether the other nodes have crashed or are working without it. Alice and" \
    "bob are now both working."
  evidence "holders that work on the word of a stale read" "$believed"
  end_lab "A stale read returns a past state. Alice treated it as the current state, and worked at the same time as bob."
fi

chapter "Start three nodes"
lab_cluster 3
url=$(url_of "$leader")

chapter "Kill two of them"
predict "Alice gets a lease. Then two of the three nodes crash. The survivor, $leader, is the leader and has every grant on its disk. What can it still do?" \
  "everything, until another node crashes" \
  "renew existing leases, but not grant new ones" \
  "*only report its last known state"
acquire_for_alice
kill_followers 2
await_no_quorum
frozen=$(applied)
timed "$url/v1/acquire" -d "$(json_body jobs/other bob '"ttl_ms":60000')"
refused "an acquire"
timed "$url/v1/renew" -d "$(json_body jobs/report alice "\"token\":$token")"
refused "a renewal"
timed "$url/v1/leases/jobs/report"
refused "a read"
reveal "Every log entry needs two of the three nodes, and $leader is alone. It cannot know whether the other" \
  "two have crashed, or are partitioned and working without it. So it does not even report the current" \
  "holder. It only serves stale reads, which return its last known state:"
timed "$url/v1/leases/jobs/report?consistency=stale"
expect "the status of a stale read" 200 "$status"
expect "its label" true "$(got stale)"
expect "the holder by the stale read" alice "$(got holder)"

chapter "Is the lease still hers?"
predict "Alice's lease has a TTL of $ttl s, and she cannot renew it. Who holds the lease when that time has passed?" \
  "nobody: it has expired" \
  "*alice: an expiry also needs a quorum" \
  "bob, if he asks first"
say "We wait until the $ttl s have passed …"
wait_until $((ttl + 1)) ttl_is_over
timed "$url/v1/leases/jobs/report?consistency=stale"
expect "the state of the lease" held "$(got state)"
expect "the applied index of $leader" "$frozen" "$(applied)"
reveal "$leader has applied nothing since entry $frozen: no grant, no renewal and no expiry. But alice" \
  "cannot know that. From her point of view, the other nodes might have elected a leader and expired" \
  "her lease. So she must stop by her own clock, $ttl s after her last renewal. She still holds the" \
  "lease, but she must not use it."

chapter "Restart one node"
back=$(private_nodes | grep -vxF "$leader" | tail -n 1)
predict "$back restarts. How much of her $ttl s TTL does alice have left?" "nothing" "what was left when the two nodes crashed" "*all of it"
must scripts/cluster.sh start "$back"
run curl -sL "$url/v1/leases/jobs/report"
silent=$(($(now_ms) - acquired))
expect "the holder" alice "$(got holder)"
expect "the token" "$token" "$(got token)"
left=$(got remaining_ms)
expect_above "what is left of the TTL" 0 "$left"
reveal "Her last request succeeded $silent ms ago, yet $left ms are left. A new leader does not know how" \
  "long each holder has been silent, so it restarts the full TTL of every lease. A lease may expire" \
  "late, but never early."
must curl -sL "$url/v1/renew" -d "$(json_body jobs/report alice "\"token\":$token")"
expect "the token after the renewal" "$token" "$(got token)"
say "The grant never ended, so its token is unchanged."

chapter "Would a fourth node have helped?"
predict "Three nodes tolerate one crash. How many crashes do four nodes tolerate?" "*one" "two" "three"
must scripts/cluster.sh stop
must scripts/cluster.sh wipe
lab_cluster 4
url=$(url_of "$leader")
kill_followers 1
timed "$url/v1/acquire" -L -d "$(json_body jobs/report alice '"ttl_ms":60000')"
expect "the status with one of four nodes down" 200 "$status"
leader=$(wait_for_leader 10) || not_as_expected "three of four nodes" "a leader" none
url=$(url_of "$leader")
must scripts/cluster.sh kill "$(a_follower)"
await_no_quorum
timed "$url/v1/acquire" -d "$(json_body jobs/other bob '"ttl_ms":60000')"
refused "an acquire with two of four nodes down"
reveal "A majority of four is three, so four nodes tolerate one crash, the same as three. But there is one" \
  "more node that can fail, and every grant must wait for three disks instead of two. Tolerating two" \
  "crashes takes five nodes."
evidence "requests refused within 2 s" "$refused" 4
evidence "milliseconds since alice last renewed, and the lease is hers" "$silent" $((ttl * 1000))

end_lab "Without a quorum, no lease is granted, renewed or expired. When the quorum returns, the cluster continues where it stopped."
