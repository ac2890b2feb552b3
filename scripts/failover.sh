# shellcheck shell=bash
# The fast failover setting of a local cluster. Sourced by cluster.sh, after nodes.sh.
#
# `leasehold serve` has fast failover on by default. cluster.sh turns it off, so that an election
# is slow enough to watch and follows the Raft paper. The setting is not stored anywhere: it is
# read from the command lines of the running nodes.
# shellcheck disable=SC2154 # nodes and binary come from nodes.sh and lib.sh

# fast_failover_in ARGUMENTS: prints true or false according to the last --fast-failover flag,
# or nothing if there is no such flag.
fast_failover_in() {
  local pattern='.*[[:space:]]--?fast-failover(=([^[:space:]]*))?[[:space:]]'
  [[ " $1 " =~ $pattern ]] || return 0
  case ${BASH_REMATCH[2]} in
    '' | 1 | t | T | true | True | TRUE) echo true ;;
    *) echo false ;;
  esac
}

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

# fast_failover_flag: prints the flag that gives a new process the setting of the live nodes.
# It prints nothing if LEASEHOLD_SERVE_FLAGS already has the flag, or if the binary would reject it.
fast_failover_flag() {
  if [[ $(fast_failover_in "${LEASEHOLD_SERVE_FLAGS:-}") ]] || ! binary_has_fast_failover; then return; fi
  if [[ $(nodes_with_fast_failover true) ]]; then echo --fast-failover; else echo --fast-failover=false; fi
}

# report_fast_failover: prints the setting of the live nodes. It writes to standard error, because
# scripts parse the standard output of cluster.sh.
report_fast_failover() {
  local on off value=${LEASEHOLD_SERVE_FLAGS:-} command
  on=$(nodes_with_fast_failover true)
  off=$(nodes_with_fast_failover false)
  if [[ $(fast_failover_in "$value") != true ]]; then value+="${value:+ }--fast-failover"; fi
  [[ $value == --fast-failover ]] || value="'${value//\'/\'\\\'\'}'"
  command="LEASEHOLD_SERVE_FLAGS=$value scripts/cluster.sh restart"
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
