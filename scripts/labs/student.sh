#!/usr/bin/env bash
# Runs a lab as a slow student would, who takes SECONDS for every prompt. The student picks the first
# choice, and types each command in a slightly different form than the lab's own. The script prints
# the lab's output and exits with its code.
#
#   scripts/labs/student.sh SECONDS scripts/labs/03-pause.sh [OPTION...]
set -euo pipefail

delay=$1
shift
pipes=$(mktemp -d)
trap 'rm -rf -- "$pipes"' EXIT
mkfifo "$pipes/in" "$pipes/out"
"$@" <"$pipes/in" >"$pipes/out" 2>&1 &
lab=$!
exec 4>"$pipes/in" 5<"$pipes/out"
trap 'kill "$lab" 2>/dev/null' HUP INT TERM

# answer TEXT
answer() {
  echo "(types: $1)"
  echo "$1" >&4
}

command='' asked=0
while IFS= read -r line <&5; do
  printf '%s\n' "$line"
  case $line in
    'Your turn: '*) asked=0 ;;
    '$ '*) command=${line#\$ } ;;
    'Your command > ')
      case $((++asked)) in
        1) answer '?' ;;
        2) sleep "$delay" && answer "$command # typed by the student" ;;
        *) echo "student.sh: the lab did not accept its own command" && kill "$lab" && wait "$lab" || exit 1 ;;
      esac
      ;;
    'Your prediction, a number > ') sleep "$delay" && answer 1000 ;;
    'Your prediction, '*' > ') sleep "$delay" && answer a ;;
    *' > ') sleep "$delay" && answer '' ;;
  esac
done
wait "$lab"
