#!/usr/bin/env bash
# Lab 8: One job a minute on ten replicas. Create each report exactly once, even if the replica that creates it crashes.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

# Three versions of the replicas' crontab line.
alone='scripts/labs/report.sh MINUTE'
leased='bin/leasehold exec --ttl 5s --holder REPLICA jobs/report -- scripts/labs/report.sh MINUTE'
recorded='bin/leasehold exec --ttl 5s --holder REPLICA --wait 1m jobs/report -- scripts/labs/report-once.sh MINUTE'

# start_replica NUMBER LINE: a faster start_worker. The first replica must not finish before the
# last one has started.
start_replica() {
  local words
  read -ra words <<<"${2//REPLICA/r$1}"
  [[ ${words[0]} != bin/leasehold ]] || words[0]=$binary
  "${words[@]}" >"$private_dir/r$1.jsonl" 2>"$private_dir/r$1.err" 3>&- </dev/null &
  workers[r$1]=$!
}

# replicas COUNT MINUTE LINE: starts the job for MINUTE on the first COUNT replicas.
replicas() {
  local i line=${3//MINUTE/$2}
  show "for i in {1..$1}; do ${line//REPLICA/r\$i} & done"
  for ((i = 1; i <= $1; i++)); do start_replica "$i" "$line"; done
}

all_end() {
  local name
  for name in "${!workers[@]}"; do
    wait "${workers[$name]}" || true # it exits with an error if the lease was held
    unset "workers[$name]"
  done
}

# count_reports MINUTE: stores in $reports how many times the report's register was written.
count_reports() {
  must "$binary" register get "reports/$1"
  [[ $output =~ writes\ +([0-9]+)\ accepted ]] || not_as_expected "the register of $1" "a count" "$output"
  reports=${BASH_REMATCH[1]}
  say "Reports of $1: $reports."
}

# the_late_one MINUTE LINE: runs the job on r10 after all other replicas have finished.
the_late_one() {
  local line=${2//MINUTE/$1}
  all_end
  say "(The other nine replicas have finished. Now the clock of r10 also reaches $1.)"
  show "${line//REPLICA/r10} &"
  start_replica 10 "$line"
  all_end
}

# kill_winner MINUTE: kills the replica that is creating this report. The job takes only two
# seconds, so this function starts as few processes as possible.
kill_winner() {
  wait_until 60 somebody_makes "$1" || not_as_expected "the report of $1" "a replica that creates it" "nobody"
  say "$winner holds the lease and is creating the report. Now its machine crashes:"
  run kill -KILL "${workers[$winner]}"
  wait "${workers[$winner]}" 2>/dev/null || true
  unset "workers[$winner]"
}

# somebody_makes MINUTE: finds the replica that is creating the report, and sets $winner and $token.
somebody_makes() {
  local line
  for winner in "${!workers[@]}"; do
    if read -r line <"$private_dir/$winner.jsonl" && [[ $line == "making the report of $1"* ]]; then
      token=${line##* }
      return
    fi
  done
  return 1
}

chapter "Start three nodes, and ten replicas"
lab_cluster 3
say "" "Ten replicas of a service have the same crontab. Exactly one report must be created every minute." \
  "This is the job:"
must cat scripts/labs/report.sh

if protected; then
  chapter "12:00, no coordination"
  replicas 10 12:00 "$alone"
  all_end
  count_reports 12:00
  evidence "reports of 12:00" "$reports" 10
fi

chapter "12:01, a lease around the job"
say "A replica that does not get the lease skips the job. The clock of r10 is slightly behind."
predict "How many reports of 12:01 will there be?" "1: only one can hold the lease" "*more than 1" "10"
replicas 9 12:01 "$leased"
the_late_one 12:01 "$leased"
count_reports 12:01
evidence "reports of 12:01" "$reports" 2
doubled=$reports
reveal "Only one replica worked at a time. But the first replica released the lease when it finished, and" \
  "r10 then found the lease free. A free lease means that no replica is working now. It does not mean" \
  "that the work has been done."

if ! protected; then
  chapter "12:02, the lease holder crashes"
  predict "The replica that holds the lease is killed during the job. How many reports of 12:02 will there be?" \
    "1: another one takes over" "*0" "2"
  replicas 10 12:02 "$leased"
  kill_winner 12:02
  all_end
  count_reports 12:02
  evidence "reports that are missing" $((reports == 0)) # 0 if the kill came too late, or a replica started after the TTL
  reveal "The other nine replicas found the lease held and skipped the job." \
    "Nothing records that this report is missing."
  end_lab "With a lease and nothing else: $doubled reports of 12:01, and none of 12:02."
fi

chapter "12:02, the lease holder crashes"
predict "A replica's lease ends both when it finishes and when it crashes. What must outlive the lease?" \
  "the replica" "*the record of what is done" "the token"
reveal "With a record, the next holder can see what is left to do. This version of the job checks the record" \
  "first. Here, the report itself is the record:"
must cat scripts/labs/report-once.sh
say "" "No replica skips the job now: with --wait, they all queue for the lease."
predict "The replica that holds the lease is killed during the job. How many reports of 12:02 will there be?" \
  "0: nobody knows how far it got" "*1" "2"
replicas 10 12:02 "$recorded"
kill_winner 12:02
all_end
count_reports 12:02
expect "the reports of 12:02" 1 "$reports"
[[ $output =~ highest\ token\ +([0-9]+) ]] || not_as_expected "the register" "a token" "$output"
evidence "reports whose maker was killed" $((BASH_REMATCH[1] != token))
reveal "After the TTL, the next waiter got the lease. It found no report and created one. All later holders" \
  "found that report."
say "" "What if $winner had only been paused? It would now write with its old token $token:"
run "$binary" register put --token "$token" --lease jobs/report reports/12:02 "by $winner"
expect "the exit code of a write with token $token" 1 "$code"
[[ $output == *stale_token* ]] || not_as_expected "the refusal" "stale_token" "$output"

chapter "12:03, one replica is late"
replicas 9 12:03 "$recorded"
the_late_one 12:03 "$recorded"
count_reports 12:03
expect "the reports of 12:03" 1 "$reports"

end_lab "10 reports without a lease, $doubled with one, and exactly 1 with a lease and a record, even when the lease holder crashes."
