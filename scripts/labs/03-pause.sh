#!/usr/bin/env bash
# Lab 3: The pause, and the stale write. A worker is paused beyond its TTL, another takes over, and the first worker resumes.
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

unfenced=()
protected || unfenced=(--unfenced)

# worker NAME OPTION...: starts a worker that increments the register while it holds the lease. It
# reads the number, works, and writes the number plus one.
worker() {
  start_worker "$1" "$binary" hold --json --holder "$1" --ttl 2s --count report --work 300ms ${unfenced[@]+"${unfenced[@]}"} "${@:2}" jobs/report
}

# has_written NAME TIMES
has_written() { (($(count_of "$1" '"event":"wrote"') >= $2)); }

# counter: prints the current value of the register.
counter() { field "$(ask -L "$(url_of "$leader")/v1/registers/report")" value || true; }

chapter "Two workers, one counter"
lab_cluster 3
say "" "Alice holds the lease. In a loop, she reads the counter, works for 300 ms, and writes the number" \
  "plus one. Bob runs the same program and waits for the lease."
worker alice
wait_until 10 has_written alice 2 || not_as_expected "alice" "two numbers written" "$(count_of alice wrote)"
worker bob --wait 1m
wait_until 10 has_written alice 4 || not_as_expected "alice" "four numbers written" "$(count_of alice wrote)"
worker_said alice '"event":"wrote"' | tail -n 2

chapter "Pause alice"
predict "Alice's process is now paused for longer than the TTL of 2 s. What does bob do?" \
  "he waits: nobody has released the lease" \
  "*he gets the lease when her grant expires, and continues counting" \
  "he gets the lease immediately"
reads=$(count_of alice '"event":"read"')
has_read_again() { (($(count_of alice '"event":"read"') > reads)); }
wait_until 10 has_read_again || not_as_expected "alice" "one more round" "none" # she is now between the read and the write
must kill -STOP "${workers[alice]}"
wait_until 15 has_written bob 4 || not_as_expected "bob" "four numbers written" "$(count_of bob wrote)"
worker_said bob '"event":"held"'
worker_said bob '"event":"wrote"' | tail -n 1
reveal "A paused process can neither release nor renew its lease, which is why leases have a TTL. Garbage" \
  "collection, a suspended laptop or the migration of a virtual machine" \
  "can have the same effect as kill -STOP."

chapter "Resume alice"
say "Alice was paused in the middle of her work. She read the counter before the pause, and will now" \
  "write that old number plus one."
if protected; then
  predict "What happens to her write?" "it is accepted, and bob's numbers are lost" \
    "*it is refused: the register has seen a higher token" "she does not send it: she knows that her lease has expired"
else
  predict "These workers write without a token. What happens to her write?" "*it is accepted, and bob's numbers are lost" \
    "it is refused: she does not hold the lease" "she does not send it: she knows that her lease has expired"
fi
before=$(counter)
must kill -CONT "${workers[alice]}"
wait_until 10 worker_ended alice || not_as_expected "alice" "her program to exit" "a running program"
end_worker alice
expect "the exit code of alice, who has lost her lease" 123 "$code"
worker_said alice '"event":"woke"'
late=$(sed -n '/"event":"woke"/,$p' "$private_dir/alice.jsonl" | grep -E '"event":"(wrote|refused)"' || true)
say "$late"
successor=$(worker_said bob '"event":"held"')
landed=$(field "$late" index || true)
if [[ $(field "$late" event) == wrote ]] && ((landed < $(field "$successor" token))); then
  say "Her write was applied at index $landed, before bob got the lease. She was paused while she waited for the response."
  evidence "late writes" 0
fi
run curl -sL "$(url_of "$leader")/v1/registers/report"
if protected; then
  expect "the outcome of the late write" refused "$(field "$late" event)"
  reveal "Her write carried her token, but the register had already seen bob's higher token, so it refused the" \
    "write. Alice could not have known: the pause came between her last check of the lease and her write."
  evidence "stale writes refused" "$(grep -c '"event":"refused"' <<<"$late")"
else
  expect "the outcome of the late write" wrote "$(field "$late" event)"
  written=$(field "$late" value)
  reveal "The counter was at $before, and alice overwrote it with $written. No client noticed, not even alice." \
    "The lease server worked correctly: it never granted the lease to two holders at once."
  evidence "numbers lost" $((before - written + 1))
fi

chapter "What went wrong?"
predict "Did the lease server do anything wrong?" "yes: two workers believed that they had the lease" \
  "*no: it granted the lease to one worker at a time, and cannot know what a paused process believes"
end_worker bob
run "$binary" timeline --name jobs/report --svg "$lab_results/$lab.svg" "$private_dir/alice.jsonl" "$private_dir/bob.jsonl"
overlap=$(sed -n 's/^belief_overlap_ms //p' <<<"$output")
reveal "For $overlap ms, both workers believed that they held the lease. No lease server can prevent that." \
  "Only the protected resource can prevent the damage, by comparing fencing tokens." \
  "A timeline of your run is in ${lab_results#"$repo"/}/$lab.svg"
evidence "ms in which two believed at once" "$overlap"

if protected; then
  end_lab "A worker that was paused beyond its TTL sent a stale write, and the register rejected it because of its old token."
else
  end_lab "Without fencing tokens, a worker that was paused beyond its TTL overwrote the work of its successor."
fi
