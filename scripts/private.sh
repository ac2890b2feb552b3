# shellcheck shell=bash
# A temporary cluster that belongs to one script and is removed when it exits. Sourced after lib.sh.

# use_private_cluster PARENT: creates a temporary directory in PARENT, picks free ports, and
# configures cluster.sh to use them. When the script exits for any reason, the nodes are stopped and
# the directory is removed.
use_private_cluster() {
  private_dir=$(mktemp -d "${1%/}/leasehold.XXXXXX") || return
  # Set these variables before the traps. The traps stop the cluster that the variables refer to,
  # and until now that is the user's own cluster.
  export LEASEHOLD_CLUSTER_DIR=$private_dir/cluster LEASEHOLD_BASE_PORT=
  unset LEASEHOLD_SERVER LEASEHOLD_CLUSTER_ID
  trap end_private_cluster EXIT
  # Without these traps, the signal would kill bash before it runs the EXIT trap.
  trap 'exit 129' HUP
  trap 'exit 130' INT
  trap 'exit 143' TERM
  trap 'exit 141' PIPE # the reader closed the pipe, as in `lab.sh 3 | head`
  LEASEHOLD_BASE_PORT=$(free_base_port 5)
}

# end_private_cluster: stops the nodes, removes the directory, and exits with the script's original
# exit code.
end_private_cluster() {
  local code=$?
  stop_private_cluster "$code"
  end_by "$code"
}

# stop_private_cluster CODE: stops the nodes and removes the directory. If the exit code CODE
# indicates a failure, it first prints the last lines of the logs.
stop_private_cluster() {
  set +e                    # an error must not interrupt the cleanup,
  trap '' HUP INT TERM PIPE # and neither must a second Ctrl-C
  if (($1 && $1 < 128)) && [[ -d $LEASEHOLD_CLUSTER_DIR ]]; then
    printf '\nThe last lines in the log of each node:\n' >&2
    tail -n 5 "$LEASEHOLD_CLUSTER_DIR"/n?.log >&2 2>/dev/null
  fi
  # shellcheck disable=SC2154 # repo comes from lib.sh
  "$repo/scripts/cluster.sh" stop >/dev/null 2>&1
  rm -rf -- "${private_dir:?}"
}

# end_by CODE: exits with CODE. If CODE stands for a signal, the script terminates itself with that
# signal, because otherwise a calling script would continue after Ctrl-C.
end_by() {
  trap - EXIT
  case $1 in
    129 | 130 | 141 | 143)
      trap - $(($1 - 128))
      kill -$(($1 - 128)) $$
      ;;
  esac
  exit "$1"
}

url_of() { echo "http://127.0.0.1:$((LEASEHOLD_BASE_PORT + ${1#n}))"; }

# web_ui_in OUTPUT: prints the address of the web UI, from the output of `cluster.sh start`.
web_ui_in() { sed -n 's/^the web UI is at \([^ ]*\).*/\1/p' <<<"$1"; }

# private_nodes: prints the node IDs, one per line.
private_nodes() { tail -n 1 "$LEASEHOLD_CLUSTER_DIR/size" | tr ' ' '\n'; }

# private_leader: prints the node that claims to be the leader, or fails if there is none. A
# partitioned leader may not know yet that it was replaced, so the highest term wins.
private_leader() {
  local node json term best='' best_term=0
  for node in $(private_nodes); do
    json=$(ask --max-time 0.3 "$(url_of "$node")/v1/status") || continue # a paused node does not respond
    [[ $(field "$json" role) == leader ]] || continue
    term=$(field "$json" term)
    if ((term > best_term)); then best=$node best_term=$term; fi
  done
  [[ $best ]] && echo "$best"
}

# wait_for_leader SECONDS: waits until a leader is ready to serve, and prints its ID.
wait_for_leader() {
  local deadline node
  deadline=$(($(now_ms) + $1 * 1000))
  while (($(now_ms) < deadline)); do
    if node=$(private_leader) && ask --fail --output /dev/null "$(url_of "$node")/readyz"; then
      echo "$node"
      return
    fi
    sleep 0.02
  done
  return 1
}

# wait_for_index NODE INDEX: waits until the node has that log entry. A follower receives an entry
# slightly later than the leader.
wait_for_index() {
  local deadline last
  deadline=$(($(now_ms) + 2000))
  while (($(now_ms) < deadline)); do
    last=$(field "$(ask "$(url_of "$1")/v1/status" || true)" last_index || true)
    ((${last:-0} >= $2)) && return
    sleep 0.05
  done
  die "$1 still does not have entry $2 after 2 seconds"
}
