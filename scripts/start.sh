# shellcheck shell=bash
# Starts nodes and waits until they are ready. Sourced by cluster.sh, after slow.sh.
# shellcheck disable=SC2154 # nodes, dir, binary and first_side come from the other files

addresses() {
  local node list=()
  for node in $nodes; do list+=("$(address_of "$node")"); done
  local IFS=,
  echo "${list[*]}"
}

# initial_members: prints the value for --cluster. A joining node uses these addresses to find the
# cluster.
initial_members() {
  local node list=()
  for node in $nodes; do list+=("$node=$(address_of "$node")"); done
  local IFS=,
  echo "${list[*]}"
}

# launch NODE FAILOVER: starts the node's process without waiting for it to become ready. FAILOVER is
# the output of running_fast_failover. The caller holds the lock and has called load_partition.
launch() {
  choose_flags "$1" "$2"
  slow_flags
  partition_flags "$1"
  # Job control gives the node its own process group, so Ctrl-C in this terminal does not reach it.
  # The child writes its own pid file before it executes the node. If the parent wrote the file, the
  # node would briefly run without one.
  set -m
  (
    echo "$BASHPID" >"$dir/$1.pid"
    # The node passes its environment to this script when it runs the command `control`.
    export LEASEHOLD_CLUSTER_DIR=$dir LEASEHOLD_BASE_PORT=$base_port LEASEHOLD=$binary
    [[ $node_directory == "$PWD" ]] || cd "$node_directory" || exit
    exec nohup "$binary" serve --id "$1" --address "$(address_of "$1")" --data "$dir/$1" \
      --cluster "$(initial_members)" ${node_flags[@]+"${node_flags[@]}"}
  ) </dev/null >>"$dir/$1.log" 2>&1 9>&- & # the node must not inherit the directory lock
  set +m
  started[$1]=$!
  # Other instances of this script identify a node by its arguments, and may look for it as soon as
  # the lock is released. Wait until the arguments are visible.
  until [[ $(arguments_of "${started[$1]}") == *" serve --id $1 "* ]] || ! kill -0 "${started[$1]}" 2>/dev/null; do sleep 0.01; done
}

# check_ports NODE...: exits with an error if the port of any of these nodes is in use.
check_ports() {
  local node directory='' taken=''
  for node; do
    if listening "$(port_of "$node")"; then taken+="  $(port_of "$node"): $(describe_listener "$(address_of "$node")")"$'\n'; fi
  done
  [[ $taken ]] || return 0
  # An existing cluster cannot move to other ports, so also suggest a new directory.
  [[ -f $size_file ]] && directory=" LEASEHOLD_CLUSTER_DIR=$(printf %q "$dir-2")"
  die "nothing was started, because ports on 127.0.0.1 are in use:
${taken}Free these ports, or use different ones: LEASEHOLD_BASE_PORT=$((base_port + 100))$directory scripts/cluster.sh start"
}

# wait_for_port NODE: waits briefly for the port of a node that has just exited. The port stays open
# until the last thread of the process has exited.
wait_for_port() {
  local deadline=$(($(now_ms) + 2000))
  while listening "$(port_of "$1")" && (($(now_ms) < deadline)); do sleep 0.05; done
}

