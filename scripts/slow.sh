# shellcheck shell=bash
# Slow mode, in which an election takes long enough to watch. Sourced by cluster.sh, after flags.sh.
#
# The mode belongs to the whole cluster. It is on while the file .slow exists, so it survives `stop`.
# shellcheck disable=SC2154 # dir comes from nodes.sh

slow_timeout=3s
wanted_slow='' # true or false if the command line has --slow or --no-slow

is_slow() { [[ -e $dir/.slow ]]; }

# parse_start_arguments COMMAND ARGUMENT...: sets wanted_slow, and sets target to the only other
# argument, if there is one.
parse_start_arguments() {
  local word
  target=
  for word in "${@:2}"; do
    case $word in
      --slow) wanted_slow=true ;;
      --no-slow) wanted_slow=false ;;
      -*) usage_error "unknown option \"$word\": \"$1\" accepts --slow and --no-slow; put flags for the nodes in LEASEHOLD_SERVE_FLAGS" ;;
      *)
        [[ ! $target ]] || usage_error "too many arguments after \"$1\""
        target=$word
        ;;
    esac
  done
  [[ ! $wanted_slow || $target =~ ^[0-9]*$ ]] ||
    usage_error "slow mode applies to the whole cluster, so it cannot be changed for $target alone"
}

# need_same_speed: exits with an error if the command line changes the mode while nodes are live.
need_same_speed() {
  [[ $(live_nodes) ]] || return 0
  if [[ $wanted_slow == true ]] && ! is_slow; then
    die "the cluster is already running at normal speed. To switch to slow mode: scripts/cluster.sh restart --slow"
  elif [[ $wanted_slow == false ]] && is_slow; then
    die "the cluster is already running in slow mode. To switch to normal speed: scripts/cluster.sh restart --no-slow"
  fi
}

# need_no_own_timeouts: exits with an error if LEASEHOLD_SERVE_FLAGS would override slow mode.
need_no_own_timeouts() {
  local flags=${LEASEHOLD_SERVE_FLAGS:-}
  [[ $(value_of_flag heartbeat-timeout "$flags")$(value_of_flag election-timeout "$flags") ]] || return 0
  if [[ $wanted_slow == true ]] || { [[ ! $wanted_slow ]] && is_slow; }; then
    die "slow mode and LEASEHOLD_SERVE_FLAGS both set the election timeouts. Remove the timeouts from the variable, or start the cluster with --no-slow."
  fi
}

save_speed() {
  case $wanted_slow in
    true) : >"$dir/.slow" ;;
    false) rm -f -- "$dir/.slow" ;;
  esac
}

# slow_flags: adds the timeouts of slow mode to node_flags.
slow_flags() {
  if is_slow; then node_flags+=(--heartbeat-timeout "$slow_timeout" --election-timeout "$slow_timeout"); fi
}

report_speed() {
  if is_slow; then
    echo "slow mode is on: the election timeout is at least $slow_timeout; turn it off with: scripts/cluster.sh restart --no-slow"
  fi
}
