# shellcheck shell=bash
# The commands that change who belongs to the cluster. Sourced by cluster.sh, after nodes.sh.
# shellcheck disable=SC2154 # nodes, dir and binary come from nodes.sh and lib.sh

# members COMMAND...: `leasehold members`, asked of the nodes of this folder that run. Others
# may sit on the ports of those that do not.
members() {
  local node list=()
  for node in $nodes; do
    if [[ $(state_of "$node") == running ]]; then list+=("$(address_of "$node")"); fi
  done
  "$binary" members "$@" --server "$(IFS=, && echo "${list[*]}")"
}

# leave NODE: it is no member any more, or we end with what the cluster has against that.
leave() {
  local said
  said=$(members remove "$1" 2>&1) && return
  # Earlier versions say "is no member".
  [[ $said =~ ' is '('not a'|no)' member; ' ]] || die "nothing was deleted. $said"
}

# take_out NODE: out of the cluster, and its files with it. A refusal leaves all as it is.
take_out() {
  need_running
  ! in_use "$1" || pid_of "$1" >/dev/null || die "the data of $1 is in use by a process that was not started from here; stop that one first"
  leave "$1"
  end_nodes "$1"
  leave "$1" # with an empty folder it has joined again by itself
  delete_node "$1"
  [[ ! -e $dir/$1 ]] || echo "the folder $dir/$1 stays, because there are other files in it"
}

# show_members: once those who are to become voters are. Until then one more failure may
# stop the cluster.
show_members() {
  local deadline table voters more
  deadline=$(($(now_ms) + 15000))
  while :; do
    table=$(members)
    voters=$(grep -cE ' voter +(yes|no) ' <<<"$table" || true)
    more=$(grep -cE ' nonvoter +yes ' <<<"$table" || true)
    if ((more == 0 || voters % 2)) && [[ $table != *' in a moment '* ]] || (($(now_ms) > deadline)); then break; fi
    sleep 0.2
  done
  echo "$table"
}

command_add() {
  local node deadline
  build_if_missing
  lock_folder
  need_cluster
  deadline=$(($(now_ms) + 5000))
  until leader >/dev/null || (($(now_ms) > deadline)); do sleep 0.1; done # one may have died a moment ago
  resolve leader >/dev/null
  node=$(free_name)
  # shellcheck disable=SC2046,SC2086 # lists of names
  set_nodes $(printf '%s\n' $nodes "$node" | sort)
  start_nodes "$node"
  show_members
}

command_remove() {
  local node
  build_if_missing
  lock_folder
  need_cluster
  node=$(resolve "$1")
  take_out "$node"
  # shellcheck disable=SC2086 # a list of names
  set_nodes ${nodes/"$node"/}
  save_cluster
  unlock_folder
  echo "removed $node, and deleted its data"
  show_members
}

command_replace() {
  local file others=''
  build_if_missing
  lock_folder
  need_cluster
  need_node "$1"
  for file in "$dir/$1"/* "$dir/$1"/{log,snapshots}/*; do
    case ${file#"$dir/$1/"} in
      node.json | raft.db | log | log/*-*.wal | snapshots | snapshots/*-*-* | lost+found) ;;
      *) [[ ! -e $file ]] || others+="  $file"$'\n' ;;
    esac
  done
  [[ ! $others ]] || die "$1 stays, because a new node takes no folder in which there are other files:
${others}Move them first."
  take_out "$1"
  start_nodes "$1"
  show_members
}
