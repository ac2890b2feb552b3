# shellcheck shell=bash
# The command that a node runs for POST /v1/control. Sourced by cluster.sh, after flags.sh. The
# environment of the node names the cluster directory; see launch.
# shellcheck disable=SC2154 # nodes, dir, started and the saved_ variables come from the other files

# command_control ACTION NODE [SECONDS]: performs the action, and then prints the state of the node's
# process as the last line. It needs no leader and no API key.
command_control() {
  [[ $1 =~ ^(kill|pause|resume|start|status)$ ]] ||
    usage_error "invalid action \"$1\": expected kill, pause, resume, start or status"
  [[ $1 == pause || $# == 2 ]] || usage_error "too many arguments after \"control $1\""
  need_own_caller
  [[ $1 == status ]] || lock_directory # several nodes may run this command concurrently
  need_cluster
  need_node "$2"
  case $1 in
    start) start_again "$2" ;;
    kill | pause) "${1}_node" "${@:2}" ;;
    resume) command_resume "$2" ;;
  esac
  state_of "$2"
}

# need_own_caller: exits with an error if a node of another cluster has run this command. Such a node
# means its own n2, but its environment or the default may name this directory.
need_own_caller() {
  local pid=${LEASEHOLD_CALLER_PID:-}
  unset LEASEHOLD_CALLER_PID # a started node must not inherit it
  [[ ! $pid || $(arguments_of "$pid") == *" serve --id "*" --data $dir/n"[1-9]" --cluster "* ]] ||
    die "nothing happened, because the node that received the request does not belong to the cluster in $dir. This script controls only the nodes that it has started."
}

# start_again NODE: starts the node with the binary and the flags of its last process, and waits
# until it responds. Unlike `start`, it does not wait for a leader, which there may never be.
start_again() {
  local deadline
  if pid_of "$1" >/dev/null; then
    echo "$1 is already running"
    return
  fi
  # This process has inherited the variable from another node, whose flags may differ.
  unset LEASEHOLD_SERVE_FLAGS
  if load_flags "$1"; then
    binary=$saved_binary
  elif ((!$(count_running))); then
    die "$1 was not started, because the cluster has been stopped" # while this command was waiting
  fi
  [[ -x $binary ]] || die "$1 was not started, because $binary is not an executable file"
  wait_for_port "$1"
  check_ports "$1"
  load_partition
  launch "$1" "$(running_fast_failover)"
  unlock_directory
  deadline=$(($(now_ms) + 15000))
  until ask --output /dev/null "http://$(address_of "$1")/livez"; do
    [[ ! $(dead_nodes) ]] || die "$1 exited during startup. The last lines of $dir/$1.log:"$'\n'"$(tail -n 3 "$dir/$1.log")"
    if (($(now_ms) >= deadline)); then
      echo "started $1, but it does not respond yet; see $dir/$1.log"
      return
    fi
    sleep 0.02
  done
  echo "started $1 at http://$(address_of "$1")"
}
