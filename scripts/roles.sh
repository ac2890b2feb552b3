# shellcheck shell=bash
# Finds the nodes that the words `leader` and `follower` stand for. Sourced by cluster.sh, after
# nodes.sh.
# shellcheck disable=SC2154 # nodes comes from nodes.sh

status_json() { ask "http://$(address_of "$1")/v1/status" || true; }

# leader: prints the ID of the leader, or fails if there is none. A partitioned leader may not know
# yet that it was replaced, so if two nodes claim to be the leader, the higher term wins. Paused
# nodes cannot respond and are skipped.
leader() {
  local node json term best='' best_term=-1
  for node in $nodes; do
    [[ $(state_of "$node") == running ]] || continue
    json=$(status_json "$node")
    [[ $(field "$json" role) == leader ]] || continue
    term=$(field "$json" term) || continue
    if ((term > best_term)); then best=$node best_term=$term; fi
  done
  [[ $best ]] && echo "$best"
}

# count_running: prints the number of running nodes, not counting paused nodes.
count_running() {
  local node running=0
  for node in $nodes; do
    if [[ $(state_of "$node") == running ]]; then running=$((running + 1)); fi
  done
  echo "$running"
}

need_running() { (($(count_running))) || die "no node is running; start the cluster with: scripts/cluster.sh start"; }

# await_leader: like leader, but waits for an election to finish if a majority can hold one.
await_leader() {
  local node possible='' deadline seconds=10
  leader && return
  load_partition
  for node in $nodes; do
    if has_majority "$node"; then possible=yes; fi
  done
  [[ $possible ]] || return 1
  if is_slow; then seconds=30; fi
  deadline=$(($(now_ms) + seconds * 1000))
  until leader; do
    (($(now_ms) < deadline)) || return 1
    sleep 0.1
  done
}

# followers: prints the running followers, best choice first. Followers that are in contact with the
# leader come before the others. Within each group the order is from the last node to the first, so
# that n1, whose address the documentation uses, is chosen last.
followers() {
  local node json current='' others='' who
  who=$(await_leader) || who=
  load_partition
  for node in $nodes; do
    [[ $(state_of "$node") == running ]] || continue
    json=$(status_json "$node")
    [[ $(field "$json" role) == follower ]] || continue
    if [[ $json == *"\"leader\":{\"id\":\"$who\""* ]] && contains "$(side_of "$who")" "$node"; then
      current="$node $current"
    else
      others="$node $others"
    fi
  done
  echo "$current$others"
}

# resolve NODE|leader|follower [TAKEN]: prints the node ID. `follower` is never one of the nodes in
# the list TAKEN.
resolve() {
  local node
  case $1 in
    leader)
      need_running
      await_leader || die "the cluster has no leader at the moment; check the nodes with: scripts/cluster.sh status"
      ;;
    follower)
      need_running
      for node in $(followers); do
        contains "${2:-}" "$node" || { echo "$node" && return; }
      done
      die "there is no ${2:+other }running follower at the moment; check the nodes with: scripts/cluster.sh status"
      ;;
    *)
      need_node "$1"
      echo "$1"
      ;;
  esac
}

# resolve_all WORD...: prints the node IDs in the order of the cluster. Each `follower` stands for a
# follower that the other words do not name.
resolve_all() {
  local word node taken='' list=()
  for word; do
    [[ $word == follower ]] || taken+=" $(resolve "$word")" || exit
  done
  for word; do
    [[ $word != follower ]] || taken+=" $(resolve follower "$taken")" || exit
  done
  for node in $nodes; do
    if contains "$taken" "$node"; then list+=("$node"); fi
  done
  echo "${list[*]}"
}

# need_node_id COMMAND WORD STATE...: exits with an error if WORD is a role, for a command that acts
# on nodes in one of these states. Such a node does not respond, so its role is unknown.
need_node_id() {
  local node example=''
  [[ $2 == leader || $2 == follower ]] || return 0
  for node in $nodes; do
    if contains "${*:3}" "$(state_of "$node")"; then example=$node; fi
  done
  [[ $example ]] || die "there is nothing to $1, because no node is $3"
  die "\"$1\" needs a node ID, because a $3 node has no role. For example: scripts/cluster.sh $1 $example"
}
