# shellcheck shell=bash
# The commands partition, isolate and heal. Sourced by cluster.sh, after nodes.sh.
#
# A partition consists of one `cut` fault on every node, against the nodes of the other side. A
# fault on either end blocks a link in both directions. The file .partition lists the nodes of the
# first side, because a node that is not running cannot receive its fault:
#
#   - A dead or stopped node gets the fault as a flag when it starts, before it sends anything.
#   - A paused node is marked with the file .NODE.pending, and is updated when it is resumed.
#
# The faults can also end without this script, for example in the web UI. The file therefore counts
# only as long as the running nodes confirm it; see load_partition.
# shellcheck disable=SC2154 # nodes and dir come from nodes.sh

partition_ms=86400000 # the longest duration that a node accepts: 24 hours
first_side=''         # the nodes of one side, or empty if there is no partition

# contains LIST WORD: succeeds if the space-separated list contains the word.
contains() { [[ " $1 " == *" $2 "* ]]; }

# side_of NODE and opposite_of NODE print the nodes on the same side and on the other side. Without
# a partition, all nodes are on the same side.
side_of() { nodes_on_side "$1" 1; }
opposite_of() { nodes_on_side "$1" 0; }
nodes_on_side() {
  local node own=0 first list=()
  if contains "$first_side" "$1"; then own=1; fi
  for node in $nodes; do
    first=0
    if contains "$first_side" "$node"; then first=1; fi
    if (((first == own) == $2)); then list+=("$node"); fi
  done
  echo "${list[*]-}"
}

describe_partition() { echo "$first_side | $(opposite_of "${first_side%% *}")"; }

# faults_request NODE PATH [CURL-ARGUMENT...]: sends a request to /v1/faults and prints the response.
# On failure, it prints the reason instead.
faults_request() {
  local json
  if ! json=$(ask --max-time 5 "${@:3}" "http://$(address_of "$1")/v1/faults$2"); then
    echo "it does not respond"
    return 1
  fi
  [[ $json == '{"node":'* || $json == '{"id":'* ]] || { field "$json" detail || echo "$json"; return 1; }
  echo "$json"
}

# cuts_in JSON: prints each cut in a list of faults, one JSON object per line.
cuts_in() { grep -o '{[^{}]*"fault":"cut"[^{}]*}' <<<"$1" || true; }

# read_partition: sets first_side from the file, without the nodes that were removed since.
read_partition() {
  local saved='' node list=()
  { read -r saved <"$dir/.partition"; } 2>/dev/null || true
  for node in $nodes; do
    if contains "$saved" "$node"; then list+=("$node"); fi
  done
  first_side=${list[*]-}
  [[ $first_side != "$nodes" ]] || first_side=
}

# load_partition: like read_partition, but leaves first_side empty if the partition has been healed
# in another way. That is the case if some nodes respond and none of them still has its fault.
load_partition() {
  local node json healed=''
  read_partition
  [[ $first_side ]] || return 0
  for node in $nodes; do
    [[ $(state_of "$node") == running && ! -e $dir/.$node.pending ]] || continue
    json=$(faults_request "$node" '') || continue
    [[ $(cuts_in "$json") != *"\"duration_ms\":$partition_ms"* ]] || return 0
    healed=yes
  done
  [[ ! $healed ]] || first_side=
}

forget_partition() { rm -f -- "$dir/.partition" "$dir"/.n[1-9].pending; }

# partition_flags NODE: adds the node's fault to node_flags. It needs load_partition and the lock.
partition_flags() {
  local peers
  rm -f -- "$dir/.$1.pending"
  if [[ ! $first_side ]]; then
    rm -f -- "$dir/.partition" # it may have been healed in another way
  elif [[ $(boolean_flag lab "${node_flags[*]-}") == true && $("$binary" serve --help 2>&1 </dev/null) == *--lab-cut* ]]; then
    peers=$(opposite_of "$1")
    node_flags+=(--lab-cut "${peers// /,}")
  fi
}

