#!/usr/bin/env bash
# The same job for a lease holder: it creates the report only if the report does not exist yet.
record=$("${LEASEHOLD:-bin/leasehold}" register get --json "reports/$1") || exit
[[ $record == *'"accepted":0,'* ]] || exit 0
echo "creating the report for $1 with token $LEASEHOLD_TOKEN"
sleep 2 # the work
exec "${LEASEHOLD:-bin/leasehold}" register put --token "$LEASEHOLD_TOKEN" --lease "$LEASEHOLD_NAME" \
  "reports/$1" "created by process $$"
