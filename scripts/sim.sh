#!/usr/bin/env bash
# Runs the simulation (torture/sim) with the seeds from 1 to SEEDS, rounded up to an even number.
#
#   scripts/sim.sh SEEDS
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

seeds=${1:-}
if [[ ! $seeds =~ ^[0-9]+$ ]]; then
  echo "sim.sh: invalid number of seeds \"$seeds\". For example, run: make sim SEEDS=100" >&2
  exit 2
fi
half=$(((seeds + 1) / 2))

# run FIRST: simulates half of the seeds, starting at FIRST. A synctest bubble gains nothing from a
# second processor, so there are two processes with one processor each. Collecting garbage less
# often costs about 1 GB per process. It saves little time, because the seeded runtime decides when to
# collect garbage during a run.
#
# A seeded run cannot interrupt its own endless loop. If the process prints nothing for ten minutes,
# it therefore gets a SIGQUIT, which makes it print its stacks and exit. Its first line is its ID.
run() {
  GOMAXPROCS=1 GOGC=800 sh -c 'echo $$; exec "$@" 2>&1' sh \
    ../../bin/sim.test -test.run 'TestSim$' -test.v -test.timeout 0 -seed "$1" -seeds "$half" | {
    read -r pid
    while IFS= read -r -t 600 line; do printf '%s\n' "$line"; done
    kill -QUIT "$pid" 2>/dev/null || true
    cat
  }
}

seconds_per_seed=75 # the average for clusters of three and five nodes
echo "Simulating $seeds seeds, two at a time. This takes about $(((half * seconds_per_seed + 59) / 60)) minutes on two cores; a better estimate follows."
go run ./internal/replay/gotest -c -o bin/sim.test ./torture/sim
cd torture/sim

failed=0
run 1 &
first=$!
run $((half + 1)) || failed=1
wait "$first" || failed=1
exit "$failed"
