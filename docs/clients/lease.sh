#!/usr/bin/env bash
# Runs a command while holding a leasehold lease. This client needs bash, curl and Linux, and
# follows the rules in docs/use/write-a-client.md.
#
#   LEASEHOLD_SERVER=127.0.0.1:8001,127.0.0.1:8002 lease.sh NAME TTL_SECONDS COMMAND…
#
# The command, called the job, gets the token in LEASEHOLD_TOKEN. When the job exits, the script
# stops the job's background processes and then releases the lease. If the script receives a signal,
# it stops the job before it releases the lease. To stop the job, the script sends SIGTERM. It sends
# SIGKILL five seconds later, or at the lease's deadline if that is earlier. The script has the same
# exit codes as `leasehold exec`.
#
# The script has these limits:
#
# - If the script is killed with kill -9 or paused with kill -STOP, the job keeps running without
#   the lease. A bash script cannot prevent that, but `leasehold exec` can.
# - The script stops only the job's process group, so a daemon that has left the group keeps running.
#   The script may also be unable to stop a process in the group, for example a process that sudo
#   has started. In that case, the script lets the lease expire instead of releasing it.
# - The job has no controlling terminal, so ssh cannot ask for a password.
# - The margin is a twentieth of the TTL plus 50 ms, so the script is not suitable for a TTL below
#   half a second.
# - The script does not wait in the queue. If the lease is taken, it exits immediately.
# - Unless LEASEHOLD_CLUSTER_ID is set, the script does not compare cluster IDs, so give it the nodes
#   of one cluster only.
set -u
signal=0 ended_by=0 # a trap only records its signal, so that the grant of an acquire in flight can still be released
trap signal=1 HUP; trap signal=2 INT; trap signal=3 QUIT; trap signal=15 TERM
trap '' TSTP PIPE # ignored, because Ctrl-Z or a closed pipe would stop the renewals but not the job
finish() { # re-raises the signal, if there was one, so that a calling script also stops
  ((signal)) || signal=$ended_by
  ((!signal)) || { trap - "$signal"; kill -"$signal" $$; }
  exit "$1"
}
# A write to stderr can block, which would stop the renewals. The script therefore writes nothing
# while the job runs, and discards the messages that bash itself prints when a job is killed.
exec {stderr}>&2 2>/dev/null
report() { echo "lease.sh: $1" >&"$stderr"; }
fail() { ((signal)) || report "$2"; finish "$1"; }
# Sets $now to a monotonic time in milliseconds. It avoids $(…), because bash 5.2 can lose a signal
# that arrives during a command substitution.
now() { read -r now _ </proc/uptime && now=${now/./}0; }
pause() { # pause UNTIL: sleeps for 0.1 s, but not past UNTIL
  now
  local ms=$(($1 - now))
  ((ms <= 0)) || sleep $((ms < 100 ? ms : 100))e-3
}
detail() { sed -E 's/.*"detail":"(([^"\\]|\\.)*)".*/\1/; s/\\"/"/g' <<<"$answer"; }

send() { # send URL UNTIL OPTION…: sends one request with curl, and sets $answer, $status and $location
  now
  local ms=$(($2 > now ? $2 - now : 1)) # for curl, 0 means no limit
  answer=$(curl -qsS --noproxy '*' --proto =http,https -m "$((ms / 1000)).$(printf %03d $((ms % 1000)))" -w '\n%{http_code} %{redirect_url}' "${@:3}" --url "$1" 2>&1)
  read -r status location <<<"${answer##*$'\n'}"
  answer=${answer%$'\n'*}
}
# admit URL UNTIL: fails unless the server belongs to the cluster that LEASEHOLD_CLUSTER_ID names. It
# asks the server, because a proxy may drop the header with which a request names its cluster. A
# renewal on a slow link has no time for two requests, and no other cluster knows its grant. So after
# the acquire, admit asks only the servers that it has found in another cluster.
admit() {
  local base=${1%/v1/*} seen
  [[ $cluster && ${1%%\?*} == */v1/acquire || $foreign == *" $base "* ]] || return 0
  send "$base/livez" "$2" --include
  seen=$(sed -nE 's/^x-leasehold-cluster: *(\w+).*/\1/Ip' <<<"$answer")
  [[ $seen == "$cluster" ]] && return
  [[ $status == 000 ]] || answer="the response names no leasehold cluster"
  [[ ! $seen ]] || foreign+=" $base " mismatch="the node belongs to cluster $seen, but LEASEHOLD_CLUSTER_ID names cluster $cluster; set LEASEHOLD_SERVER to the nodes of that cluster, or unset LEASEHOLD_CLUSTER_ID to use another cluster on purpose"
  return 1
}