# update_faults NODE: makes the faults of a running node match first_side. On failure, it prints
# the reason.
update_faults() {
  local before json cut peers
  if [[ ! $first_side ]]; then
    json=$(faults_request "$1" '' --request DELETE) || [[ $json == *'fault injection is off'* ]] || { echo "$json" && return 1; }
    return 0
  fi
  before=$(faults_request "$1" '') || { echo "$before" && return 1; }
  # Add the new cut before removing the old cuts, so that no message slips through in between.
  peers=$(opposite_of "$1")
  json=$(faults_request "$1" '' --data "{\"fault\":\"cut\",\"peers\":[\"${peers// /\",\"}\"],\"duration_ms\":$partition_ms}") ||
    { echo "$json" && return 1; }
  for cut in $(cuts_in "$before"); do
    faults_request "$1" "/$(field "$cut" id)" --request DELETE >/dev/null || true # it may have ended
  done
}

# update_nodes: updates the faults of the running nodes, and marks the paused nodes. It exits with an
# error if a running node could not be updated.
update_nodes() {
  local node why failed=''
  for node in $nodes; do
    rm -f -- "$dir/.$node.pending"
    case $(state_of "$node") in
      paused) : >"$dir/.$node.pending" ;;
      running) why=$(update_faults "$node") || failed+=$'\n'"  $node: $why" ;;
    esac
  done
  [[ ! $failed ]] || die "the faults of these nodes could not be changed:$failed"$'\n'"Check the cluster with: scripts/cluster.sh status"
}

# update_resumed NODE: applies a partition or a heal that happened while the node was paused.
update_resumed() {
  local why
  [[ -e $dir/.$1.pending ]] || return 0
  load_partition
  why=$(update_faults "$1") || die "$1 was resumed, but its faults could not be changed: $why"
  rm -f -- "$dir/.$1.pending"
}

# has_majority NODE: succeeds if a majority of the cluster is running on the node's side.
has_majority() {
  local node running=0
  for node in $(side_of "$1"); do
    if [[ $(state_of "$node") == running ]]; then running=$((running + 1)); fi
  done
  ((running * 2 > size))
}

# report_partition: prints the partition that load_partition has found, if there is one.
report_partition() {
  [[ ! $first_side ]] || echo "the network is partitioned: $(describe_partition); end the partition with: scripts/cluster.sh heal"
}

# report_faults: prints the partition, and the nodes that have other faults.
report_faults() {
  local node json faulty=()
  load_partition
  report_partition
  for node in $nodes; do
    [[ $(state_of "$node") == running ]] || continue
    json=$(faults_request "$node" '') || continue
    json=$(grep -o '{[^{}]*"fault":[^{}]*}' <<<"$json") || continue
    if [[ ! $first_side ]] || grep -qv "\"fault\":\"cut\".*\"duration_ms\":$partition_ms" <<<"$json"; then faulty+=("$node"); fi
  done
  ((${#faulty[@]} == 0)) ||
    echo "injected faults are active on ${faulty[*]}; list them with: bin/leasehold fault list, or end them with: scripts/cluster.sh heal"
}

command_partition() {
  local words=() chosen node why
  read -r -a words <<<"${*//,/ }"
  ((${#words[@]})) || usage_error "\"partition\" needs the nodes of one side, for example: partition n1,n2"
  [[ $# != 2 || $1 != ?*,?* || $2 != ?*,?* ]] ||
    usage_error "\"partition\" takes only one side, and the other nodes form the second side: partition $1"
  lock_directory
  need_cluster
  need_running
  chosen=$(resolve_all "${words[@]}")
  [[ $chosen != "$nodes" ]] || die "the list contains every node, so the other side would be empty. Name only one side, for example: scripts/cluster.sh partition ${nodes%% *}"
  for node in $nodes; do
    [[ $(state_of "$node") != running ]] || why=$(faults_request "$node" '') ||
      die "the network was not partitioned, because $node cannot inject faults: $why"
  done
  echo "$chosen" >"$dir/.partition"
  first_side=$chosen
  update_nodes
  echo "partitioned the network: $(describe_partition)"
  echo "clients can still reach every node; the partition lasts for 24 hours, or until you run: scripts/cluster.sh heal"
}

command_isolate() {
  [[ $1 != *[,\ ]* ]] || usage_error "\"isolate\" takes one node; to separate several nodes from the rest, use: partition $1"
  command_partition "$1"
}

command_heal() {
  lock_directory
  need_cluster
  rm -f -- "$dir/.partition"
  update_nodes
  echo "healed the network: no partition or other injected fault remains"
}
