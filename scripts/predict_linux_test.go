package scripts_test

import "testing"

// alwaysA answers one question 60 times with "a", and prints the different results that were recorded.
const alwaysA = `
set -euo pipefail
source labs/prompts.sh
yes='' bold='' plain='' guesses=()
say() { :; }
say_bold() { :; }
say_item() { :; }
prompt() { answer=a; }
json_string() { printf '"%s"' "$1"; }
for _ in {1..60}; do
  predict "Which?" "one" "*two" "three" <"$1"
  reveal
done
echo "results: $(printf '%s\n' "${guesses[@]}" | sort -u | tr -d '\n')."`

func TestPredict_ShufflesTheChoicesOnlyAtATerminal(t *testing.T) {
	const (
		one   = `{"question":"Which?","guess":"one","right":false}`
		two   = `{"question":"Which?","guess":"two","right":true}`
		three = `{"question":"Which?","guess":"three","right":false}`
	)
	shell{}.run(t, "bash", "-c", alwaysA, "lab.sh", "/dev/ptmx").expect(t, 0, "results: "+one+three+two+".")
	shell{}.run(t, "bash", "-c", alwaysA, "lab.sh", "/dev/null").expect(t, 0, "results: "+one+".")
}