# call PATH BODY UNTIL DONE: sends the request to each server in turn, until a server rejects it or
# returns a body that begins with DONE. It fails at the time UNTIL. It checks the body because a
# proxy or another service can also return 200. Each server gets only a share of the remaining time,
# because a paused server accepts the request but never responds. After a signal, call tries each
# server once more and then gives up.
call() {
  local server left share url last=0
  while now && ((now < $3 && !last)); do
    share=${#servers[@]} last=$signal
    for server in "${servers[@]}"; do
      now
      sent=$now left=$((($3 - now) / share--))
      ((left > 0)) || break
      url=http://${server#http://}$1
      for _ in 1 2 3; do # follows redirects itself, so that it can check each target
        admit "$url" $((sent + left)) || break
        send "$url" $((sent + left)) -H "X-Leasehold-Cluster: $cluster" -d "$2"
        [[ $status == 200 && $answer == $4* || $status == 4[01][09] && $answer == *'"detail":'* ]] && return
        [[ $location ]] || break
        url=$location
      done
    done
    pause "$3"
  done
  return 1
}
renew() { # renew UNTIL: moves the deadline $until. A refusal sets it to 0, and a missing response leaves it unchanged.
  call /v1/renew "$grant}" "$1" "$grant," || return
  if [[ $status != 200 ]]; then until=0; return; fi
  # Count the TTL from before the request was sent. The extra 50 ms of margin allow for the coarse
  # clock and for the time that it takes to start processes.
  ((until = sent + ttl * 95 / 100 - 50, next = sent + ttl / 3))
}
left() { grep -qsE "\) [^ZX] [0-9]+ $job " /proc/[0-9]*/stat; } # succeeds if the job's process group has a live process
end_job() { # sends TERM to the job, and KILL after five seconds or at the lease's deadline
  now
  local limit=$((now + 5000))
  kill -TERM -- -$job
  while now && ((now < limit && now < until)) && left; do pause "$until"; done
  kill -KILL -- -$job
  while left && now && ((now < limit + 5000)); do sleep 0.05; done
  ! left
}

if (($# < 3)) || ! LC_ALL=C printf -v ttl %.0f "$2e3"; then fail 2 "usage: lease.sh NAME TTL_SECONDS COMMAND…"; fi
bom=$'\xef\xbb\xbf' # a variable may come from a file, with a byte-order mark and CRLF
list=${LEASEHOLD_SERVER:-127.0.0.1:8001} cluster=${LEASEHOLD_CLUSTER_ID:-} base_port=${LEASEHOLD_BASE_PORT:-}
IFS=$', \r' read -ra servers <<<"${list#"$bom"}"
IFS=$' \t\r\n' read -rd '' cluster <<<"${cluster#"$bom"}"
IFS=$' \t\r\n' read -rd '' base_port <<<"${base_port#"$bom"}"
[[ ${LEASEHOLD_SERVER:-} || ${base_port:-8000} == 8000 ]] ||
  fail 2 "LEASEHOLD_BASE_PORT is not 8000, so the default server may belong to another cluster; set LEASEHOLD_SERVER to the nodes of your cluster"
# The holder name is also the request ID, so it must be unique. It contains a UUID, because two
# containers can have the same host name and process ID.
read -r uuid </proc/sys/kernel/random/uuid || fail 125 "cannot read /proc/sys/kernel/random/uuid"; holder=bash-$HOSTNAME-$uuid
grant="{\"name\":\"$1\",\"holder\":\"$holder\"" mismatch='' foreign=''
now
call /v1/acquire "$grant,\"ttl_ms\":$ttl,\"request_id\":\"$holder\"}" $((now + 10000)) "$grant,\"token\":[0-9]" ||
  fail 125 "no server returned a valid response; ${mismatch:-last response: $status $(detail)}"
case $status in 400) fail 2 "$(detail)" ;; 409) fail 75 "$(detail)" ;; 410) fail 123 "$(detail)" ;; esac
token=${answer#"$grant,\"token\":"} token=${token%%,*} until=1 lost=0 job=
grant+=",\"token\":$token"
now
((signal)) || renew $((now + (ttl < 5000 ? ttl : 5000))) # the TTL may have started long before the response arrived
now
((signal || now < until)) || fail 123 "the lease was lost before the command began"

if ((!signal)); then
  (trap - INT QUIT TSTP PIPE; LEASEHOLD_TOKEN=$token exec setsid "${@:3}" 2>&"$stderr" {stderr}>&-) <&0 &
  job=$!
  while [[ -e /proc/$job ]] && ! left; do :; done # wait until setsid has created the process group
  while [[ -e /proc/$job ]] && now && ((!signal && now < until)); do
    pause "$until"
    ((now < next)) || renew $((now + 2000 < until ? now + 2000 : until)) # try for at most 2 s, so that the loop notices a signal soon
  done
fi
if [[ $job && ! -e /proc/$job ]]; then
  wait $job
  code=$? signal=0
elif ((signal)); then
  code=$((128 + signal)) ended_by=$signal signal=0
else
  code=123 until=0 lost=1
fi
{ [[ ! $job ]] || end_job; } && ((until)) && call /v1/release "$grant}" $((now + 5000)) "{\"name\":\"$1\",\"token\":$token,"
((!lost)) || report "the lease is lost"
finish $code
