#!/usr/bin/env bash
# Sends one command to a Redis server and prints the response. It replaces redis-cli.
#   REDIS=127.0.0.1:6379 scripts/labs/redis.sh SET lock alice NX PX 2000
set -euo pipefail
server=${REDIS:-127.0.0.1:6379}
exec 3<>"/dev/tcp/${server%:*}/${server##*:}"
# Each word is sent with its length in bytes.
LC_ALL=C
printf '*%d\r\n' $# >&3
for word; do printf '$%d\r\n%s\r\n' ${#word} "$word" >&3; done
IFS=$'\r' read -r -t 10 response <&3
case $response in
  '$-1') echo '(nil)' ;;
  '$'*) IFS=$'\r' read -r response <&3 && echo "\"$response\"" ;;
  :*) echo "(integer) ${response#:}" ;;
  -*) echo "(error) ${response#-}" && exit 1 ;;
  *) echo "${response#+}" ;;
esac
