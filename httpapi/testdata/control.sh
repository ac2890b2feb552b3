#!/bin/sh
# A script for --lab-control that touches no process. Every node is running, and a start fails.
case $2 in
  status) echo running ;;
  pause) printf 'paused %s\npaused\n' "$3" ;;
  kill) printf 'killed %s\ndead\n' "$3" ;;
  *) echo "cannot $2 $3" >&2 && exit 1 ;;
esac
