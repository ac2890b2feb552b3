#!/usr/bin/env bash
# Lab 15: A disk dies. Restart a node with an empty disk while the cluster needs its vote, and then replace it.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

lost_is_running() { [[ $(status_of "$lost" id) ]]; }

# votes NODE: succeeds if the node is a voter and responds.
votes() { grep -qE "^$1 .* voter +yes " <<<"$("$binary" members --timeout 2s)"; }

# lost_is_removed: succeeds if the member whose disk was lost is gone. The new process may already have
# joined under the same node ID, but only that process can respond.
lost_is_removed() {
  local members
  members=$("$binary" members --timeout 2s) || return 1
  ! grep -qE "^$lost .* voter +no " <<<"$members"
}

# alice_still_holds: shows the lease, and checks that it has not changed.
alice_still_holds() {
  showing "holder token" "$binary" get --json jobs/report
  expect "the holder" alice "$(got holder)"
  expect "her token" "$token" "$(got token)"
}

chapter "Start three nodes"
if ! protected; then
  say "We first build a version of leasehold in which a node with an empty disk may vote immediately. This" \
    "may take a minute."
  use_mutant M31
fi
lab_cluster 3

chapter "Grant a lease while one node is down"
find_leader
late=$(a_follower)
must scripts/cluster.sh kill "$late"
find_leader
old=$leader
lost=$(private_nodes | grep -vxF "$old" | grep -vxF "$late")
say "Other clients write 30 registers, and then alice acquires a lease for a day:"
filter=true must curl -sSL --retry 5 -o /dev/null -X PUT "$(url_of "$old")/v1/registers/parts/[1-30]" -d '{"value":"done"}' # prints nothing
showing "holder token" "$binary" acquire --json --holder alice --ttl "$all_day" jobs/report
expect "the holder" alice "$(got holder)"
token=$(got token)
say "The leader has replicated her entry to a majority, $old and $lost, so the entry is committed."

chapter "A disk dies"
say "$old loses power for a while, $lost loses its disk permanently, and $late restarts."
must scripts/cluster.sh kill "$old"
must scripts/cluster.sh kill "$lost"
must rm -r "$LEASEHOLD_CLUSTER_DIR/$lost"
must scripts/cluster.sh start "$late"
wait_until 20 ask --fail "$(url_of "$late")/livez" || not_as_expected "$late" "a running node" "no response"
evidence "entries that $late lacks, alice's lease among them" $((token - $(status_of "$late" last_index)))
granted="He gets the lease, because two of three nodes are a majority." refused="He gets an error, because the cluster cannot elect a leader."
if protected; then refused="*$refused"; else granted="*$granted"; fi
predict "$lost restarts with an empty disk, so two of the three nodes are running. Bob then requests alice's lease. What does he get?" \
  "$granted" "$refused" "He gets the response that alice holds the lease."
filter=wrap your_turn "Start $lost with its empty disk, and leave $old down." \
  "scripts/cluster.sh start NODE starts one node." \
  lost_is_running scripts/cluster.sh start "$lost"
expect "the role of $old, which should still be down" "" "$(status_of "$old" role)"
bob_acquires=(-d "$(json_body jobs/report bob "\"ttl_ms\":$all_day_ms")")

if ! protected; then
  find_leader
  showing "holder token" curl -sSL "$(url_of "$leader")/v1/acquire" "${bob_acquires[@]}"
  expect "the holder" bob "$(got holder)"
  his=$(got token)
  reveal "$late never received alice's grant. $lost had acknowledged the grant but has lost it. Together they" \
    "elected a leader that lacks a committed entry."

  chapter "Alice tries to renew"
  say "$old still has her grant on its disk. Its log is from an older term, so the new leader overwrites it."
  must scripts/cluster.sh start "$old"
  find_leader
  showing "code" curl -sSL "$(url_of "$leader")/v1/renew" -d "$(json_body jobs/report alice "\"token\":$token")"
  evidence "grants that were acknowledged, and undone" "$([[ $(got code) == lease_lost ]] && echo 1 || echo 0)"
  expect_above "alice's token" "$his" "$token"
  end_lab "Alice had token $token, and bob got the lease after her with the lower token $his. Fencing cannot correct that."
fi

showing "code" curl -sS "$(url_of "$late")/v1/acquire" "${bob_acquires[@]}"
expect "the status of bob's request" 503 "$status"
showing "id role" curl -sS "$(url_of "$lost")/v1/status"
expect "the role of $lost" starting "$(got role)"
reveal "$late never received alice's grant. $lost had acknowledged the grant but has lost it. If $lost could vote" \
  "under its old identity, these two nodes would elect a leader and grant the lease again. To prevent" \
  "that, each data directory has a unique ID, which the other nodes remember."

chapter "Remove the wrong node"
say "$old gets its power back. It still has alice's grant, and it forms a majority with $late."
must scripts/cluster.sh start "$old"
alice_still_holds
filter=wrap must "$binary" members
predict "The operator wants to remove $lost, but makes a typo and removes the healthy follower. What happens?" \
  "*The leader refuses to remove the follower, and nothing changes." \
  "The follower is removed, and the cluster stops." \
  "The leader continues alone, as a cluster of one node."
find_leader
other=$(printf '%s\n' "$old" "$late" | grep -vxF "$leader")
filter=wrap run "$binary" members remove "$other"
expect "the exit code" 1 "$code"
[[ $output == *unsafe_change* ]] || not_as_expected "the error code" unsafe_change "$output"
reveal "Only $leader and $lost would remain, and a majority of two nodes is two. The cluster could then commit" \
  "nothing, not even the removal of $lost. Raft itself allows this change, but leasehold adds a check."

chapter "Remove the right node"
predict "Once the old $lost is removed, the process with the empty disk joins as a new member. What does the leader wait for before it gives that member a vote?" \
  "It waits until the member has kept up with the log for a few seconds." \
  "*It waits only until the member responds and accepts entries." \
  "It waits until the next election begins."
filter=wrap your_turn "Remove $lost from the members of the cluster." "bin/leasehold members remove NODE" \
  lost_is_removed "$binary" members remove "$lost"
if [[ $(private_nodes) != *"$lost"* ]]; then
  say "Your command has also stopped the new process, so we start it again."
  filter=wrap must scripts/cluster.sh add
fi
wait_until 60 votes "$lost" || not_as_expected "$lost" "a voter" "$("$binary" members)"
filter=wrap must "$binary" members
reveal "The new process had been trying to join all along. Once its node ID was free, it joined without a" \
  "vote. The leader did not require it to catch up, because a majority of three voters is two, the same" \
  "as a majority of two voters. Even a third voter that is behind is therefore better than none. Its" \
  "vote is safe, because no earlier entry or election has relied on this new member."

chapter "Add a fourth node"
predict "A fourth node joins the cluster. How many node failures can the cluster then tolerate at the same time?" \
  "It can tolerate two failures instead of one." \
  "*It can tolerate one failure, as before."
filter=wrap must scripts/cluster.sh add
expect "the number of voters" 3 "$("$binary" members | grep -cE ' voter +(yes|no) ')"
reveal "Four voters would need a majority of three, so a fourth vote does not help (see lab 4). The new node" \
  "therefore gets no vote. It still replicates the log, and replaces the next voter that is removed:"
find_leader
dead=$(a_follower)
must scripts/cluster.sh kill "$dead"
filter=wrap must scripts/cluster.sh remove "$dead"
wait_until 30 votes n4 || not_as_expected "n4" "a voter" "$("$binary" members)"
alice_still_holds

end_lab "A node that has lost its disk is a new member, even if it has the same node ID."
