# shellcheck shell=bash
# Functions for the demo and the labs, which show each command, run it and check its result. Sourced
# after lib.sh.

if [[ -t 1 && ! ${NO_COLOR:-} ]]; then bold=$'\e[1m' plain=$'\e[0m'; else bold='' plain=''; fi

# measure_width: sets $width to 100 columns, or to fewer if standard output is a narrower terminal. A
# terminal that does not know its size reports 0 columns.
measure_width() {
  local size=0
  if [[ -t 1 ]]; then { size=$(stty size <&3 2>/dev/null) || size=0; } 3>&1; fi
  width=${size#* }
  ((width >= 20 && width < 100)) || width=100
}
measure_width

# If LC_ALL names a locale that is not installed, every script begins its output with a warning of bash.
if [[ ${LC_ALL:-} && $("$BASH" -c : 2>&1) ]]; then export LC_ALL=C; fi

heading=0
step() {
  heading=$((heading + 1))
  say_bold "== $heading. $1"
}

# wrap: a filter that breaks long lines between words.
wrap() { fold -s -w "$width"; }

# say LINE...: prints each argument on its own line. In a narrow terminal, consecutive lines that are
# not indented form a paragraph, which is wrapped as a whole.
say() {
  local line previous=${1:-} text=${1:-}
  [[ -t 1 && $width -lt 100 ]] || { printf '%s\n' "$@"; return; }
  for line in "${@:2}"; do
    if [[ $previous == [!\ ]* && $line == [!\ ]* ]]; then text+=" $line"; else text+=$'\n'$line; fi
    previous=$line
  done
  wrap <<<"$text"
}

# say_bold TEXT: prints an empty line, and then the text in bold.
say_bold() { printf '\n%s%s%s\n' "$bold" "$(wrap <<<"$1")" "$plain"; }

# say_path LINE: prints a line that contains a path. It is not wrapped, so that the path can be copied.
say_path() { printf '%s\n' "$1"; }

# say_item LABEL TEXT...: prints an item of a list, and wraps its text beside the label.
say_item() {
  printf %s "$1"
  width=$((width - ${#1})) wrap <<<"${*:2}" | sed "2,\$s/^/${1//?/ }/"
}

# not_as_expected WHAT EXPECTED GOT: reports a failed check and exits with code 1.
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

# typed WORD...: prints a command as a user would type it in the root of the repository.
typed() {
  local word line=''
  for word; do
    word=${word#"$repo/"}
    if [[ ! $word =~ ^[A-Za-z0-9_./:=@%+,-]+$ ]]; then
      word=${word//\'/\'\\\'\'}
      word="'$word'"
    fi
    line+="${line:+ }$word"
  done
  printf '%s' "$line"
}

# show TEXT: prints a command line.
show() { printf '%s$ %s%s\n' "$bold" "$1" "$plain"; }

# capture COMMAND...: runs the command silently. It sets $output and $code (the exit code), and for
# curl also $status, the HTTP status of the last response. File descriptor 3 is closed for the
# command, because nodes that it starts would keep the descriptor open.
capture() {
  code=0 status=''
  if [[ $1 == curl ]]; then
    output=$(ask --show-error --max-time "${max_time:-10}" --write-out '\n%{http_code}' "${@:2}" 2>&1) || code=$?
    output=${output//$'\r'/}
    status=${output##*$'\n'} output=${output%$'\n'*}
    while [[ $output == *$'\n' ]]; do output=${output%$'\n'}; done
    ((code == 0)) || status=''
  else
    output=$("$@" 2>&1 3>&-) || code=$?
  fi
}

# run COMMAND...: shows and runs the command, and prints its output. It sets the same variables as
# capture.
run() {
  show "$(typed "$@")"
  capture "$@"
  print_output
}

# print_output: prints $output. If $filter names a function, that function shortens the text first.
# It omits the advice that cluster.sh gives after a start, which does not apply to a temporary cluster.
print_output() {
  [[ ! $output ]] || "${filter:-cat}" <<<"$(grep -avE '^(fast failover is off, |the web UI is at )' <<<"$output" || true)"
}

# showing "FIELD..." COMMAND...: like run, but prints only these fields of the JSON response, after
# the HTTP status.
showing() {
  show "$(typed "${@:2}")"
  capture "${@:2}"
  if [[ $output == *\{* ]]; then
    say "  ${status:+HTTP $status   }$(pick "$1" "$output")"
  else
    say "  ${status:+HTTP $status   }$output"
  fi
}

# pick "FIELD..." JSON: prints the fields that are present, as "holder: alice   token: 4".
pick() {
  local name value line=''
  for name in $1; do
    if value=$(nested_field "$2" "$name"); then line+="${line:+   }$name: $value"; fi
  done
  printf '%s\n' "$line"
}

# nested_field JSON NAME: like field, but lease.holder means the field holder of the object lease.
nested_field() {
  [[ $2 == *.* ]] || { field "$1" "$2"; return; }
  local pattern="\"${2%%.*}\":(\{([^{}]|\{[^{}]*\})*\})"
  [[ $1 =~ $pattern ]] && field "${BASH_REMATCH[1]}" "${2#*.}"
}

# must COMMAND...: like run, but the script fails unless the exit code is 0.
must() {
  run "$@"
  expect "the exit code of ${1##*/}" 0 "$code"
}

# got NAME: prints a JSON field of the last command's output.
got() { nested_field "$output" "$1" || true; }

# json_body NAME HOLDER FIELDS: prints the JSON body of a lease request.
json_body() { printf '{"name":"%s","holder":"%s",%s}' "$1" "$2" "$3"; }
