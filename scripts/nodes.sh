# shellcheck shell=bash
# The folder of a cluster on this machine, and the nodes that belong to it. Sourced by
# cluster.sh, after lib.sh.

# ---- The folder ---------------------------------------------------------------

dir=${LEASEHOLD_CLUSTER_DIR:-$repo/data/cluster}
[[ $dir == /* ]] || dir=$PWD/$dir
# canonical FOLDER: one spelling for one folder, also for one that was deleted,
# because we look for it in the arguments of processes.
canonical() {
  local folder=${1%/} rest='' real
  until real=$(cd "${folder:-/}" 2>/dev/null && pwd -P); do
    # Another cluster.sh may have made it just now.
    [[ ! -d $folder || -x $folder ]] || die "you may not open the folder $folder; is it another user's?"
    rest=/${folder##*/}$rest
    folder=${folder%/*}
  done
  folder=${real%/}$rest
  echo "${folder:-/}"
}

# use_folder FOLDER: the file `size` says what the cluster in it looks like. It also marks
# the names of its nodes as ours: without it nothing here is ever deleted.
use_folder() {
  dir=$(canonical "$1") || exit
  size_file=$dir/size lock_file=$dir/.cluster.lock
}
use_folder "$dir"
nodes='' size=0 # their names, and how many they are
set_nodes() { nodes=$* size=$#; }
base_port=${LEASEHOLD_BASE_PORT:-8000}

# The first line of `size` is as in "3 8000", the second one names the nodes. Without it they
# are n1 to n3.
load_cluster() {
  local remembered named=''
  [[ -f $size_file ]] || return 1
  { read -r size remembered && read -r named; } <"$size_file" || true
  [[ $size =~ ^[1-9]$ && $remembered =~ ^[0-9]+$ && $named =~ ^(n[1-9]( n[1-9])*)?$ ]] ||
    die "$size_file is damaged: it should hold the number of nodes and the base port, as in \"3 8000\""
  # shellcheck disable=SC2046,SC2086 # a list of names
  set_nodes ${named:-$(first_nodes "$size")}
  if [[ ${LEASEHOLD_BASE_PORT:-$remembered} != "$remembered" ]]; then
    die "the cluster in $dir uses base port $remembered, but LEASEHOLD_BASE_PORT is $base_port.
A node keeps its address for life. Unset LEASEHOLD_BASE_PORT, or use another LEASEHOLD_CLUSTER_DIR.
To delete this cluster: unset LEASEHOLD_BASE_PORT, then scripts/cluster.sh stop, then scripts/cluster.sh wipe"
  fi
  base_port=$remembered
}

save_cluster() {
  local new
  new=$(mktemp "$dir/.size.XXXXXX")
  printf '%s\n' "$size $base_port" "$nodes" >"$new"
  mv -f -- "$new" "$size_file" # in one step: a Ctrl-C leaves no half of it
}

# lock_folder: until unlock_folder, or our end, no other cluster.sh starts, stops or
# deletes nodes here. It goes by a lock that the system frees when its owner ends.
lock_folder() {
  local deadline=$(($(now_ms) + 60000))
  trap unlock_folder EXIT
  while :; do
    mkdir -p -- "$dir"
    use_folder "$dir" # a name such as new/../c means something only now
    if exec 9>>"$lock_file"; then
      try_lock "$lock_file" && return
    elif [[ -d $dir ]]; then # else its last user has just removed it
      exit 1
    fi
    (($(now_ms) < deadline)) || die "another scripts/cluster.sh has been changing the cluster in $dir for a minute; try again when it has ended"
    sleep 0.2
  done
}

# unlock_folder: leaves nothing behind, not even the folder if we had to make it.
unlock_folder() {
  trap - EXIT
  if try_lock "$lock_file" 2>/dev/null; then
    rm -f -- "$lock_file" "$dir"/.size.?????? # of one that could not write it
    rmdir -- "$dir" 2>/dev/null || true
  fi
  exec 9>&-
}

# try_lock FILE: locks the file that is open as descriptor 9. Fails if another process has
# the lock, or if FILE was deleted meanwhile: then others lock a new one of that name. macOS
# has no flock(1), and some small Linux systems have no perl.
try_lock() {
  if command -v perl >/dev/null; then
    perl -e 'open my $file, "+<&=", 9 or exit 1; exit !(flock($file, 2 | 4) && (stat $file)[1] == ((stat shift)[1] // 0))' "$1"
  else
    flock -n 9 && [[ $1 -ef /dev/fd/9 ]]
  fi
}

# check_names: a new cluster takes no name that something has already, for `wipe` will
# delete by these names. What a node of ours has left may stay.
check_names() {
  local node file taken=''
  [[ ! -e $size_file ]] || taken="  $size_file"$'\n'
  for node in $nodes; do
    is_data_of "$node" && continue
    for file in "$dir/$node.log" "$dir/$node.pid" "$dir/$node"/*; do
      case ${file#"$dir/$node/"} in
        raft.db | log | snapshots | lost+found) ;; # the node itself looks into these
        *) [[ ! -e $file ]] || taken+="  $file"$'\n' ;;
      esac
    done
  done
  [[ ! $taken ]] || die "nothing was started, because these files are in the way, and they are not a node's:
${taken}Move them, or use another folder: LEASEHOLD_CLUSTER_DIR=$(printf %q "$dir-2") scripts/cluster.sh start"
}

# is_data_of NODE: does the folder of that name hold the data of that node?
is_data_of() { [[ $(field "$(cat "$dir/$1/node.json" 2>/dev/null || true)" id || true) == "$1" ]]; }

# in_use NODE: does any process have its data open? It then has a lock on the log.
in_use() {
  [[ -f $dir/$1/raft.db ]] || return 1
  ! (exec 9<>"$dir/$1/raft.db" && try_lock "$dir/$1/raft.db")
}

# delete_node NODE: deletes what the node and cluster.sh have written, each file by its
# name. A folder in which anything else is stays.
delete_node() {
  local data=$dir/$1
  if is_data_of "$1"; then
    rm -f -- "$data"/snapshots/*-*-*/{meta.json,state.bin}
    rm -f -- "$data"/{raft.db,.raft.db-*,.node.json-*,log/*-*.wal}
    rmdir -- "$data"/snapshots/*-*-* "$data"/{snapshots,log} 2>/dev/null || true
    rm -f -- "$data/node.json" # the last: without it we would not know the rest
  fi
  rm -f -- "$dir/$1.log" "$dir/$1.pid"
  rmdir -- "$data" 2>/dev/null || true
}

need_cluster() {
  load_cluster && return
  need_no_lost
  die "there is no cluster in $dir yet; start one with: scripts/cluster.sh start"
}

# need_node NAME: stops unless the cluster has such a node.
need_node() {
  [[ $1 =~ ^n[1-9]$ && " $nodes " == *" $1 "* ]] || die "there is no node $1 here; the nodes are $nodes"
}

# first_nodes COUNT: the names in a cluster that begins with so many.
first_nodes() {
  local i names=()
  for ((i = 1; i <= $1; i++)); do names+=("n$i"); done
  echo "${names[*]}"
}

# free_name: the first name that no node has, and no file either.
free_name() {
  local i
  for ((i = 1; i <= 9; i++)); do
    [[ " $nodes " == *" n$i "* || -e $dir/n$i || -e $dir/n$i.log || -e $dir/n$i.pid ]] || { echo "n$i" && return; }
  done
  die "the names n1 to n9 are all taken in $dir"
}

port_of() { echo $((base_port + ${1#n})); }
address_of() { echo "127.0.0.1:$(port_of "$1")"; }

# ---- Processes ----------------------------------------------------------------

# running_nodes: a line "PID ID ADDRESS FOLDER" for each process on this machine that is
# a leasehold node, of whichever cluster. It must be what launch makes, from the first word
# on: a shell that has such a command among its arguments is none.
running_nodes() {
  local pid line pattern='^(.+) serve --id ([^ ]+) --address ([^ ]+) --data (.+) --cluster '
  if [[ -d /proc/self ]]; then
    for pid in $(cd /proc && grep -lsz '^serve$' [0-9]*/cmdline); do # reading all of them here is slow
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

# running_here: a line "NODE PID" for each node of this folder that runs, even if the
# folder was deleted.
running_here() {
  local pid node folder
  while read -r pid node _ folder; do
    [[ $folder != "$dir/$node" ]] || echo "$node $pid"
  done < <(running_nodes)
}

# need_no_lost: stops if nodes run here although there is no cluster, and says how to end
# them.
need_no_lost() {
  local node pid list=''
  while read -r node pid; do list+=", $node (process $pid)"; done < <(running_here)
  [[ ! $list ]] || die "the folder $dir was deleted while its nodes ran, and some still run: ${list#, }
A node notices within seconds and stops. To stop all of them now, also frozen ones: scripts/cluster.sh stop"
}

# pid_of NODE: prints its process id if it runs. The pid file is only where to look first:
# it may be gone, and systems give the number of a dead process to a new one.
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
    echo dead # it has not been stopped by us in an orderly way
  else
    echo stopped
  fi
}

# wait_gone SECONDS NODE...: prints the nodes that still run after that time.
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
    sleep 0.1
    set -- "${left[@]}"
  done
  echo "${left[*]}"
}
