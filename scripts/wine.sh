#!/usr/bin/env bash
# Tests the Windows build under Wine: first the code that differs on Windows, and then the steps of
# "On Windows" in docs/use/commands.md. It needs Debian's packages wine and gcc-mingw-w64, and works in a
# temporary directory. CI does not run it, because it takes about two minutes. Wine cannot show what survives
# a power cut, or how consoles and virus scanners behave.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

work=$(mktemp -d)
clone="$work/Übung 3"
export WINEPREFIX=$work/prefix WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml=' LC_ALL=C.UTF-8
trap 'wineserver -k || true; wineserver -w; rm -rf -- "$work"' EXIT
wine winecfg -v win10
x86_64-w64-mingw32-gcc -shared -Wl,--image-base,0x180000000 scripts/wine/bcryptprimitives.c \
  -o "$WINEPREFIX/drive_c/windows/system32/bcryptprimitives.dll"

# The skipped tests need UDP, which Go cannot use under Wine 8, or Unix's rules for open files and permissions.
GOOS=windows GOARCH=amd64 go test -short -exec wine ./internal/process ./internal/oserr ./cluster/disk/... ./fence \
  -skip 'Free|Reserve|TestFolder_(Missing|IsPrivate|PagesOfAnotherMachine)'
GOOS=windows GOARCH=amd64 go build -o "$clone/bin/" .
mkdir "$clone/scripts"
cp scripts/cluster.cmd scripts/cluster.sh "$clone/scripts"
cd "$clone"

unset LEASEHOLD LEASEHOLD_CLUSTER_DIR LEASEHOLD_SERVER
export LEASEHOLD_BASE_PORT=${LEASEHOLD_BASE_PORT:-9300}
export LEASEHOLD_SERVE_FLAGS='--fast-failover --snapshot-threshold 50 --snapshot-interval 1s --trailing-logs 10'
n1=http://127.0.0.1:$((LEASEHOLD_BASE_PORT + 1))
gateway=127.0.0.1:$((LEASEHOLD_BASE_PORT + 100))
cluster() { wine cmd /c 'scripts\cluster.cmd' "$@"; }
leasehold() { wine bin/leasehold.exe "$@"; }
post() { curl -fsSL -m 60 --noproxy '*' -H 'Content-Type: application/json' "$n1$1" -d "$2"; }
logged() { grep -h "$1" data/cluster/*.log; }

# expect PATTERN COMMAND...: the command must succeed, and its output must match the pattern.
expect() {
  echo "wine: ${*:2}"
  if "${@:2}" >"$work/output" 2>&1 </dev/null && grep -Eq "$1" "$work/output"; then return; fi
  cat "$work/output"
  echo "wine: FAILED: expected success and the output $1" >&2
  exit 1
}

# eventually COMMAND...: repeats a command until it succeeds, at most 60 times.
eventually() {
  for _ in $(seq 60); do
    if "$@"; then return; fi
    sleep 0.5
  done
  return 1
}

expect leads cluster start 5 --slow # with short timeouts, an ordinary election could precede the early one
expect alice leasehold acquire --holder alice --ttl 1h jobs/nightly
expect killed cluster kill leader
expect alice leasehold get jobs/nightly
expect early logged 'starting an election early'
expect leads cluster restart --no-slow
expect terminated logged stopping:
expect partitioned cluster partition n1,n2
expect bob leasehold acquire --holder bob --ttl 1h jobs/weekly
expect healed cluster heal
expect paused cluster pause n2 1
n2_runs() { cluster status | grep '^n2 .* running'; }
expect running eventually n2_runs
expect '"paused"' post /v1/control '{"node":"n2","action":"pause"}'
expect '"running"' post /v1/control '{"node":"n2","action":"resume"}'
expect '"dead"' post /v1/control '{"node":"n2","action":"kill"}'

# While n2 is down, the others fill their first segment, and delete it after a snapshot.
fill() { for i in $(seq 350); do post /v1/acquire "{\"name\":\"$i\",\"holder\":\"a\",\"ttl_ms\":9000,\"value\":\"$(printf %04000d 0)\"}"; done; }
compacted() { [[ ! -e data/cluster/n1/log/00000000000000000001-0000000000000000.wal ]] && ls data/cluster/n1/log; }
expect token fill
expect wal eventually compacted
expect '"running"' post /v1/control '{"node":"n2","action":"start"}'
expect n2 eventually logged 'n2.raft: Installed remote snapshot'

expect n6 cluster add
expect removed cluster remove n6
expect '5 voters' cluster replace n3
expect alice leasehold get --server "$gateway" jobs/nightly
expect stopped cluster stop
expect 'deleted the cluster in [^;]*$' cluster wipe
echo 'wine: all steps passed'
