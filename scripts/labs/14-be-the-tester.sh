#!/usr/bin/env bash
# Lab 14: Be the tester. Run the torture test on a leasehold with a secret bug, and identify the bug.
#
# The lab spends about three minutes building and testing, and works best on an otherwise idle machine.
# LEASEHOLD_LAB_SEED=N selects the bug, so that a whole class can look for the same one.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

mutant=$private_dir/bin/mutant
findings=$private_dir/findings.txt # the complete output of the latest torture test
PATH=$private_dir/bin:$PATH

# summary: reduces the output of a torture test to its verdict and the violated properties. Any other
# text, such as an error message, passes unchanged.
summary() {
  local text
  text=$(cat)
  if [[ $text != *$'\n'verdict:* ]]; then
    say "$text"
    return
  fi
  grep -E '^(verdict:|P[0-9b]+ +violated)' <<<"$text" | cut -c 1-46 | sed 's/ *$//; s/^/  /'
}

# count_findings: stores the number of violated properties in $broken, and the number of properties
# that hold in $holding.
count_findings() {
  ((code < 3)) || not_as_expected "the exit code of the torture test" "0, 1 or 2" "$code"
  printf '%s\n' "$output" >"$findings"
  broken=$(grep -cE '^P[0-9b]+ +violated' "$findings" || true)
  holding=$(grep -cE '^P[0-9b]+ +ok' "$findings" || true)
}

# torture PROGRAM FLAG...: runs the torture test, and counts its findings.
torture() {
  filter=summary run "$1" torture "${@:2}"
  ((code != 3)) || exit 3 # the test could not run, and has printed why
  count_findings
  say "  $holding properties hold."
}

# ---- Without protection: a test without faults ---------------------------------------

lease_is_free() { [[ $(field "$(ask -L "$(url_of "$leader")/v1/leases/$1")" state) == free ]]; }
leader_is_gone() { [[ $(status_of "$leader" role) != leader ]]; }

if ! protected; then
  chapter "A program that seems to work"
  say "We build leasehold with a bug that is no secret: only the first leader of a cluster expires leases."
  build run ./torture/mutants/build M15 "$mutant"
  export LEASEHOLD=$mutant
  lab_cluster 3
  # The mutant recognizes the first leader by its term, which a split vote would increase.
  evidence "clusters whose first election succeeded" $(($(status_of "$leader" term) == 2))
  say "" "Alice acquires a lease for 1 s, and it expires correctly:"
  showing "holder token" "$binary" acquire --json --ttl 1s --holder alice jobs/a
  wait_until 20 lease_is_free jobs/a || evidence "leases that the first leader expired" 0
  showing "name state" "$binary" get --json jobs/a

  chapter "A test without faults"
  predict "Many clients use this program for 25 s, and every response is checked. No node fails. What will the test find?" \
    "It finds the bug, because some of the leases must expire." \
    "*It finds no violation."
  torture mutant --faults none --duration 25s
  evidence "promises that seem to hold" $((broken ? 0 : holding)) 10
  reveal "The first leader was never replaced, so the wrong code never ran. Most test suites would now report" \
    "success. This test reports \"inconclusive\", because a run without faults proves nothing about failures."

  chapter "The first failure"
  before=find_leader your_turn "Expose the bug: make the current leader lose its leadership." \
    "scripts/cluster.sh kill NODE crashes a node, and NODE can be the word leader." \
    leader_is_gone scripts/cluster.sh kill leader
  predict "Bob acquires a lease for 1 s from the new leader, and never renews it. When is the lease free again?" \
    "It is free after 1 s." \
    "It is free after about 3 s, because of the leader change." \
    "*It stays held until somebody releases or revokes it."
  find_leader
  showing "holder token" "$binary" acquire --json --ttl 1s --holder bob --server "$(url_of "$leader" | sed 's|.*/||')" jobs/b
  expect "the holder" bob "$(got holder)"
  say "We wait for 10 s."
  if wait_until 10 lease_is_free jobs/b; then held=0; else held=10; fi
  showing "state holder ttl_ms" curl -sSL "$(url_of "$leader")/v1/leases/jobs/b"
  evidence "seconds for which a lease of 1 s was held" "$held"
  reveal "The new leader does not expire leases. One injected fault has exposed a bug that thousands of" \
    "requests did not."
  end_lab "A test without faults missed a bug that the first real failure exposed."
fi

# ---- A secret bug --------------------------------------------------------------------

