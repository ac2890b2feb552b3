#!/usr/bin/env bash
# The job of lab 8: creates the report for the given minute.
echo "creating the report for $1"
sleep 2 # the work
exec "${LEASEHOLD:-bin/leasehold}" register put "reports/$1" "created by process $$"
