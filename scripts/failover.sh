# shellcheck shell=bash
# The fast failover setting of a local cluster. Sourced by cluster.sh, after nodes.sh.
#
# `leasehold serve` has fast failover on by default. cluster.sh turns it off, so that an election
# is slow enough to watch and follows the Raft paper. A new process gets the setting from the command
# lines of the live nodes. Its saved setting (flags.sh) applies only if all nodes have crashed.
# shellcheck disable=SC2154 # nodes, binary and saved_flags come from the other files

# boolean_flag NAME ARGUMENTS: prints true or false according to the last flag with this name, or
# nothing if there is no such flag.
boolean_flag() {
  local pattern=".*[[:space:]]--?$1(=([^[:space:]]*))?[[:space:]]"
  [[ " $2 " =~ $pattern ]] || return 0
  case ${BASH_REMATCH[2]} in
    '' | 1 | t | T | true | True | TRUE) echo true ;;
    *) echo false ;;
  esac
}

fast_failover_in() { boolean_flag fast-failover "$1"; }

# nodes_with_fast_failover true|false: prints the live nodes that have this setting. A node
# without the flag runs an older version, which has no fast failover.
nodes_with_fast_failover() {
  local node pid setting found=()
  for node in $nodes; do
    pid=$(pid_of "$node") || continue
    setting=$(fast_failover_in "$(arguments_of "$pid")")
    [[ ${setting:-false} != "$1" ]] || found+=("$node")
  done
  echo "${found[*]-}"
}

binary_has_fast_failover() { [[ $("$binary" serve --help 2>&1 </dev/null) == *--fast-failover* ]]; }

# running_fast_failover: prints true if any live node has fast failover, false if none has it, and
# nothing if no node is live.
running_fast_failover() {
  if [[ $(nodes_with_fast_failover true) ]]; then
    echo true
  elif [[ $(nodes_with_fast_failover false) ]]; then
    echo false
  fi
}

# report_fast_failover: prints the setting of the live nodes. It writes to standard error, because
# scripts parse the standard output of cluster.sh.
report_fast_failover() {
  local on off value=${LEASEHOLD_SERVE_FLAGS:-} command
  # The suggested restart must not lose the other flags.
  if [[ ! $value ]] && load_shared_flags; then value=$saved_flags; fi
  on=$(nodes_with_fast_failover true)
  off=$(nodes_with_fast_failover false)
  if [[ $(fast_failover_in "$value") != true ]]; then value+="${value:+ }--fast-failover"; fi
  command="LEASEHOLD_SERVE_FLAGS=$(quoted "$value") scripts/cluster.sh restart"
  if [[ $on && $off ]]; then
    echo "fast failover is on for $on and off for $off; it works only if it is on for a majority of the nodes"
  elif [[ $on ]]; then
    echo "fast failover is on: a crashed leader is replaced without waiting for Raft's timers"
  elif binary_has_fast_failover; then
    echo "fast failover is off, so elections wait for a timeout as in the Raft paper; turn it on with: $command"
  else
    echo "fast failover is off: this version of leasehold does not support it"
  fi
} >&2