# choose_suspects MUTANT: sets $suspects to five descriptions of bugs, and marks the description of
# MUTANT with a star. It must know every mutant that torture/mutants/build selects by number. M1 and
# M2 share a description, and M4 and M14 never appear together, because their symptoms are similar.
choose_suspects() {
  local release=$((seed / 5 % 2 ? 4 : 14)) releases=() entry wrong=0
  [[ $1 != M4 && $1 != M14 ]] || release=${1#M}
  releases[4]="A release succeeds even if its token belongs to an earlier grant."
  releases[14]="The leader responds to a release before the entry is committed."
  suspects=()
  for entry in \
    "M12:A retried acquire is treated as a new request." \
    "M3:The state machine reads the clock of its own node." \
    "M$release:${releases[release]}" \
    "M1 M2:Tokens come from a counter in memory, which can start again." \
    "M16:A register accepts a token that is lower than one it has seen." \
    "M5:A renewal revives a grant that has already ended."; do
    if [[ " ${entry%%:*} " == *" $1 "* ]]; then
      bug=${entry#*:}
      suspects+=("*$bug")
    elif ((wrong++ != seed % 5)); then
      suspects+=("${entry#*:}")
    fi
  done
  ((wrong == 5)) || not_as_expected "the secret bug" "a bug that this lab can describe" "$1"
}

# mutant_was_tested: succeeds if a torture test of the mutant has finished since the task was given,
# and stores its directory in $run_dir. Without --out, the test creates a directory in $TMPDIR.
mutant_was_tested() {
  local directories=("$private_dir"/leasehold-torture-*) named='--out[= ]+([^ ]+)'
  if [[ $answer =~ $named ]]; then
    run_dir=${BASH_REMATCH[1]//[\'\"]/}
    directories+=("$run_dir")
  fi
  for run_dir in "${directories[@]}"; do
    run_dir=${run_dir/#\~/$HOME}
    [[ $run_dir/verdict.json -nt $private_dir/asked ]] && grep -qs '"version": "mutant-' "$run_dir/verdict.json" && return
  done
  return 1
}

# first_violations: prints the first violation of each property, with the requests and log entries
# that show it.
first_violations() {
  awk '/^P[0-9b]+ +violated/ { print substr($0, 1, 46); cases = 0; details = 0; inside = 1; next }
    /^[^ ]/ { inside = 0 }
    inside && /^       [^ ]/ { cases++ }
    inside && cases == 1 && details++ < 3 { print (length($0) > 190 ? substr($0, 5, 186) " ..." : substr($0, 5)) }' "$findings" |
    sed 's/ *$//' | width=$((width - 7)) wrap | sed '/^[^P ]/s/^/       /'
}

seed=${LEASEHOLD_LAB_SEED:-$((RANDOM + 1))}
[[ $seed =~ ^[0-9]{1,9}$ ]] || { echo "$lab: invalid LEASEHOLD_LAB_SEED \"$seed\": must be a number with at most 9 digits" >&2 && exit 3; }
seed=$((10#$seed))

chapter "A secret bug"
say "We build a version of leasehold with one hidden bug, and call it mutant. The number selects the bug."
build run ./torture/mutants/build "$seed" "$mutant"
secret=$(base64 -d <"$mutant.answer") # the mutant's ID, its property and its name, then an explanation
choose_suspects "${secret%% *}"
say "" "The program has one of these bugs:"
for suspect in "${suspects[@]#\*}"; do say_item "  - " "$suspect"; done

chapter "Run the torture test"
port=$((LEASEHOLD_BASE_PORT + 1))
say "The torture test starts three nodes and many clients, and injects faults for 40 s. It then checks" \
  "the responses and the log against the properties in docs/develop/testing.md. These are some of its" \
  "fault sets:" "" \
  "  kill      Nodes crash and restart." \
  "  pause     Nodes are frozen for a few seconds." \
  "  split     The network is partitioned." \
  "  replies   Requests are applied, but their responses are lost." \
  "  mixed     All kinds of faults are combined." "" \
  "Web UI: $(url_of n1)/#cluster (only while a test runs with --port $port)"
from_page "In the web UI"
for set in mixed kill pause replies; do
  touch "$private_dir/asked"
  max_time=300 filter=summary your_turn "Test the program mutant with a fault set of your choice. The result appears after about a minute." \
    "mutant torture --faults SET --port $port" \
    mutant_was_tested mutant torture --faults "$set" --port "$port"
  # The student's command may have sent its output elsewhere, so check the saved history again.
  capture mutant torture check "$run_dir"
  count_findings
  ((broken == 0)) || break
  say "" "This run found no violation, but the bug is there. Try another fault set."
done
evidence "promises that were broken" "$broken"
cp "$run_dir/report.html" "$(result_file html)"
read -r -a same_faults < <(sed -n 's/^ *"command": ".* torture \(.*\)",\{0,1\}$/\1/p' "$run_dir/verdict.json")

chapter "Read the report"
say "This is the first violation of each property. One bug can violate many properties, so look for the" \
  "violation that explains the others." ""
first_violations
say ""
say_path "Open $(typed "$(result_file html)") in a browser to see the full report."
predict "Which bug does this program have?" "${suspects[@]}"
reveal "${secret#*$'\n\n'}"

chapter "Is it the program, or the test?"
predict "We now inject the same faults into the unmodified program. What will the test find?" \
  "It finds the same violations, because the faults cause them." \
  "It finds fewer violations, but still some." \
  "*It finds no violation, because the program tolerates the faults."
say "This takes another minute."
torture "$binary" "${same_faults[@]}"
own_command='' # a violation in the unmodified program is a failure, whatever the student has typed
expect "the number of properties that the unmodified program violated" 0 "$broken"
reveal "Faults may make the cluster unavailable, but they must never make it wrong. The test fails with the" \
  "bug and finds nothing without it, so the bug caused the violations, and the faults only exposed it."
evidence "promises that hold" "$holding" 10

end_lab "The torture test exposed the bug, and found nothing in the unmodified program. ${bug}"
