#!/usr/bin/env bash
# Compares leasehold with etcd and ZooKeeper on this machine, and prints two Markdown tables:
# operations per second, and the outage after the leader fails. A run takes about 30 minutes, and longer
# the first time because it builds etcd. Keep the machine otherwise idle.
#
# Environment variables, with their defaults:
#
#   PEERS      the systems to measure; only these must be installed ("etcd zookeeper leasehold")
#   BASELINE   a second leasehold binary to compare with the current one (none)
#   NODES      the size of each cluster ("3")
#   TLS        1 runs leasehold and the baseline with TLS; the other systems never use it ("0")
#   SEPARATE   1 gives each client its own connections, like a separate program ("0")
#   FLUSH      a time that is added to every flush, such as 2ms; needs strace (none)
#   RTT        a time that is added to every round trip between nodes (none);
#              neither delay works with crash or freeze
#   ROUNDS     the number of times each system is measured ("3")
#   WORKS      the workloads, see bench/peers/doc.go ("cycle renew queue crash freeze")
#   CLIENTS    the client counts for cycle and renew, one run each ("1 64 256");
#              queue always uses 8 and 64
#   DURATION   the duration of each run ("4s")
#   BUSY       the numbers of busy clients for crash and freeze, one row each ("1")
#   TRIALS     the number of leader crashes, and of freezes, in each round ("2")
#   ZOOKEEPER  ZooKeeper's Java classpath ("/usr/share/java/zookeeper.jar", as on Debian);
#              use "DIRECTORY/lib/*" for an unpacked release
set -euo pipefail
# shellcheck source=scripts/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
peers=${PEERS:-etcd zookeeper leasehold}
nodes=${NODES:-3}
[[ $nodes =~ ^[3-9]$ ]] || die "invalid NODES \"$nodes\": must be a number from 3 to 9"
[[ ${TLS:-0} == [01] ]] || die "invalid TLS \"$TLS\": must be 0 or 1"
[[ ${SEPARATE:-0} == [01] ]] || die "invalid SEPARATE \"$SEPARATE\": must be 0 or 1"
duration='^[0-9]+(\.[0-9]+)?(us|ms|s)$'
for name in FLUSH RTT; do
  [[ ${!name:-0s} =~ $duration ]] || die "invalid $name \"${!name}\": must be a duration with a unit, such as 2ms"
done
[[ -z ${FLUSH:-} ]] || command -v strace >/dev/null || die "FLUSH needs strace, which exists only on Linux. Install it (sudo apt-get install strace)."
[[ -z ${BASELINE:-} || (-f $BASELINE && -x $BASELINE) ]] || die "BASELINE is set to $BASELINE, which is not an executable file"
[[ ${BASELINE:-/} == /* ]] || BASELINE=$PWD/$BASELINE

# measures PEER: reports whether PEERS names it.
measures() { grep -qiE "(^|[[:space:],])$1(\$|[[:space:],])" <<<"$peers"; }

zookeeper=${ZOOKEEPER:-/usr/share/java/zookeeper.jar}
if measures zookeeper && ! { command -v java && compgen -G "$zookeeper"; }; then
  die "ZooKeeper and Java are required, but ${zookeeper} or java was not found.
Install it (sudo apt-get install libzookeeper-java default-jre-headless), set ZOOKEEPER='DIRECTORY/lib/*' for an unpacked release, or leave it out with PEERS='etcd leasehold'."
fi >/dev/null

etcd_version=3.7.5
etcd=$repo/bin/etcd-$etcd_version

# build_etcd: builds etcd in a temporary module, so that it gets its own dependency versions.
build_etcd() {
  local module=$repo/bin/etcd-module
  mkdir -p "$module"
  echo 'module etcd' >"$module/go.mod"
  go -C "$module" get "go.etcd.io/etcd/server/v3@v$etcd_version"
  go -C "$module" build -o "$etcd" go.etcd.io/etcd/server/v3
  rm -rf -- "$module"
}

# Only the tables go to stdout.
{
  if [[ ${LEASEHOLD:-} ]]; then build_if_missing; else make -C "$repo" --no-print-directory build; fi
  if measures etcd && [[ ! -x $etcd ]]; then build_etcd; fi
  go -C "$repo/bench/peers" build -o "$repo/bin/peers" .
} >&2
mkdir -p "$repo/data"
tell_if_in_memory "$repo/data" >&2
port=$(free_base_port $((4 * nodes)))
exec "$repo/bin/peers" -etcd "$etcd" -zookeeper "$zookeeper" -leasehold "$binary" -port "$port" -dir "$repo/data" \
  -peers "$peers" -nodes "$nodes" -tls="${TLS:-0}" ${BASELINE:+-baseline "$BASELINE"} ${BUSY:+-busy "$BUSY"} ${TRIALS:+-trials "$TRIALS"} \
  -separate="${SEPARATE:-0}" ${FLUSH:+-flush "$FLUSH"} ${RTT:+-rtt "$RTT"} \
  ${ROUNDS:+-rounds "$ROUNDS"} ${WORKS:+-works "$WORKS"} ${CLIENTS:+-clients "$CLIENTS"} ${DURATION:+-duration "$DURATION"}
