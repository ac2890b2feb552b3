# shellcheck shell=bash
# Functions shared by several scripts. This file is sourced, not executed.

# The root of the repository, independent of the working directory.
repo=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd -P)
# Make the path absolute, because some scripts change the working directory.
[[ ${LEASEHOLD:-/} == /* ]] || export LEASEHOLD=$PWD/$LEASEHOLD
# Used by the scripts that source this file.
# shellcheck disable=SC2034
binary=${LEASEHOLD:-$repo/bin/leasehold}

unset LEASEHOLD_CA # these scripts start nodes without TLS, even if the user's other clusters use it

die() {
  echo "${0##*/}: $*" >&2
  exit 1
}

# need PROGRAM...: exits with an error if any of the programs is not installed.
need() {
  local program
  for program; do
    command -v "$program" >/dev/null ||
      die "$program is required but not installed. Install it, for example with: sudo apt-get install $program"$'\n'"On macOS: brew install $program"
  done
}

# ask CURL-ARGUMENTS...: runs curl without the user's configuration file and proxies, which must not
# affect requests to a local node.
ask() {
  local key=${LEASEHOLD_KEY:-}
  key=${key#$'\xef\xbb\xbf'} # a value from a file may have a byte-order mark and a line ending
  curl -q --silent --noproxy '*' --max-time 1 ${key:+--header "X-Leasehold-Key: ${key//[[:space:]]/}"} "$@"
}

# field JSON NAME: prints the value of a field of the first JSON object in the text, without quotes.
# Nested objects are ignored, because an error response and the lease inside it both have an
# "index". This is sufficient for leasehold's responses, but it is not a JSON parser.
field() {
  local text=${1#*\{} object='\{[^{}]*\}' pattern
  text=${text%\}*}
  while [[ $text =~ $object ]]; do text=${text/"${BASH_REMATCH[0]}"/}; done
  pattern="\"$2\"[[:space:]]*:[[:space:]]*(\"(([^\"\\]|\\\\.)*)\"|[^][{}\",[:space:]]+)"
  [[ $text =~ $pattern ]] || return 1
  if [[ ${BASH_REMATCH[1]} == \"* ]]; then
    text=${BASH_REMATCH[2]//\\\"/\"}
    printf '%s\n' "$text"
  else
    printf '%s\n' "${BASH_REMATCH[1]}"
  fi
}

# now_ms: prints the current time in milliseconds, for measuring durations.
now_ms() {
  local now=${EPOCHREALTIME:-} # not on macOS
  if [[ $now ]]; then
    now=${now/[.,]/} # some locales use a decimal comma
    echo $((now / 1000))
  else # only bash 5 has a clock, and the date command of macOS prints only whole seconds
    LC_ALL=C perl -MTime::HiRes=time -e 'printf "%.0f\n", 1000 * time' 2>/dev/null || echo $(($(date +%s) * 1000))
  fi
}

# listening PORT: succeeds if a process accepts connections on this local port.
listening() { (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# arguments_of PID: prints the command line of a process, with spaces between the arguments. The
# result is empty if the process has exited or is a zombie.
arguments_of() {
  local word state line=''
  if [[ -d /proc/self ]]; then
    { while IFS= read -r -d '' word; do line+="$word "; done <"/proc/$1/cmdline"; } 2>/dev/null || true
    line=${line//$'\n'/ }
    while [[ $line == *' ' ]]; do line=${line% }; done # trim trailing spaces, as `read` does
  else # ps escapes characters according to the locale, which may differ between two terminals
    read -r state line <<<"$(LC_ALL=C ps -ww -o stat= -o args= -p "$1" 2>/dev/null)"
    [[ $state != Z* ]] || line=''
  fi
  printf '%s\n' "$line"
}

# free_base_port COUNT: prints a port number such that the next COUNT ports and the port of a gateway
# are free. The ports are below the ephemeral range, so an outgoing connection cannot take one of them
# a moment later.
free_base_port() {
  local try base i
  for ((try = 0; try < 100; try++)); do
    base=$((20000 + RANDOM % 990 * 10))
    if listening $((base + 100)); then continue; fi
    for ((i = 1; i <= $1; i++)); do
      if listening $((base + i)); then continue 2; fi
    done
    echo "$base"
    return
  done
  die "could not find $1 consecutive free ports between 20000 and 30000"
}

# tell_if_in_memory DIRECTORY: warns that a benchmark in DIRECTORY would not use a disk.
tell_if_in_memory() {
  case $(stat -f -c %T "$1" 2>/dev/null || true) in # not on macOS
    tmpfs | ramfs) echo "NOTE: $1 is an in-memory file system, so the results do not include the cost of disk writes." ;;
  esac
}

# build_if_missing: builds the leasehold binary if it does not exist.
build_if_missing() {
  [[ -x $binary ]] && return
  [[ ${LEASEHOLD:-} ]] && die "LEASEHOLD is set to $binary, which is not an executable file"
  command -v go >/dev/null ||
    die "$binary is missing and Go is not installed. Install Go (see go.mod for the version), then run: make build"
  echo "$binary is missing; building it with: make build"
  make -C "$repo" --no-print-directory build
}

# original_of PATH...: prints the shortest path. The paths are a file and its copies, to whose names a
# desktop or a synchronization program has added something, as in "03-pause 2.sh".
original_of() {
  local path shortest=$1
  for path; do
    ((${#path} >= ${#shortest})) || shortest=$path
  done
  printf '%s\n' "$shortest"
}

# find_labs: stores the script of each lab in the array labs.
find_labs() {
  local script name
  labs=()
  for script in "$repo"/scripts/labs/[0-9][0-9]-*.sh; do
    name=${script##*/}
    [[ $script != "$(original_of "$repo/scripts/labs/${name%%-*}"-*.sh)" ]] || labs+=("$script")
  done
}
