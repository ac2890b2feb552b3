#!/usr/bin/env bash
# Lab 7: Redis SET NX, the three bugs. Reproduce them by hand, then watch ten pods run into them.
#
# To use a real Redis server that has no password: REDIS=127.0.0.1:6379 scripts/labs/07-redis.sh
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

redis() { run scripts/labs/redis.sh "$@"; }
answers() { scripts/labs/redis.sh PING; }
key_is_gone() { [[ $(scripts/labs/redis.sh GET lab7:lock) == '(nil)' ]]; }

# job WAY FLAG...: runs the ten pods. $story is the file with their output.
job() {
  story=$private_dir/$1.txt
  show "$(typed "$repo/bin/batch-sync" --way "$@" --verbose) > $(typed "$story")"
  "$repo/bin/batch-sync" --way "$@" --verbose >"$story" || not_as_expected "the exit code of the job" 0 $?
  must sed -n "/^seed/,\$p" "$story"
  table=$output
}

# cell TEXT: prints the number in the table row that begins with TEXT.
cell() { sed -n "s/^$1.* \([0-9-]*\)$/\1/p" <<<"$table"; }

chapter "A lock in Redis"
if ! command -v go >/dev/null; then
  echo "This lab needs Go to build its programs. Install Go (see go.mod for the version) and try again." >&2
  exit 3
fi
say "First we build a small Redis server and a job with ten pods, which is used later. The first build" \
  "takes a minute or two."
must go -C examples build -buildvcs=false -o ../bin/ ./redis-server ./batch-sync
if [[ ! ${REDIS:-} ]]; then
  REDIS=127.0.0.1:$(($(free_base_port 6) + 6)) # ports 1 to 5 may belong to nodes that have not started yet
  start_worker redis "$repo/bin/redis-server" "$REDIS"
fi
export REDIS
wait_until 10 answers || not_as_expected "the Redis at $REDIS" "a response" "none"
wait_until 65 key_is_gone || not_as_expected "the key lab7:lock" "none, or one that disappears" "one that stays"
say "" "SET … NX sets a key only if it does not exist, and PX makes the key expire after that many" \
  "milliseconds. The client that sets the key holds the lock:"
redis SET lab7:lock alice NX PX 3000
expect "the response to alice" OK "$output"
redis SET lab7:lock bob NX PX 3000
expect "the response to bob" '(nil)' "$output"
say "Alice holds the lock and bob does not, as intended."

chapter "Alice takes longer than expected"
predict "Alice works for longer than 3 s, and bob keeps retrying. Will he get the lock?" \
  "no: she will delete it when she is done" "*yes, while she is still working"
wait_until 10 key_is_gone || not_as_expected "the lock" "its end after 3 s" "it is there"
redis SET lab7:lock bob NX PX 60000
expect "the response to bob" OK "$output"
reveal "The key expired after 3 s, although alice was still working." \
  "Bug 1: the lock expires in the middle of the work." \
  "Now two clients are working, and a timer that fires every minute can add more." \
  "Bug 2: runs overlap, and they process the same list of tasks."

chapter "Alice is done"
say "At the end of her work the code deletes the lock, as it always does."
predict "What does her DEL do?" "nothing: her lock has expired" "*it deletes bob's lock" "Redis refuses: the lock is not hers"
redis GET lab7:lock
owner=$output
redis DEL lab7:lock
expect "the number of keys that were deleted" '(integer) 1' "$output"
foreign=$([[ $owner == '"bob"' ]] && echo 1 || echo 0)
redis SET lab7:lock carol NX PX 60000
expect "the response to carol" OK "$output"
reveal "Bob is still working, but his lock is gone, so carol starts as well." \
  "Bug 3: DEL deletes the lock no matter who holds it. One late run lets the next run in."
evidence "locks of others that were deleted by hand" "$foreign"
redis DEL lab7:lock

if protected; then
  chapter "The same with a lease"
  lab_cluster 3
  token_of() { [[ $output =~ token\ +([0-9]+) ]] && echo "${BASH_REMATCH[1]}"; }
  say "" "Alice gets a lease for 3 s, and does not renew it. Bob waits for it:"
  must "$binary" acquire --holder alice --ttl 3s jobs/push
  alice=$(token_of)
  must "$binary" acquire --holder bob --ttl 1m --wait 30s jobs/push
  bob=$(token_of)
  expect_above "bob's token" "$alice" "$bob"
  say "So far nothing is different: alice is still working, and bob has started. He" \
    "records that batch 7 has been pushed:"
  must "$binary" register put --token "$bob" batch/7 "pushed by bob"
  predict "Alice has token $alice, bob has $bob. She will write the same batch, and then release the lease. Which of the three bugs does a token fix?" \
    "all three" "*the third, and it makes the other two harmless" "none"
  run "$binary" register put --token "$alice" batch/7 "pushed by alice"
  expect "the exit code of alice's write" 1 "$code"
  run "$binary" release --holder alice --token "$alice" jobs/push
  expect "the exit code of alice's release" 123 "$code"
  must "$binary" get jobs/push
  [[ $output =~ holder\ +bob ]] || not_as_expected "the holder" bob "$output"
  reveal "Bugs 1 and 2: her lease still expired during her work, and two clients worked at the same time. A" \
    "token cannot prevent that, but her late write is refused." \
    "Bug 3: her release names token $alice, whose grant has ended, so bob keeps the lease."
fi

chapter "Ten pods"
say "Ten pods push 30 batches to another company's accounting system, and mark each batch as pushed. Each" \
  "batch must be pushed exactly once. Occasionally a pod pauses for longer than the TTL, or the" \
  "accounting system responds slowly."
predict "How many of the 30 batches will be marked twice, with the lock in Redis?" "none" "1 or 2: it is a rare accident" "*more than 10"
job redis --redis "redis://$REDIS" --ttl 400ms --tick 200ms --answer 30ms
doubled=$(cell "batches marked twice")
say "" "Here is the start of the run, up to the first DEL of another pod's lock:"
must sed '/deletes the lock/q' "$story"
reveal "$doubled batches were marked twice. One late run lets the next run in, and all runs process the same" \
  "list. Without pauses or delays none of this happens, so the job passes ordinary tests."
evidence "batches marked twice" "$doubled" 10
evidence "locks of others that were deleted" "$(cell "DELs of another")"
protected || end_lab "With SET NX PX and DEL, $doubled of 30 batches were marked twice."

chapter "Ten pods with a lease"
say "The pods, pauses and slow responses are the same. Now each write carries a fencing token, and each" \
  "push carries the name of its batch."
job leasehold --server "$LEASEHOLD_SERVER" --ttl 400ms --tick 200ms --answer 30ms
expect "the batches marked twice" 0 "$(cell "batches marked twice")"
expect "the batches booked twice" 0 "$(cell "batches doubled: booked")"
expect "the batches missed" 0 "$(cell "batches missed")"
must grep "is refused" "$story"
evidence "stale writes refused" "$(cell "stale writes refused")"

end_lab "Pods lost their lock in both runs. With Redis, $doubled batches were marked twice; with fencing tokens, none."
