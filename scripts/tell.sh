# shellcheck shell=bash
# Telling a story of commands and checking each result. Sourced after lib.sh.

if [[ -t 1 && ! ${NO_COLOR:-} ]]; then bold=$'\e[1m' plain=$'\e[0m'; else bold='' plain=''; fi

heading=0
step() {
  heading=$((heading + 1))
  printf '\n%s== %d. %s%s\n' "$bold" "$heading" "$1" "$plain"
}

# say LINE...: each argument is a line; an empty one makes a gap.
say() { printf '%s\n' "$@"; }

# not_as_expected WHAT EXPECTED GOT: how a story ends that does not go as told.
not_as_expected() {
  printf '\nNOT AS EXPECTED: %s: expected %s, got %s\n' "$1" "$2" "${3:-nothing}" >&2
  exit 1
}

# expect WHAT EXPECTED GOT
expect() { [[ $3 == "$2" ]] || not_as_expected "$@"; }

# expect_above WHAT BOUND GOT
expect_above() {
  if [[ ! $3 =~ ^[0-9]+$ ]] || (($3 <= $2)); then not_as_expected "$1" "a number above $2" "$3"; fi
}

# typed WORD...: the words as one would type them in the folder of the repository.
typed() {
  local word line=''
  for word; do
    word=${word/#"$repo/"/}
    if [[ ! $word =~ ^[A-Za-z0-9_./:=@%+,-]+$ ]]; then word="'${word//\'/\'\\\'\'}'"; fi
    line+="${line:+ }$word"
  done
  printf '%s' "$line"
}

# show TEXT: prints a command line.
show() { printf '%s$ %s%s\n' "$bold" "$1" "$plain"; }

# run COMMAND...: shows it, runs it, shows its output, and keeps that in $output and
# the exit code in $code. Descriptor 3 is ours: nodes that a command starts would keep it
# open.
run() {
  show "$(typed "$@")"
  code=0
  if [[ $1 == curl ]]; then
    output=$(ask --show-error --max-time "${max_time:-10}" "${@:2}" 2>&1) || code=$?
    output=${output//$'\r'/}
  else
    output=$("$@" 2>&1 3>&-) || code=$?
  fi
  [[ ! $output ]] || printf '%s\n' "$output"
}

# must COMMAND...: the same for a command that cannot fail unless something is wrong.
must() {
  run "$@"
  expect "the exit code of ${1##*/}" 0 "$code"
}

# What the last command has answered: the status of curl -i, and a field by its name.
http_status() { [[ $output =~ ^HTTP/[0-9.]+\ ([0-9]+) ]] && echo "${BASH_REMATCH[1]}"; }
got() { field "$output" "$1" || true; }

# json_body NAME HOLDER FIELDS: the body of a request about a lease.
json_body() { printf '{"name":"%s","holder":"%s",%s}' "$1" "$2" "$3"; }
