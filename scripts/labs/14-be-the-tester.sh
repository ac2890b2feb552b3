#!/usr/bin/env bash
# Lab 14: Be the tester. Run the torture test on a leasehold with a secret bug, and identify the bug.
#
# The lab takes five minutes, mostly for building and waiting, and needs an otherwise idle machine.
# LEASEHOLD_LAB_SEED=N selects the bug, so that a whole class can look for the same one.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

mutant=$private_dir/mutant
verdict=$private_dir/verdict.txt
report=$lab_results/$lab.html

# build_mutant WHICH: builds a mutant by its ID, or a secret mutant if WHICH is a number.
build_mutant() {
  if ! command -v go >/dev/null; then
    echo "This lab needs Go to build leasehold with a bug. Install Go (see go.mod for the version) and try again." >&2
    exit 3
  fi
  say "We build leasehold with a deliberate bug, which takes a moment:"
  must go run ./torture/mutants/build "$1" "$mutant"
}

# torture PROGRAM FAULTS [FLAG...]: runs the torture test. It stores the exit code in $code, the
# number of violated properties in $broken, and the number that hold in $holding.
torture() {
  local command=("$1" torture --faults "$2" --out "$private_dir/run" "${@:3}")
  rm -rf -- "$private_dir/run"
  show "$(typed "${command[@]}") > $(typed "$verdict")"
  code=0
  "${command[@]}" >"$verdict" || code=$?
  ((code < 3)) || not_as_expected "the exit code of the torture" "0, 1 or 2" "$code"
  must grep -E '^(P[0-9]|verdict)' "$verdict"
  broken=$(grep -c '^P[0-9b]* *violated' "$verdict" || true)
  holding=$(grep -c '^P[0-9b]* *ok' "$verdict" || true)
}

if ! protected; then
  chapter "A program that works"
  build_mutant M15
  say "" "It starts, grants leases and expires them correctly:"
  export LEASEHOLD=$mutant
  lab_cluster 3
  lease_is() { [[ $(field "$(ask -L "$(url_of "$leader")/v1/leases/$1")" state) == "$2" ]]; }
  must "$binary" acquire --ttl 1s --holder alice jobs/a
  wait_until 20 lease_is jobs/a free || not_as_expected "the lease of alice" free held
  must "$binary" get jobs/a

  chapter "A test without faults"
  predict "We run 15 clients against it for 25 s and check every property. What will the test find?" "the bug" "*nothing"
  torture "$mutant" none --duration 25s
  evidence "promises that seem to hold" $((broken ? 0 : holding)) 10
  reveal "Most test suites would pass now. This test reports \"inconclusive\": no fault was injected, so the" \
    "run proves nothing about failures."

  chapter "The first failure"
  must scripts/cluster.sh kill leader
  find_leader
  predict "Bob gets a lease for 1 s from the new leader, and his machine crashes. When is the lease free?" "after 1 s" "after 3 s: a leader change takes time" "*never"
  must "$binary" acquire --ttl 1s --holder bob jobs/b
  if wait_until 10 lease_is jobs/b free; then held=0; else held=10; fi
  must "$binary" get jobs/b
  reveal "The bug: only the first leader expires leases. It stays invisible until that leader crashes."
  evidence "seconds for which a lease of 1 s was held" "$held"
  end_lab "A test without faults missed a bug that the first real failure exposed."
fi

chapter "A secret bug"
seed=${LEASEHOLD_LAB_SEED:-$((RANDOM + 1))}
build_mutant "$seed"
answer=$(base64 -d <"$mutant.answer")
say "" "The program has one of these bugs:"
faults=()
while read -r line; do faults+=("$line"); done < <(sed -n 's/^| M[0-9]* | \([^|]*[^ |]\) *|.*/\1/p' docs/MUTANTS.md)
printf '  %s\n' "${faults[@]}"

chapter "Torture"
say "15 clients use three nodes for 40 s, while the nodes are killed, paused, partitioned and disturbed" \
  "in other ways. The responses that the clients received are then" \
  "checked against leasehold's guarantees."
for set in mixed kill pause replies; do
  if [[ ! $yes ]]; then
    "$binary" torture --help | sed -n '/Fault sets:/,/^ *none/p'
    read -r -p "Which fault set? ($set) " wanted || no_answer
    set=${wanted:-$set}
  fi
  torture "$mutant" "$set" --seed "$seed"
  ((broken == 0)) || break
  say "No violation was found, but the bug is there. Try another fault set."
done
evidence "promises that were broken" "$broken"
cp "$private_dir/run/report.html" "$report"

chapter "Read the report"
say "docs/VERIFICATION.md explains each property. Here is the first violation of each:"
must grep -A 3 '^P[0-9b]* *violated' "$verdict"
say "" "The full report, with diagrams, is in ${report#"$repo"/}" \
  "One bug can violate many properties. Look for the violation that explains the others."
read -r _ _ fault <<<"$answer" # the mutant, the property and its name
for i in "${!faults[@]}"; do [[ ${faults[i]} != "$fault" ]] || faults[i]="*$fault"; done
predict "What is wrong with this program?" "${faults[@]}"
reveal "${answer#*$'\n\n'}"

chapter "Is it the program, or the tester?"
predict "Now we inject the same faults into the unmodified program. What will the test find?" "*nothing" "the same violations, but fewer"
torture "$binary" "$set" --seed "$seed"
expect "the properties that the unmodified program violated" 0 "$broken"
reveal "You can trust a test that fails for a program with a bug and passes for the same program without it."
evidence "promises that hold" "$holding" 10

end_lab "The bug was: ${fault,}. The torture test found it, and found nothing in the unmodified program."
