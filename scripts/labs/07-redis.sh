#!/usr/bin/env bash
# Lab 7: Redis SET NX, the three bugs. Meet them by hand, then let ten pods run into them.
#
# A real Redis, without a password: REDIS=127.0.0.1:6379 scripts/labs/07-redis.sh
set -euo pipefail
# shellcheck source=scripts/labs/lib.sh
source "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/lib.sh"
begin_lab "$@"

redis() { run scripts/labs/redis.sh "$@"; }
answers() { scripts/labs/redis.sh PING; }
key_is_gone() { [[ $(scripts/labs/redis.sh GET lab7:lock) == '(nil)' ]]; }

# job WAY FLAG...: lets the ten pods work; what they tell is in $story.
job() {
  story=$private_dir/$1.txt
  show "$(typed "$repo/bin/batch-sync" --way "$@" --verbose) > $(typed "$story")"
  "$repo/bin/batch-sync" --way "$@" --verbose >"$story" || not_as_expected "the exit code of the job" 0 $?
  must sed -n "/^seed/,\$p" "$story"
  table=$output
}

# cell TEXT: the number in the line of the table that begins so.
cell() { sed -n "s/^$1.* \([0-9-]*\)$/\1/p" <<<"$table"; }

chapter "A lock in Redis"
if ! command -v go >/dev/null; then
  echo "This lab builds a job in Go, and Go is not installed. See go.mod for the version." >&2
  exit 3
fi
say "This builds a small Redis and the job of ten pods, which comes later. The first time it takes a minute or two."
must go -C examples build -buildvcs=false -o ../bin/ ./redis-server ./batch-sync
if [[ ! ${REDIS:-} ]]; then
  REDIS=127.0.0.1:$(($(free_base_port 6) + 6)) # 1 to 5 may be those of nodes that have not started yet
  start_worker redis "$repo/bin/redis-server" "$REDIS"
fi
export REDIS
wait_until 10 answers || not_as_expected "the Redis at $REDIS" "an answer" "none"
wait_until 65 key_is_gone || not_as_expected "the key lab7:lock" "none, or one that disappears" "one that stays"
say "" "SET … NX sets a key only if there is none, and PX says after how many ms it disappears. Who sets it has the lock:"
redis SET lab7:lock alice NX PX 3000
expect "the answer to alice" OK "$output"
redis SET lab7:lock bob NX PX 3000
expect "the answer to bob" '(nil)' "$output"
say "Alice has it, bob has not. So far, so good."

chapter "She takes longer than she thought"
predict "Alice works on, for longer than 3 s. Bob tries again and again. Will he get the lock?" \
  "no: she will delete it when she is done" "*yes, while she is still at work"
wait_until 10 key_is_gone || not_as_expected "the lock" "its end after 3 s" "it is there"
redis SET lab7:lock bob NX PX 60000
expect "the answer to bob" OK "$output"
reveal "The key disappeared after 3 s, whatever alice was doing. Bug 1: the lock ends in the middle of the work." \
  "Now two are at work. Each minute's timer can add one more. Bug 2: runs overlap, and both have the same list of things to do."

chapter "Alice is done"
say "At the end of her work the code deletes the lock, as it always does."
predict "What does her DEL do?" "nothing: her lock is over" "*it deletes bob's lock" "Redis refuses: the lock is not hers"
redis GET lab7:lock
owner=$output
redis DEL lab7:lock
expect "the number of keys that were deleted" '(integer) 1' "$output"
foreign=$([[ $owner == '"bob"' ]] && echo 1 || echo 0)
redis SET lab7:lock carol NX PX 60000
expect "the answer to carol" OK "$output"
reveal "Bob is at work, his lock is gone, and carol begins too. Bug 3: DEL deletes whatever is there." \
  "One late run has opened the door for the next."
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
  say "So far it is the same: alice is still at work, and bob has begun. He writes that batch 7 is pushed:"
  must "$binary" register put --token "$bob" batch/7 "pushed by bob"
  predict "Alice has token $alice, bob has $bob. She will write the same batch, and then give the lease back. Which of the three bugs does a token fix?" \
    "all three" "*the third, and it takes the harm out of the other two" "none"
  run "$binary" register put --token "$alice" batch/7 "pushed by alice"
  expect "the exit code of alice's write" 1 "$code"
  run "$binary" release --holder alice --token "$alice" jobs/push
  expect "the exit code of alice's release" 123 "$code"
  must "$binary" get jobs/push
  [[ $output =~ holder\ +bob ]] || not_as_expected "the holder" bob "$output"
  reveal "1 and 2: her lease did end in the middle, and two were at work. No token prevents that. But her late write is refused." \
    "3: she gives back token $alice, which is over, and not \"whatever is there\". Bob still has the lease."
fi

chapter "Ten pods"
say "Ten pods push 30 batches to the accounting of another company, and mark each as pushed. Each is to be pushed once." \
  "Now and then a pod stands still for longer than the TTL, or the other company is slow to answer."
predict "How many of the 30 batches will be marked twice, with the lock in Redis?" "none" "1 or 2: it is a rare accident" "*more than 10"
job redis --redis "redis://$REDIS" --ttl 400ms --tick 200ms --answer 30ms
doubled=$(cell "batches marked twice")
say "" "How it began, up to the first DEL of a lock that was another's:"
must sed '/deletes the lock/q' "$story"
reveal "It was $doubled. One late run lets in the next, and all of them have the same list." \
  "On a good day nothing of this happens, so the job gets through every test."
evidence "batches marked twice" "$doubled" 10
evidence "locks of others that were deleted" "$(cell "DELs of another")"
protected || end_lab "With SET NX PX and DEL, $doubled of 30 batches were marked twice."

chapter "Ten pods with a lease"
say "The same pods, pauses and slow answers. Each write brings its token, and a push brings the name of its batch."
job leasehold --server "$LEASEHOLD_SERVER" --ttl 400ms --tick 200ms --answer 30ms
expect "the batches marked twice" 0 "$(cell "batches marked twice")"
expect "the batches booked twice" 0 "$(cell "batches doubled: booked")"
expect "the batches missed" 0 "$(cell "batches missed")"
must grep "is refused" "$story"
evidence "stale writes refused" "$(cell "stale writes refused")"

end_lab "Pods lost their lock in both ways. In Redis $doubled batches were marked twice, and with tokens none."
