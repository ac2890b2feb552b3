# shellcheck shell=bash
# Chooses the flags of a node, and saves them for its next start. Sourced by cluster.sh, after
# failover.sh.
#
# The file NODE.flags has four values, each followed by a zero byte: the working directory (for
# relative paths in the flags), the binary, the fast failover setting, and the other flags of
# LEASEHOLD_SERVE_FLAGS. `stop` deletes the file, so that the next start begins with the defaults.
# shellcheck disable=SC2154 # nodes, dir, repo and binary come from nodes.sh and lib.sh

# load_flags NODE: sets the saved_ variables, or fails if nothing is saved for the node.
load_flags() {
  {
    IFS= read -r -d '' saved_directory && IFS= read -r -d '' saved_binary &&
      IFS= read -r -d '' saved_failover && IFS= read -r -d '' saved_flags
  } 2>/dev/null <"$dir/$1.flags"
}

# save_flags NODE VALUE...: writes the node's file, and remembers its earlier content for
# restore_flags. A variable cannot hold a zero byte, so the content is escaped for printf %b.
declare -A earlier_flags=()
save_flags() {
  local value
  earlier_flags[$1]=
  if load_flags "$1"; then
    for value in "$saved_directory" "$saved_binary" "$saved_failover" "$saved_flags"; do
      earlier_flags[$1]+=${value//\\/'\0134'}'\0000'
    done
  fi
  printf '%s\0' "${@:2}" >"$dir/$1.flags"
}

# restore_flags NODE: undoes save_flags after a failed start, so that the next start does not repeat
# a mistake in LEASEHOLD_SERVE_FLAGS.
restore_flags() {
  if [[ ${earlier_flags[$1]} && -f $dir/$1.flags ]]; then # `stop` may have deleted the file
    printf %b "${earlier_flags[$1]}" >"$dir/$1.flags"
  else
    rm -f -- "$dir/$1.flags"
  fi
}

# load_shared_flags: loads the flags of the first node that another node can use too.
load_shared_flags() {
  local node
  for node in $nodes; do
    load_flags "$node" && [[ ! $(value_of_flag address "$saved_flags")$(value_of_flag bind "$saved_flags") ]] && return
  done
  return 1
}

# choose_flags NODE RUNNING: sets node_directory and node_flags for a new process of the node, and
# saves them. RUNNING is the fast failover setting of the live nodes, and is empty if there are none.
choose_flags() {
  local given=() own=() word failover=$2 explicit help
  node_directory=$PWD
  read -r -a given <<<"${LEASEHOLD_SERVE_FLAGS:-}" || true
  if ((${#given[@]} == 0)) && { load_flags "$1" || load_shared_flags; }; then
    read -r -a given <<<"$saved_flags" || true
    [[ ! -d $saved_directory ]] || node_directory=$saved_directory
    failover=${failover:-$saved_failover}
  fi
  for word in ${given[@]+"${given[@]}"}; do
    [[ $(fast_failover_in "$word") ]] || own+=("$word")
  done
  explicit=$(fast_failover_in "${given[*]-}")
  failover=${explicit:-${failover:-false}}
  save_flags "$1" "$node_directory" "$binary" "$failover" "${own[*]-}"

  # An older binary rejects the flags that its help does not list.
  help=$("$binary" serve --help 2>&1 </dev/null) || true
  node_flags=()
  if [[ ! $explicit && $help == *--fast-failover* ]]; then
    if [[ $failover == true ]]; then node_flags+=(--fast-failover); else node_flags+=(--fast-failover=false); fi
  fi
  if allows_lab "${given[*]-}"; then
    node_flags+=(--lab)
    if [[ $help == *--lab-control* && -x $repo/scripts/cluster.sh ]]; then
      node_flags+=(--lab-control "$repo/scripts/cluster.sh")
    fi
  fi
  node_flags+=(${given[@]+"${given[@]}"})
}

# allows_lab FLAGS: succeeds unless the flags turn lab mode off or let other machines reach the node.
allows_lab() {
  local name loopback='^((127(\.[0-9]+){3}|localhost|\[::1\]):[0-9]+)?$'
  [[ $(boolean_flag lab "$1") != false ]] || return 1
  for name in address bind; do
    [[ $(value_of_flag "$name" "$1") =~ $loopback ]] || return 1
  done
}

# value_of_flag NAME FLAGS: prints the value of the last flag with this name, if there is one.
value_of_flag() {
  local pattern=".* --?$1[= ]([^ ]*)"
  [[ ! " $2" =~ $pattern ]] || printf '%s\n' "${BASH_REMATCH[1]}"
}

# own_flags FLAGS: prints the flags without --lab and --fast-failover, which the script may add by
# itself, and with single spaces.
own_flags() {
  local words=() word own=()
  read -r -a words <<<"$1" || true
  for word in ${words[@]+"${words[@]}"}; do
    [[ $(fast_failover_in "$word")$(boolean_flag lab "$word") ]] || own+=("$word")
  done
  echo "${own[*]-}"
}

# runs_with NODE FLAGS: succeeds if starting the live node with FLAGS would change nothing.
runs_with() {
  local arguments name wanted actual
  arguments=$(arguments_of "$(pid_of "$1")")
  for name in lab fast-failover; do
    wanted=$(boolean_flag "$name" "$2") actual=$(boolean_flag "$name" "$arguments")
    [[ ! $wanted || $wanted == "${actual:-false}" ]] || return 1
  done
  if load_flags "$1"; then
    [[ $(own_flags "$saved_flags") == "$(own_flags "$2")" ]]
  else # an earlier version of this script has started the node
    [[ $(own_flags "$arguments") == *"$(own_flags "$2")" ]]
  fi
}

# need_same_flags: exits with an error if nodes are live and none has the flags of
# LEASEHOLD_SERVE_FLAGS. A start would leave those nodes unchanged, which the user would not notice.
need_same_flags() {
  local node live flags=${LEASEHOLD_SERVE_FLAGS:-}
  live=$(live_nodes)
  [[ $live && $flags == *[![:space:]]* ]] || return 0
  for node in $live; do
    if runs_with "$node" "$flags"; then return 0; fi
  done
  die "nothing was started, because the cluster is already running with other flags than LEASEHOLD_SERVE_FLAGS.
To apply the new flags to all nodes: LEASEHOLD_SERVE_FLAGS=$(quoted "$flags") scripts/cluster.sh restart
To keep the current flags:           LEASEHOLD_SERVE_FLAGS= scripts/cluster.sh start"
}

# report_forgotten_flags: tells a user who stops the cluster how to get its flags back, unless the
# environment still has flags.
report_forgotten_flags() {
  local flags
  [[ ! ${LEASEHOLD_SERVE_FLAGS:-} ]] || return 0
  load_shared_flags || return 0
  flags=$saved_flags
  [[ $saved_failover != true ]] || flags+="${flags:+ }--fast-failover"
  [[ ! $flags ]] ||
    echo "the next start uses the default flags; to get the previous flags back: LEASEHOLD_SERVE_FLAGS=$(quoted "$flags") scripts/cluster.sh restart"
} >&2

# quoted TEXT: prints the text as one word for a shell.
quoted() {
  if [[ $1 =~ ^[A-Za-z0-9_./:=,-]+$ ]]; then printf '%s\n' "$1"; else printf '%s\n' "'${1//\'/\'\\\'\'}'"; fi
}
