#!/usr/bin/env bash
# Lab 3: The pause, and the stale write. Pause a worker for longer than its TTL, and then let it continue.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

unfenced=() write_fields="value token"
protected || unfenced=(--unfenced) write_fields=value

# worker NAME OPTION...: starts a worker that increments the register while it holds the lease. It
# reads the number, works, and writes the number plus one.
worker() {
  start_worker "$1" "$binary" hold --json --holder "$1" --ttl 4s --count report --work 600ms ${unfenced[@]+"${unfenced[@]}"} "${@:2}" jobs/report
}

# has_written NAME TIMES
has_written() { (($(count_of "$1" '"event":"wrote"') >= $2)); }

# await_read: returns when alice is between the read and the write of a round.
await_read() {
  reads=$(count_of alice '"event":"read"')
  wait_until 10 has_read_again || not_as_expected "alice" "one more round" "none"
}
has_read_again() { (($(count_of alice '"event":"read"') > reads)); }

alice_is_paused() { worker_paused alice; }
alice_has_resumed() { ! worker_paused alice; }

# show_counter: shows the register, and leaves it in $output.
show_counter() {
  find_leader
  showing "value accepted refused highest_token" curl -sSL "$(url_of "$leader")/v1/registers/report"
}

chapter "Two workers, one counter"
web_view='fencing&lease=jobs/report' lab_cluster 3
say "" "Alice holds the lease jobs/report, with a TTL of 4 s. In a loop, she reads a counter, works for" \
  "600 ms, and writes the number plus one. The counter is in a register, which stands for the file or" \
  "database that the lease protects. Bob runs the same program and waits for the lease."
worker alice
alice_pid=$(worker_pid alice)
wait_until 20 has_written alice 1 || not_as_expected "alice" "a write" "none"
worker bob --wait "$all_day"
wait_until 20 has_written alice 3 || not_as_expected "alice" "three writes" "$(count_of alice wrote)"
show_worker alice '"event":"wrote"' "$write_fields" 3

chapter "Pause alice"
predict "Alice's process is paused for longer than her TTL. What does bob do?" \
  "He waits forever, because nobody has released the lease." \
  "*He gets the lease when her grant expires, and continues counting." \
  "He gets the lease immediately."
before=await_read your_turn "Pause alice's process. Its process ID is $alice_pid." \
  "kill -STOP PID freezes a process without ending it." \
  alice_is_paused kill -STOP "$alice_pid"
wait_until 30 has_written bob 4 || not_as_expected "bob" "four writes" "$(count_of bob wrote)"
end_worker bob
show_worker bob '"event":"held"' token
show_worker bob '"event":"wrote"' "$write_fields" 5
reveal "A paused process can neither release nor renew its lease, which is why leases have a TTL. Garbage" \
  "collection, a suspended laptop or the migration of a virtual machine can have the same effect as" \
  "kill -STOP. Bob has now finished his work and released the lease."

chapter "Resume alice"
show_counter
counted=$(got value)
say "" "Alice was paused in the middle of a round. She read the counter before the pause, and her next" \
  "step is to write that old number plus one."
if protected; then
  predict "The workers send their fencing token with each write. What happens to alice's write?" \
    "It is accepted, and bob's increments are lost." \
    "It waits until she has acquired the lease again." \
    "*It is rejected, because the register has seen a higher token."
else
  predict "These workers write without a token. What happens to alice's write?" \
    "*It is accepted, and overwrites the number that bob has written." \
    "It waits until she has acquired the lease again." \
    "It is rejected, because she does not hold the lease."
fi
your_turn "Let alice's process continue. Its process ID is $alice_pid." \
  "kill -CONT PID resumes a paused process." \
  alice_has_resumed kill -CONT "$alice_pid"
wait_until 20 worker_ended alice || not_as_expected "alice" "her program to exit" "a running program"
end_worker alice
expect "the exit code of alice, who has lost her lease" 123 "$code"
late=$(sed -n '/"event":"woke"/,$p' "$private_dir/alice.jsonl" | grep -E '"event":"(wrote|refused)"' | head -n 1) || true
landed=$(field "$late" index || true)
if [[ ! $late ]] || { [[ $(field "$late" event) == wrote ]] && ((landed < $(field "$(worker_said bob '"event":"held"')" token))); }; then
  say "Alice was not paused between her read and her write, so she had no stale write to send."
  evidence "late writes" 0
fi
show_worker alice '"event":"woke"' pause_ms
show_worker alice '"event":"(wrote|refused)"' "$write_fields"
show_counter
if protected; then
  expect "the outcome of the late write" refused "$(field "$late" event)"
  expect "the counter" "$counted" "$(got value)"
  reveal "Her write carried her old token, and the register had already seen bob's higher token. Alice could" \
    "not have known: the pause came between her last check of the lease and her write."
  evidence "stale writes refused" "$(got refused)"
else
  expect "the outcome of the late write" wrote "$(field "$late" event)"
  lost=$(($(got accepted) - $(got value)))
  reveal "Bob had counted to $counted, and alice overwrote that with $(got value). The register accepted $(got accepted) increments," \
    "so $lost were lost. No client noticed, not even alice."
  evidence "numbers lost" "$lost"
fi

chapter "What went wrong?"
predict "Did the lease server do anything wrong?" \
  "Yes. It should have made sure that alice had stopped before it granted the lease to bob." \
  "*No. It granted the lease to one worker at a time."
must "$binary" timeline --name jobs/report --svg "$(result_file svg)" "$private_dir/alice.jsonl" "$private_dir/bob.jsonl"
overlap=$(sed -n 's/^belief_overlap_ms //p' <<<"$output")
reveal "For $overlap ms, both workers believed that they held the lease. No lease server can prevent that." \
  "Only the protected resource can prevent the damage, by comparing fencing tokens."
say_path "Open $(typed "$(result_file svg)") in a browser to see the timeline of your run."
evidence "ms in which two believed at once" "$overlap"

if protected; then
  end_lab "A worker that was paused beyond its TTL sent a stale write, and the register rejected it because of its old token."
else
  end_lab "Without fencing tokens, a worker that was paused beyond its TTL overwrote the work of its successor."
fi
