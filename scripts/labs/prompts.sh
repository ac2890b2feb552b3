# shellcheck shell=bash
# shellcheck disable=SC2034,SC2154 # lib.sh and the labs set or use these variables
# Everything for which a lab waits: Enter, a prediction, or a command. Sourced by lib.sh, which sets
# $yes if the lab runs without questions.

# prompt TEXT: reads one line into $answer, without surrounding spaces. All prompts end with "> ",
# which is how student.sh recognizes them.
prompt() {
  if [[ -t 0 ]]; then
    read -r -e -p "$1 > " answer || no_answer
  else
    say "$1 > "
    read -r answer || no_answer
  fi
  answer=${answer%$'\r'}
}

no_answer() {
  say "" "Cannot read an answer from standard input. Use --yes to run the lab without questions." >&2
  exit 3
}

# chapter TITLE
chapter() {
  if ((heading > 0)) && [[ ! $yes ]]; then say "" && prompt "Press Enter to continue"; fi
  step "$1"
}

# ---- Predictions --------------------------------------------------------------------

letters=(a b c d e)

# ask_question QUESTION: begins a prediction.
ask_question() {
  question=$1 guess=''
  say_bold "Predict: $question"
}

# shuffle_choices: puts $choices in a random order.
shuffle_choices() {
  local i j choice
  for ((i = ${#choices[@]} - 1; i > 0; i--)); do
    j=$((RANDOM % (i + 1))) choice=${choices[i]}
    choices[i]=${choices[j]}
    choices[j]=$choice
  done
}

# predict QUESTION CHOICE...: asks a question with up to five choices. The correct choice begins with
# a star. It sets $guess to the position of the student's choice, from 1. Only a terminal gets the
# choices in a random order, because a script that pipes its answers in cannot read them first.
predict() {
  ask_question "$1"
  shift
  (($# <= ${#letters[@]})) || die "a question has at most ${#letters[@]} choices"
  choices=("$@")
  if [[ -t 0 && ! $yes ]]; then shuffle_choices; fi
  set -- "${choices[@]}"
  choices=("${@#\*}")
  local i range="a to ${letters[$# - 1]}"
  (($# > 2)) || range="a or b"
  for ((i = 1; i <= $#; i++)); do
    [[ ${!i} != \** ]] || right=$i
    say_item "  ${letters[i - 1]}) " "${choices[i - 1]}"
  done
  while [[ ! $yes && ! $guess ]]; do
    prompt "Your prediction, $range"
    answer=$(LC_ALL=C tr A-E a-e <<<"$answer")
    answer=${answer%[).]}
    for ((i = 1; i <= $#; i++)); do
      if [[ $answer == "${letters[i - 1]}" || $answer == "$i" ]]; then guess=$i; fi
    done
    [[ $guess ]] || say "Type one letter ($range), and then press Enter."
  done
  say ""
}

# reveal LINE...: compares the latest prediction with the correct choice, then prints the explanation.
reveal() {
  local correct="${letters[right - 1]}) ${choices[right - 1]}" is_right=false
  say ""
  if [[ $guess == "$right" ]]; then
    is_right=true
    say "${bold}Correct: $correct$plain"
  else
    [[ ! $guess ]] || say "You said: ${letters[guess - 1]}) ${choices[guess - 1]}"
    say "${bold}The answer is: $correct$plain"
  fi
  say "$@"
  guesses+=("{\"question\":$(json_string "$question"),\"guess\":$(json_string "${guess:+${choices[guess - 1]}}"),\"right\":$is_right}")
}

# predict_number QUESTION: asks for a number, which reveal_number compares with a measurement. The
# question must name the unit.
predict_number() {
  ask_question "$1"
  while [[ ! $yes && ! $guess ]]; do
    prompt "Your prediction, a number"
    if [[ $answer =~ ^[0-9]{1,9}$ ]]; then
      guess=$((10#$answer))
    else
      say "Type a whole number without a unit or separators, such as 250."
    fi
  done
  say ""
}

# reveal_number MEASURED UNIT LINE...: a prediction is correct if it is within 50% of the measurement.
reveal_number() {
  local is_right=false opinion=''
  if [[ $guess ]] && ((2 * guess >= $1 && 2 * guess <= 3 * $1)); then is_right=true opinion=' That is close enough.'; fi
  say "" "${bold}Measured: $1 $2.${guess:+ You said $guess $2.}$opinion$plain" "${@:3}"
  guesses+=("{\"question\":$(json_string "$question"),\"guess\":$(json_string "$guess"),\"measured\":$1,\"right\":$is_right}")
}

# ---- Commands that the student types ---------------------------------------------------

own_command='' # the latest command of the student that differed from the lab's
typed_pid=''   # the process group of the student's command, while it runs

# your_turn TASK HINT CHECK [showing "FIELD..."] COMMAND...: asks the student to do TASK. HINT gives
# the form of the command, and COMMAND is the solution, which Enter runs. The student may type any
# commands until the function CHECK succeeds. CHECK must look at the cluster or the processes rather
# than at $output, because there are many right commands, and it should fail within three seconds.
#
# If $before names a function, that function runs between the prompt and each command.
your_turn() {
  local task=$1 hint=$2 check=$3 runner=(run) solution attempts=0
  shift 3
  if [[ $1 == showing ]]; then runner=("${@:1:2}") && shift 2; fi
  solution=$(typed "$@")
  say_bold "Your turn: $task"
  [[ $yes ]] || say "Hint: $hint"
  [[ $yes ]] || say "Type ? to see the whole command, or press Enter to have it typed for you." \
    "You can also run other commands, but a change that the task does not ask for can end the lab."
  while :; do
    answer=''
    if ((++attempts > 20)); then # the input may be endless, as in `yes 1 | lab.sh`
      say "The lab now types the command for you."
    elif [[ ! $yes ]]; then
      prompt "Your command"
    fi
    answer=${answer#\$ } # copied together with the shell's prompt
    if [[ $answer == '?' ]]; then
      show "$solution"
      history -s -- "$solution"
      continue
    fi
    [[ ! ${before:-} ]] || "$before"
    if [[ ! $answer || $answer == "$solution" ]]; then
      "${runner[@]}" "$@"
      wait_until "${max_time:-10}" "$check" || not_as_expected "the command" "this effect: $task" "no such effect"
      return
    fi
    own_command=$answer
    history -s -- "$answer" # the up arrow key recalls it, so that a typing mistake is easy to correct
    run_own_command "$answer"
    if "$check" >/dev/null 2>&1 || wait_until 1 "$check"; then return; fi
    say "" "$(wrap <<<"That did not complete the task: $task")"
  done
}

# run_own_command LINE: runs what the student typed, and prints its output. It sets $output and $code.
# A command that does not end by itself is stopped, because Ctrl-C would end the whole lab. Its
# background jobs count as part of the command, so that none of them outlives the lab.
run_own_command() {
  set -m # a process group of its own, so that all parts of a pipeline can be stopped
  PATH=$repo/bin:$PATH no_proxy=127.0.0.1,localhost bash -c "trap wait EXIT; $1" >"$private_dir/typed" 2>&1 </dev/null 3>&- &
  typed_pid=$!
  set +m
  if ! await_own_command "${max_time:-30}"; then
    kill -KILL -- "-$typed_pid" 2>/dev/null || true
    say "The lab has stopped the command. Use a second terminal for commands that keep running."
  fi
  code=0
  wait "$typed_pid" 2>/dev/null || code=$?
  typed_pid=''
  output=$(head -c 20000 "$private_dir/typed" | LC_ALL=C tr -d '\0')
  print_output
}

# await_own_command SECONDS: fails if the command takes longer, or if the student stops waiting.
await_own_command() {
  local deadline=$(($(now_ms) + $1 * 1000))
  [[ -t 0 ]] || { wait_until "$1" own_command_ended; return; }
  wait_until 5 own_command_ended && return
  say "The command is still running. Wait for its output, or press Enter to stop it. Ctrl-C ends the lab."
  until own_command_ended 2>/dev/null; do
    if (($(now_ms) >= deadline)) || read -r -t 1; then return 1; fi
  done
}

own_command_ended() { ! kill -0 "$typed_pid"; }
