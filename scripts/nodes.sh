# shellcheck shell=bash
# Manages the directory of a local cluster and finds the processes of its nodes. Sourced by
# cluster.sh, after lib.sh.

# ---- The directory ------------------------------------------------------------

dir=${LEASEHOLD_CLUSTER_DIR:-$repo/data/cluster}
[[ $dir == /* ]] || dir=$PWD/$dir
# canonical DIRECTORY: prints the absolute path without symbolic links, even if the directory was
# deleted. The path must be unique, because nodes are found by matching it in their arguments.
canonical() {
  local directory=${1%/} rest='' real
  until real=$(cd "${directory:-/}" 2>/dev/null && pwd -P); do
    # Another cluster.sh may have just created the directory, which is not an error.
    [[ ! -d $directory || -x $directory ]] || die "cannot open the directory $directory: permission denied. Check whether it belongs to another user."
    rest=/${directory##*/}$rest
    directory=${directory%/*}
  done
  directory=${real%/}$rest
  echo "${directory:-/}"
}

# use_directory DIRECTORY: selects the cluster directory. Its file `size` describes the cluster, and
# marks the files of the listed nodes as created by this script. Without that file, nothing in the
# directory is ever deleted.
use_directory() {
  dir=$(canonical "$1") || exit
  size_file=$dir/size lock_file=$dir/.cluster.lock
}
use_directory "$dir"
nodes='' size=0 # the node IDs and their number
set_nodes() { nodes=$* size=$#; }
base_port=${LEASEHOLD_BASE_PORT:-8000}

# load_cluster: reads the file `size`, and fails if it does not exist. The first line has the number
# of nodes and the base port, as in "3 8000". The second line lists the node IDs. If that line is
# missing, the nodes are numbered from n1.
load_cluster() {
  local remembered named=''
  [[ -f $size_file ]] || return 1
  { read -r size remembered && read -r named; } <"$size_file" || true
  [[ $size =~ ^[1-9]$ && $remembered =~ ^[0-9]+$ && $named =~ ^(n[1-9]( n[1-9])*)?$ ]] ||
    die "$size_file is corrupt: it must contain the number of nodes and the base port, as in \"3 8000\""
  # shellcheck disable=SC2046,SC2086 # a list of names
  set_nodes ${named:-$(first_nodes "$size")}
  if [[ ${LEASEHOLD_BASE_PORT:-$remembered} != "$remembered" ]]; then
    die "the cluster in $dir uses base port $remembered, but LEASEHOLD_BASE_PORT is $base_port.
This script cannot move nodes to other ports. Unset LEASEHOLD_BASE_PORT, or use another LEASEHOLD_CLUSTER_DIR.
To delete this cluster: unset LEASEHOLD_BASE_PORT, then scripts/cluster.sh stop, then scripts/cluster.sh wipe"
  fi
  base_port=$remembered
}

save_cluster() {
  local new
  new=$(mktemp "$dir/.size.XXXXXX")
  printf '%s\n' "$size $base_port" "$nodes" >"$new"
  mv -f -- "$new" "$size_file" # atomic, so Ctrl-C cannot leave a partial file
}

# lock_directory: prevents other instances of cluster.sh from starting, stopping or deleting nodes in
# this directory until unlock_directory is called. The operating system releases the lock if this
# process exits.
lock_directory() {
  local deadline=$(($(now_ms) + 60000))
  trap unlock_directory EXIT
  while :; do
    mkdir -p -- "$dir"
    use_directory "$dir" # a path such as new/../c can be resolved only after mkdir
    if exec 9>>"$lock_file"; then
      try_lock "$lock_file" && return
    elif [[ -d $dir ]]; then # otherwise another instance has just removed it, so retry
      exit 1
    fi
    (($(now_ms) < deadline)) || die "another scripts/cluster.sh has held the lock on $dir for a minute; try again when it has finished"
    sleep 0.2
  done
}

# unlock_directory: releases the lock and deletes the lock file, and also the directory if it is empty.
unlock_directory() {
  trap - EXIT
  if try_lock "$lock_file" 2>/dev/null; then
    rm -f -- "$lock_file" "$dir"/.size.?????? # left by a failed save_cluster
    rmdir -- "$dir" 2>/dev/null || true
  fi
  exec 9>&-
}

# try_lock FILE: locks the file that is open as descriptor 9. It fails if another process holds the
# lock. It also fails if FILE was deleted in the meantime, because other processes would then lock a
# new file with that name. There are two implementations because macOS has no flock(1), and some
# small Linux systems have no perl.
try_lock() {
  if command -v perl >/dev/null; then
    perl -e 'open my $file, "+<&=", 9 or exit 1; exit !(flock($file, 2 | 4) && (stat $file)[1] == ((stat shift)[1] // 0))' "$1"
  else
    flock -n 9 && [[ $1 -ef /dev/fd/9 ]]
  fi
}

# check_names: exits with an error if an existing file has a name that the new cluster needs,
# because `wipe` later deletes files by those names. Data left by a node with the same ID is
# allowed.
check_names() {
  local node file taken=''
  [[ ! -e $size_file ]] || taken="  $size_file"$'\n'
  for node in $nodes; do
    is_data_of "$node" && continue
    for file in "$dir/$node.log" "$dir/$node.pid" "$dir/$node.flags" "$dir/$node"/*; do
      case ${file#"$dir/$node/"} in
        raft.db | log | snapshots | lost+found) ;; # the node checks these itself
        *) [[ ! -e $file ]] || taken+="  $file"$'\n' ;;
      esac
    done
  done
  [[ ! $taken ]] || die "nothing was started, because the cluster needs these paths, which contain unrelated files:
${taken}Move the files, or use another directory: LEASEHOLD_CLUSTER_DIR=$(printf %q "$dir-2") scripts/cluster.sh start"
}

# is_data_of NODE: succeeds if the directory named NODE contains the data of that node.
is_data_of() { [[ $(field "$(cat "$dir/$1/node.json" 2>/dev/null || true)" id || true) == "$1" ]]; }

# in_use NODE: succeeds if any process has the node's data open. Such a process locks raft.db.
in_use() {
  [[ -f $dir/$1/raft.db ]] || return 1
  ! (exec 9<>"$dir/$1/raft.db" && try_lock "$dir/$1/raft.db")
}

# delete_node NODE: deletes the files that the node and cluster.sh have written, each by name. A
# directory that contains any other file is kept.
delete_node() {
  local data=$dir/$1
  if is_data_of "$1"; then
    rm -f -- "$data"/snapshots/*-*-*/{meta.json,state.bin}
    rm -f -- "$data"/{raft.db,.raft.db-*,.node.json-*,log/*-*.wal}
    rmdir -- "$data"/snapshots/*-*-* "$data"/{snapshots,log} 2>/dev/null || true
    rm -f -- "$data/node.json" # last, because it identifies the other files as the node's data
  fi
  rm -f -- "$dir/$1.log" "$dir/$1.pid" "$dir/$1.flags"
  rmdir -- "$data" 2>/dev/null || true
}

need_cluster() {
  load_cluster && return
  need_no_orphans
  die "there is no cluster in $dir yet; start one with: scripts/cluster.sh start"
}

# need_node NODE: exits with an error unless the cluster has this node.
need_node() {
  [[ $1 =~ ^n[1-9]$ && " $nodes " == *" $1 "* ]] || die "the cluster has no node $1; the nodes are $nodes"
}

# first_nodes COUNT: prints the node IDs of a new cluster with COUNT nodes.
first_nodes() {
  local i names=()
  for ((i = 1; i <= $1; i++)); do names+=("n$i"); done
  echo "${names[*]}"
}

# free_name: prints the first node ID that is not used by a node or by a file.
free_name() {
  local i
  for ((i = 1; i <= 9; i++)); do
    [[ " $nodes " == *" n$i "* || -e $dir/n$i || -e $dir/n$i.log || -e $dir/n$i.pid || -e $dir/n$i.flags ]] || { echo "n$i" && return; }
  done
  die "the node IDs n1 to n9 are all in use in $dir"
}

port_of() { echo $((base_port + ${1#n})); }
address_of() { echo "127.0.0.1:$(port_of "$1")"; }

# ---- Processes ----------------------------------------------------------------

# running_nodes: prints a line "PID ID ADDRESS DIRECTORY" for each leasehold node on this machine,
# in any cluster. The command line must have the form that launch produces, starting at the first
# word, so that a shell with such a command among its arguments does not match.
running_nodes() {
  local pid line pattern='^(.+) serve --id ([^ ]+) --address ([^ ]+) --data (.+) --cluster '
  if [[ -d /proc/self ]]; then
    for pid in $(cd /proc && grep -lsz '^serve$' [0-9]*/cmdline); do # reading every file in bash is slow
      pid=${pid%/cmdline}
      printf '%s ' "$pid"
      arguments_of "$pid"
    done
  else
    ps -axww -o pid=,args=
  fi | while read -r pid line; do
    [[ $line =~ $pattern ]] || continue
    # shellcheck disable=SC2154 # binary comes from lib.sh
    [[ ${BASH_REMATCH[1]} != *' '* || ${BASH_REMATCH[1]} == "$binary" ]] || continue
    echo "$pid ${BASH_REMATCH[2]} ${BASH_REMATCH[3]} ${BASH_REMATCH[4]}"
  done
}

# running_here: prints a line "NODE PID" for each running node of this cluster directory, even if
# the directory was deleted.
running_here() {
  local pid node directory
  while read -r pid node _ directory; do
    [[ $directory != "$dir/$node" ]] || echo "$node $pid"
  done < <(running_nodes)
}

# need_no_orphans: exits with an error if nodes are still running after their cluster directory was
# deleted, and explains how to stop them.
need_no_orphans() {
  local node pid list=''
  while read -r node pid; do list+=", $node (process $pid)"; done < <(running_here)
  [[ ! $list ]] || die "the directory $dir was deleted, but these nodes are still running: ${list#, }
A running node notices this within seconds and stops. To stop all nodes now, including paused ones: scripts/cluster.sh stop"
}

# pid_of NODE: prints the node's process ID, or fails if the node is not running. The pid file is
# only a hint, because it may be missing and process IDs are reused.
pid_of() {
  local node pid
  { read -r pid _ <"$dir/$1.pid"; } 2>/dev/null || pid=
  if [[ $pid =~ ^[0-9]+$ && $(arguments_of "$pid") == *" serve --id $1 "*" --data $dir/$1 --cluster "* ]]; then
    echo "$pid"
    return
  fi
  while read -r node pid; do
    [[ $node == "$1" ]] && echo "$pid" && return
  done < <(running_here)
  return 1
}

is_paused() { # PID
  local state
  if [[ -d /proc/self ]]; then
    state=$(sed -n 's/^State:[[:space:]]*//p' "/proc/$1/status" 2>/dev/null || true)
  else
    state=$(ps -o stat= -p "$1" 2>/dev/null || true)
  fi
  [[ $state == T* ]]
}

state_of() {
  local pid
  if pid=$(pid_of "$1"); then
    if is_paused "$pid"; then echo paused; else echo running; fi
  elif [[ -f $dir/$1.pid && $(<"$dir/$1.pid") != *stopping ]]; then
    echo dead # it exited without being stopped by this script
  else
    echo stopped
  fi
}

# live_nodes: prints the nodes that have a process, whether it is running or paused.
live_nodes() {
  local node list=()
  for node in $nodes; do
    if pid_of "$node" >/dev/null; then list+=("$node"); fi
  done
  echo "${list[*]-}"
}

# wait_gone SECONDS NODE...: waits for the nodes to exit, and prints those that are still running
# after SECONDS.
wait_gone() {
  local deadline left node
  deadline=$(($(now_ms) + $1 * 1000))
  shift
  while :; do
    left=()
    for node; do
      if pid_of "$node" >/dev/null; then left+=("$node"); fi
    done
    ((${#left[@]})) || return 0
    (($(now_ms) < deadline)) || break
    sleep 0.02
    set -- "${left[@]}"
  done
  echo "${left[*]}"
}
