#!/usr/bin/env bash
# Lab 15: A disk dies. Restart a node with an empty disk while the cluster needs its vote; then replace the node.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

# votes NODE: succeeds if the node is a voter and responds.
votes() { "$binary" members | grep -qE "^$1 .* voter +yes "; }

chapter "Start three nodes"
if ! protected; then
  say "First we build a version of leasehold in which a node with an empty disk may vote immediately. This" \
    "may take a minute."
  use_mutant M31
fi
lab_cluster 3
old=$leader
lost=$(a_follower)
late=$(private_nodes | grep -vxF "$old" | grep -vxF "$lost")

chapter "Grant a lease while one node is down"
must scripts/cluster.sh kill "$late"
must curl -sL -o /dev/null -X PUT "$(url_of "$old")/v1/registers/parts/[1-30]" -d '{"value":"done"}'
must curl -sL "$(url_of "$old")/v1/acquire" -d "$(json_body jobs/report alice '"ttl_ms":3600000')"
expect "the holder" alice "$(got holder)"
token=$(got token)
say "Alice holds the lease for an hour. Two of the three nodes, $old and $lost, have the grant on disk."

chapter "A disk dies"
say "Now $old loses power for a while, and $lost loses its disk permanently. $late restarts."
must scripts/cluster.sh kill "$old"
must scripts/cluster.sh kill "$lost"
must rm -r "$LEASEHOLD_CLUSTER_DIR/$lost"
must scripts/cluster.sh start "$late"
evidence "entries that $late lacks, alice's lease among them" $((token - $(field "$(ask "$(url_of "$late")/v1/status")" last_index)))
granted="the lease: two of three are a majority" refused="an error: the vote of one node does not count"
if protected; then refused="*$refused"; else granted="*$granted"; fi
predict "$lost restarts with an empty disk, so two of the three nodes are running. Bob requests alice's lease. What does he get?" \
  "$granted" "a response that alice holds the lease" "$refused"

if ! protected; then
  must scripts/cluster.sh start "$lost"
  find_leader
  run curl -sL "$(url_of "$leader")/v1/acquire" -d "$(json_body jobs/report bob '"ttl_ms":3600000')"
  expect "the holder" bob "$(got holder)"
  bobs=$(got token)
  reveal "$late was down when alice got the lease. $lost had acknowledged the grant but has lost it. Alice's" \
    "hour has not passed yet. Now we restart $old, which still has her grant:"
  must scripts/cluster.sh start "$old"
  run curl -sL "$(url_of "$old")/v1/renew" -d "$(json_body jobs/report alice "\"token\":$token")"
  undone=$([[ $(got code) == lease_lost ]] && echo 1 || echo 0)
  expect_above "alice's token" "$bobs" "$token"
  evidence "grants that were acknowledged, and undone" "$undone"
  end_lab "Alice had token $token, and bob got the lease after her with the lower token $bobs. Fencing cannot correct that."
fi

run scripts/cluster.sh start "$lost"
expect "the exit code" 1 "$code"
run curl -s "$(url_of "$late")/v1/acquire" -d "$(json_body jobs/report bob '"ttl_ms":3600000')"
expect "the status of bob's request" 503 "$(got status)"
reveal "$late never received alice's grant. $lost had acknowledged the grant but has lost it. If $lost could" \
  "vote under its old identity, these two nodes would elect a leader and grant the lease again. To" \
  "prevent that, each data directory has a unique ID, which the other nodes remember."
run curl -s "$(url_of "$lost")/v1/status"
expect "the role of $lost" starting "$(got role)"

chapter "Restart the node that has the grant"
must scripts/cluster.sh start "$old"
find_leader
run curl -sL "$(url_of "$leader")/v1/leases/jobs/report"
expect "the holder" alice "$(got holder)"
expect "her token" "$token" "$(got token)"
must "$binary" members

chapter "Remove the wrong node"
other=$(printf '%s\n' "$old" "$late" | grep -vxF "$leader")
predict "$lost must be removed, but the operator makes a typo and removes $other. What happens?" \
  "the cluster continues with $leader alone" "the cluster stops" "*nothing: the removal is refused"
run "$binary" members remove "$other"
expect "the exit code" 1 "$code"
[[ $output == *unsafe_change* ]] || not_as_expected "the error code" unsafe_change "$output"
reveal "Only $leader and $lost would remain. Every change would then need" \
  "both of them, even the removal of $lost."

chapter "Remove the right node"
predict "Now we remove $lost. What else must be done before the new $lost joins the cluster?" \
  "start it again" "copy the data of another node to it" "*nothing"
must "$binary" members remove "$lost"
wait_until 20 votes "$lost" || not_as_expected "$lost" "a voter" "$("$binary" members)"
must "$binary" members
reveal "The new $lost had been trying to join all along. Once its node ID was free, it joined and received" \
  "the log. It became a voter after it had been up to date for 3 s. That is safe, because a new member" \
  "has not acknowledged anything before."

chapter "Keep a spare"
predict "A fourth node joins. How many nodes vote then?" "*three" "four"
must scripts/cluster.sh add
expect "the voters" 3 "$("$binary" members | grep -cE ' voter +yes ')"
reveal "Four voters would need a quorum of three, so a fourth vote does not help (see lab 4). The new node" \
  "replicates the log and waits as a spare."
find_leader
dead=$(a_follower)
must scripts/cluster.sh kill "$dead"
must scripts/cluster.sh remove "$dead"
votes n4 || not_as_expected "n4" "a voter" "$output"
run curl -sL "$(url_of "$leader")/v1/leases/jobs/report"
expect "the holder" alice "$(got holder)"
expect "her token" "$token" "$(got token)"

end_lab "A node that has lost its disk is a new member, even if it has the same node ID."
