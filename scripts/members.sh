# shellcheck shell=bash
# The commands that change the membership of the cluster. Sourced by cluster.sh, after nodes.sh.
# shellcheck disable=SC2154 # nodes, dir and binary come from nodes.sh and lib.sh

# members COMMAND...: runs `leasehold members` against the running nodes of this cluster. Stopped
# nodes are left out, because other programs may be using their ports.
members() {
  local node list=()
  for node in $nodes; do
    if [[ $(state_of "$node") == running ]]; then list+=("$(address_of "$node")"); fi
  done
  "$binary" members "$@" --server "$(IFS=, && echo "${list[*]}")"
}

# leave NODE: removes the node from the membership, or exits with the cluster's reason for refusing.
leave() {
  local said
  said=$(members remove "$1" 2>&1) && return
  # Earlier versions say "is no member".
  [[ $said =~ ' is '('not a'|no)' member; ' ]] || die "nothing was deleted. $said"
}

# take_out NODE: removes the node from the cluster, stops it and deletes its files. If the cluster
# refuses the removal, nothing changes.
take_out() {
  need_running
  ! in_use "$1" || pid_of "$1" >/dev/null || die "the data of $1 is in use by a process that this script did not start; stop that process first"
  leave "$1"
  end_nodes "$1"
  leave "$1" # a node with an empty data directory may have rejoined automatically
  delete_node "$1"
  [[ ! -e $dir/$1 ]] || echo "the directory $dir/$1 was kept because it contains other files"
}

# show_members: waits until pending promotions to voter are complete, then prints the members.
# Before that, one more failure could make the cluster unavailable.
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
  local node
  build_if_missing
  lock_directory
  need_cluster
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
  lock_directory
  need_cluster
  node=$(resolve "$1")
  take_out "$node"
  # shellcheck disable=SC2086 # a list of names
  set_nodes ${nodes/"$node"/}
  save_cluster
  unlock_directory
  echo "removed $node and deleted its data"
  show_members
}

command_replace() {
  local node file others=''
  build_if_missing
  lock_directory
  need_cluster
  node=$(resolve "$1")
  for file in "$dir/$node"/* "$dir/$node"/{log,snapshots}/*; do
    case ${file#"$dir/$node/"} in
      node.json | raft.db | log | log/*-*.wal | snapshots | snapshots/*-*-* | lost+found) ;;
      *) [[ ! -e $file ]] || others+="  $file"$'\n' ;;
    esac
  done
  [[ ! $others ]] || die "$node was not replaced, because a new node needs an empty data directory and these files are not leasehold's:
${others}Move the files, then try again."
  take_out "$node"
  start_nodes "$node"
  show_members
}