# describe_listener ADDRESS: prints which process listens on ADDRESS and how to stop it.
describe_listener() {
  local pid node address directory id
  while read -r pid node address directory; do
    [[ $address == "$1" ]] || continue
    if [[ -f ${directory%/"$node"}/size ]]; then
      echo "node $node of the cluster in ${directory%/"$node"} (process $pid); stop that cluster with: LEASEHOLD_CLUSTER_DIR=$(printf %q "${directory%/"$node"}") scripts/cluster.sh stop"
    else
      echo "node $node with the data directory $directory (process $pid); stop it with: kill $pid"
    fi
    return
  done < <(running_nodes)
  id=$(field "$(ask "http://$1/v1/status" || true)" id) || id=
  echo "${id:+leasehold node $id, }a process that this script did not start; find it with: ss -ltnp (on macOS: lsof -nP -iTCP -sTCP:LISTEN)"
}

# dead_nodes: prints the nodes that this run started and that have exited. They are child processes
# of this script, so their process IDs are not reused while it runs.
dead_nodes() {
  local node ended=''
  for node in $nodes; do
    if [[ ${started[$node]:-} ]] && ! kill -0 "${started[$node]}" 2>/dev/null; then ended+=" $node"; fi
  done
  echo "${ended# }"
}

# fail_start NODE...: reports why these nodes exited and what state the cluster is in, then exits.
fail_start() {
  local node running who
  for node; do
    restore_flags "$node"
    echo "cluster.sh: $node exited during startup. The last lines of $dir/$node.log:"
    tail -n 3 "$dir/$node.log" | sed 's/^/  /'
  done
  running=$(count_running)
  if who=$(leader); then
    echo "$running of $size nodes are running and $who is the leader, so the cluster is available without $*."
  else
    echo "$running of $size nodes are running and there is no leader, so no lease can be granted. Check the nodes with: scripts/cluster.sh status"
  fi
  exit 1
} >&2

# report_web_ui TEXT: prints the text and the address of the web UI on the first running node.
report_web_ui() {
  local node
  for node in $nodes; do
    [[ $(state_of "$node") == running ]] || continue
    echo "$1 http://$(address_of "$node")/ (every running node serves it)"
    return
  done
} >&2

# lost_data_of NODE: prints the node's explanation if it waits for an operator because it has lost its
# data directory.
lost_data_of() {
  local why
  why=$(field "$(status_json "$1")" waiting) || return 0
  [[ $why != *' members remove '* ]] || echo "$why"
}

# lost_data_advice: prints what to do about members that wait because their data directory was lost.
# It prints nothing if there are none.
lost_data_advice() {
  local node lost=()
  for node in $nodes; do
    [[ $(state_of "$node") == running ]] || continue
    if [[ $(lost_data_of "$node") ]]; then lost+=("$node"); fi
  done
  if ((${#lost[@]} * 2 >= size)); then
    echo "The data of ${lost[*]} is lost. The other nodes are not a majority, so they can neither elect a leader nor replace a member.
To start again with an empty cluster: scripts/cluster.sh stop, then scripts/cluster.sh wipe, then scripts/cluster.sh start $size
To keep the remaining data: see \"Back up and restore\" in docs/OPERATIONS.md"
  elif ((${#lost[@]})); then
    for node in "${lost[@]}"; do echo "The data of $node is lost. To make it a new member: scripts/cluster.sh replace $node"; done
  fi
}

# wait_ready: waits until every node that this run started is ready and there is a leader. A node
# that a partition separates from the majority cannot become ready, so it only has to respond.
wait_ready() {
  local deadline grace='' who node waiting why dead needs_leader='' seconds=15
  local -A probe=()
  for node in "${!started[@]}"; do
    probe[$node]=livez
    if [[ ! $first_side ]] || has_majority "$node"; then probe[$node]=readyz needs_leader=yes; fi
  done
  if is_slow; then
    seconds=60
    echo "waiting for the nodes, which takes several seconds in slow mode" >&2
  fi
  deadline=$(($(now_ms) + seconds * 1000))
  while (($(now_ms) < deadline)); do
    dead=$(dead_nodes)
    waiting='' why=''
    for node in "${!started[@]}"; do
      [[ " $dead " == *" $node "* ]] && continue
      ask --fail --output /dev/null "http://$(address_of "$node")/${probe[$node]}" && continue
      waiting=$node
      why=${why:-$(lost_data_of "$node")}
    done
    if [[ ! $dead && ! $waiting && ! $needs_leader ]]; then
      report_partition
      return
    fi
    if [[ ! $dead && ! $waiting ]] && who=$(leader); then
      report_fast_failover
      echo "$who leads at http://$(address_of "$who")"
      report_partition
      report_speed
      report_web_ui "the web UI is at"
      # The command-line client only knows the default ports.
      if ((base_port != 8000)) && [[ ! ${LEASEHOLD_SERVER:-} ]]; then
        echo "to use this cluster with bin/leasehold: export LEASEHOLD_SERVER=$(addresses)"
      fi
      return
    fi
    # If a node has exited or has lost its data, give the other nodes a moment to elect a leader
    # without it, or to fail as well.
    if [[ $dead || $why ]]; then
      [[ $grace ]] || grace=$(($(now_ms) + 2500))
      if (($(now_ms) >= grace)) || { [[ ! $waiting || $why ]] && leader >/dev/null; }; then
        # shellcheck disable=SC2086 # a list of names
        [[ ! $dead ]] || fail_start $dead
        die "$(lost_data_advice)"$'\n'"The node reports: $why"
      fi
    fi
    sleep 0.1
  done
  show_status >&2
  die "the cluster is not ready after $seconds seconds. The nodes are still running; see their logs in $dir/n?.log"
}

# start_nodes NODE...: starts the given nodes that are not running yet. The directory stays locked
# until their processes exist, but not while they become ready.
declare -A started=()
start_nodes() {
  local node running missing=() dead failover
  for node; do
    if pid_of "$node" >/dev/null; then
      echo "$node is already running"
    else
      missing+=("$node")
    fi
  done
  ((${#missing[@]})) || return 0
  # Check before writing anything, so that a rejected start leaves no files behind.
  check_ports "${missing[@]}"
  [[ -f $size_file ]] || check_names
  need_no_own_timeouts
  save_cluster
  save_speed
  failover=$(running_fast_failover)
  load_partition
  for node in "${missing[@]}"; do
    launch "$node" "$failover"
    echo "$node starts at http://$(address_of "$node")"
  done
  unlock_directory
  running=0
  for node in $nodes; do
    if [[ ${started[$node]:-} || $(state_of "$node") == running ]]; then running=$((running + 1)); fi
  done
  if ((running * 2 <= size)); then
    sleep 0.5 # long enough to notice a node that fails immediately
    dead=$(dead_nodes)
    # shellcheck disable=SC2086 # a list of names
    [[ ! $dead ]] || fail_start $dead
    report_fast_failover
    echo "only $running of $size nodes are running; a leader can be elected once a majority is running"
    report_partition
    return
  fi
  wait_ready
}

# has_data: succeeds if any node of the cluster has a data directory.
has_data() {
  local node
  for node in $nodes; do
    if is_data_of "$node"; then return 0; fi
  done
  return 1
}

command_start() {
  parse_start_arguments start "$@"
  if [[ $target == leader || $target == follower ]]; then
    need_cluster
    need_node_id start "$target" dead stopped
  fi
  [[ $target =~ ^$|^[345]$|^n[1-9]$ ]] || usage_error "invalid argument \"$target\": expected a cluster size (3, 4 or 5) or a node ID (n1, n2, …)"
  [[ $base_port =~ ^[1-9][0-9]{3,4}$ && $base_port -le 65000 ]] ||
    die "invalid LEASEHOLD_BASE_PORT \"$base_port\": must be a number from 1000 to 65000"
  build_if_missing
  lock_directory
  if [[ $target == n* ]]; then
    need_cluster
    need_node "$target"
    start_nodes "$target"
    return
  fi

  if load_cluster; then
    if [[ $target && $target != "$size" ]]; then
      die "the cluster in $dir has $size nodes and cannot be started with $target.
To start it as it is:         scripts/cluster.sh start
To add a node:                scripts/cluster.sh add
To delete it and start again: make wipe, then make cluster NODES=$target"
    fi
    need_same_speed
    need_same_flags
    [[ $(live_nodes) ]] || has_data || echo "no node has any data, so the cluster starts empty and its tokens begin again from the start" >&2
  else
    need_no_orphans
    wanted_slow=${wanted_slow:-false}
    # shellcheck disable=SC2046 # a list of names
    set_nodes $(first_nodes "${target:-3}")
  fi
  if [[ $(live_nodes) == "$nodes" ]]; then
    unlock_directory
    echo "the cluster is already running"
    report_fast_failover
    command_status
    return
  fi
  # shellcheck disable=SC2086 # a list of names
  start_nodes $nodes
}

command_restart() {
  local node
  parse_start_arguments restart "$@"
  need_cluster
  need_no_own_timeouts # before anything is stopped
  [[ ! $target =~ ^[0-9]+$ ]] || usage_error "\"restart\" keeps the size of the cluster, so it takes a node ID or no argument"
  if [[ ! $target ]]; then
    command_stop
    command_start ''
    return
  fi
  build_if_missing
  lock_directory
  node=$(resolve "$target")
  if pid_of "$node" >/dev/null; then
    end_nodes "$node"
    echo "stopped $node"
  fi
  wait_for_port "$node"
  start_nodes "$node"
}
