#!/usr/bin/env bash
# Lab 8: One job a minute on ten replicas. Create each report exactly once, even if the replica that creates it crashes.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

# Three versions of the replicas' crontab line.
alone='scripts/labs/report.sh MINUTE'
leased='bin/leasehold exec --ttl 5s --holder REPLICA jobs/report -- scripts/labs/report.sh MINUTE'
recorded='bin/leasehold exec --ttl 5s --holder REPLICA --wait 5m jobs/report -- scripts/labs/report-once.sh MINUTE'

# replicas COUNT MINUTE LINE: starts the job for MINUTE on the first COUNT replicas. It avoids
# start_worker, which is too slow: the last replica must start before the first replica finishes.
replicas() {
  local i words line=${3//MINUTE/$2} replica="r\$i"
  show "for i in {1..$1}; do ${line//REPLICA/$replica} & done"
  for ((i = 1; i <= $1; i++)); do
    read -ra words <<<"${line//REPLICA/r$i}"
    [[ ${words[0]} != bin/leasehold ]] || words[0]=$binary
    "${words[@]}" >"$private_dir/r$i.jsonl" 2>"$private_dir/r$i.err" 3>&- </dev/null &
    workers[$!]=r$i
  done
}

wait_for_replicas() {
  local pid
  for pid in "${!workers[@]}"; do
    wait "$pid" || true # a replica exits with an error if the lease was held
  done
  workers=()
}

# count_reports MINUTE: stores in $reports how many times the report's register was written.
count_reports() {
  showing accepted "$binary" register get --json "reports/$1"
  expect "the exit code of register get" 0 "$code"
  reports=$(got accepted)
  say "Number of reports for $1: $reports"
}

# last_token: prints the token of the latest grant, and fails unless the lease is free.
last_token() {
  local lease
  lease=$("$binary" get --json --timeout 2s jobs/report) && [[ $(field "$lease" state) == free ]] &&
    nested_field "$lease" last.token
}

# late_replica SCRIPT MINUTE CHECK: lets the student run the job as r10, after the other nine.
late_replica() {
  wait_until 30 last_token || not_as_expected "the lease" "that it is free" "a holder"
  previous=$(last_token) || not_as_expected "the cluster" "a response" "none"
  your_turn "Act as the late replica r10, and run \"$1 $2\" under the lease jobs/report." \
    "bin/leasehold exec LEASE -- COMMAND holds the lease while the command runs." \
    "$3" "$binary" exec jobs/report -- "$1" "$2"
}
lease_was_used() {
  local latest
  latest=$(last_token) && ((latest > previous))
}
report_was_repeated() {
  lease_was_used && (($(field "$("$binary" register get --json --timeout 2s reports/12:01)" accepted || echo 0) > reports))
}

# kill_holder MINUTE: kills the replica that is creating this report. The job takes only two
# seconds, so this function starts as few processes as possible.
kill_holder() {
  wait_until 60 find_holder "$1" || not_as_expected "the report for $1" "a replica that creates it" "none"
  kill -KILL "$holder_pid" 2>/dev/null || true
  wait "$holder_pid" 2>/dev/null || true
  say "$holder holds the lease and is creating the report. Now it crashes:"
  show "kill -KILL $holder_pid"
  unset "workers[$holder_pid]"
}

# find_holder MINUTE: finds the replica that is creating the report, and sets $holder, $holder_pid
# and $token.
find_holder() {
  local line
  for holder_pid in "${!workers[@]}"; do
    holder=${workers[holder_pid]}
    if read -r line <"$private_dir/$holder.jsonl" && [[ $line == "creating the report for $1"* ]]; then
      token=${line##* }
      return
    fi
  done
  return 1
}

chapter "Ten replicas, one crontab"
web_view=events lab_cluster 3
say "" "Ten replicas of a service have the same crontab, which starts a job every minute. Exactly one" \
  "report must be created for each minute. The job writes its report to a register, which counts writes:"
must cat scripts/labs/report.sh

if protected; then
  chapter "12:00, no coordination"
  say "Every replica runs the job."
  replicas 10 12:00 "$alone"
  wait_for_replicas
  count_reports 12:00
  evidence "reports of 12:00" "$reports" 10
fi

chapter "12:01, a lease around the job"
say "Now a replica runs the job only if it gets the lease, and skips the job otherwise. Nine replicas" \
  "start on time. The clock of r10 is a few seconds behind."
replicas 9 12:01 "$leased"
wait_for_replicas
count_reports 12:01
predict "The nine replicas have finished, and now the clock of r10 reaches 12:01. What does r10 do?" \
  "It skips the job, because the lease has already been used for 12:01." \
  "*It gets the lease and creates the report again." \
  "It gets the lease, but the register rejects its report."
late_replica scripts/labs/report.sh 12:01 report_was_repeated
count_reports 12:01
evidence "reports of 12:01" "$reports" 2
doubled=$reports
reveal "Only one replica worked at a time. But the first holder released the lease when it finished, so r10" \
  "found the lease free. A free lease only means that no replica holds it now. It does not say whether" \
  "the work has been done."

if ! protected; then
  chapter "12:02, a crash without a record"
  predict "All ten replicas start on time. The holder crashes during the job. How many reports are created for 12:02?" \
    "*No report is created, because the other replicas have skipped the job." \
    "One report is created, because another replica takes over." \
    "Nine reports are created, one by each remaining replica."
  replicas 10 12:02 "$leased"
  kill_holder 12:02
  wait_for_replicas
  count_reports 12:02
  evidence "reports that are missing" $((reports == 0)) # 0 if the kill came too late, or a replica started after the TTL
  reveal "The other nine replicas found the lease held and skipped the job. The lease expires a few seconds" \
    "later, but no replica tries again, and nothing records that the report is missing."
  end_lab "With only a lease, the replicas created $doubled reports for 12:01 and no report for 12:02."
fi

chapter "12:02, the lease holder crashes"
predict "A grant ends whether its holder finishes or crashes. What does the next holder need in order to know whether to run the job?" \
  "*It needs a record of the work that has been done." \
  "It needs a clock that agrees with the clocks of the other replicas." \
  "It needs the fencing token of the previous holder."
reveal "The record must outlive the lease. Here the report itself is the record, and the new job checks it:"
must cat scripts/labs/report-once.sh
say "" "The replicas now use --wait, so they queue for the lease instead of skipping the job."
predict "All ten replicas start on time. The holder crashes during the job. How many reports are created for 12:02?" \
  "No report is created, because the crashed replica never releases the lease." \
  "*One report is created, by the next replica in the queue." \
  "Nine reports are created, one by each remaining replica."
replicas 10 12:02 "$recorded"
kill_holder 12:02
wait_for_replicas
count_reports 12:02
expect "the reports for 12:02" 1 "$reports"
evidence "reports whose maker was killed" $(($(got highest_token) != token))
reveal "After the TTL, the next waiter got the lease, found no report and created it. All later holders" \
  "found that report. If $holder had only been paused, it would now write with its old token:"
filter=wrap run "$binary" register put --token "$token" --lease jobs/report reports/12:02 "by $holder"
[[ $code == 1 && $output == *stale_token* ]] || not_as_expected "the write with token $token" stale_token "$output"

chapter "12:03, one replica is late"
say "We repeat the experiment of 12:01 with the new job. Nine replicas start on time."
replicas 9 12:03 "$recorded"
wait_for_replicas
count_reports 12:03
late_replica scripts/labs/report-once.sh 12:03 lease_was_used
count_reports 12:03
expect "the reports for 12:03" 1 "$reports"
say "The late replica got the lease again, but it found the report and did nothing."

end_lab "The replicas created 10 reports without a lease, and $doubled with a lease. With a lease and a record, they created exactly one report, even when the holder crashed."
