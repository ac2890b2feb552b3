#!/usr/bin/env bash
# The job of lab 8: creates the report for the given minute.
echo "making the report of $1"
sleep 2 # the work
exec "${LEASEHOLD:-bin/leasehold}" register put "reports/$1" "made by process $$"
