package main

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// replacements has lines that fail on macOS, each with a similar line that works there.
var replacements = []struct{ bad, good string }{
	{`declare -A pids=()`, `declare -a pids=()`},
	{`local -r -n list=$1`, `local -r list=$1`},
	{`mapfile -t lines <file`, `read -ra words <file`},
	{`echo $BASHPID`, `echo $!`},
	{`answer=${answer,,}`, `answer=${answer#,}`},
	{`echo "${word@Q}"`, `echo "${words[@]}"`},
	{`echo "${list[-1]}"`, `echo "${list[n - 1]}"`},
	{`echo "${text:0:-1}"`, `echo "${text:0:1}" "${a:-${b:-1}}"`},
	{`word="'${word//\'/x}'"`, `word=${word//\'/x}`},
	{`word=${word/#"$repo/"/}`, `word=${word#"$repo/"}`},
	{`[[ $gap =~ ([0-9]+)\ ms ]]`, `[[ $gap =~ $duration ]] || die "no"`},
	{`say "$(post "{\"a\":1,\"b\":2}")"`, `say "$(post "$body")"`},
	{`run "${@}"`, `run "$@" "${@:2}"`},
	{`a) echo ;;&`, `a) echo ;;`},
	{`make |& cat`, `make 2>&1 | cat`},
	{`make &>>log`, `make >>log 2>&1`},
	{`exec {fd}>&2`, `echo ${fd}>&2`},
	{`echo {0..10..2}`, `echo {0..10}`},
	{`a=$(case $1 in b) echo ;; esac)`, `a=$(case $1 in (b) echo ;; esac)`},
	{`[[ -v name ]]`, `command -v name`},
	{`wait -n`, `wait "$pid"`},
	{`if late || read -r -t 0.1; then`, `if late || read -r -t 10; then`},
	{`printf '%(%s)T'`, `printf '%s'`},
	{`shopt -s globstar`, `shopt -s nullglob`},
	{`source <(settings)`, `read -r a < <(settings)`},
	{`LC_ALL=C timeout 5 curl`, `say "The timeout is" --timeout 5`},
	{`size=$(stat -c %s file)`, `ps -o stat= -p 1`},
	{`now=$(date -u +%s%3N)`, `now=$(date -u +%Y-%m-%d)`},
	{`sed -i s/a/b/ file`, `sed -nE s/a/b/p file | grep -i b`},
	{`grep -c 'a\|b' file`, `grep -cE 'a|b\+' file`},
	{`grep -oP a file`, `grep -oE a file`},
	{`cat file | head -n -1`, `cat file | head -n 1`},
	{`rm -f --recursive a`, `rm -rf -- a`},
	{`.ONESHELL:`, `.PHONY: all`},
	{`NOW != date`, `NOW := $(shell date)`},
	{`A := $(file <a)`, `A := $(filter a,b)`},
	{"\t$(MAKE) -j 2 -O test", "\t$(MAKE) -j 2 test"},
}

func findingsIn(t *testing.T, name, text string) []string {
	t.Helper()
	findings, err := lintScripts(fstest.MapFS{name: {Data: []byte(text)}})
	if err != nil {
		t.Fatal(err)
	}
	return findings
}

func TestPortable_RejectsALineButNotItsReplacement(t *testing.T) {
	var all string
	for _, r := range replacements {
		findings := findingsIn(t, "Makefile", r.good+"\n"+r.bad+"\n")
		if len(findings) != 1 || !strings.HasPrefix(findings[0], "Makefile:2: portable: ") {
			t.Errorf("got %q, want one finding for %s and none for %s", findings, r.bad, r.good)
		}
		all += strings.Join(findings, "\n")
	}
	for _, f := range slices.Concat(shellFeatures, makeFeatures) {
		if !strings.Contains(all, f.remedy) {
			t.Errorf("no example shows the rule %q", f.remedy)
		}
	}
}

func TestPortable_ChecksOnlyTheCodeOfScripts(t *testing.T) {
	for _, tt := range []struct {
		name, text string
		want       int
	}{
		{"examples/a/run.sh", "wait -n", 1},
		{"run.sh", "  # first; wait -n", 0},
		{"run.sh", "wait -n # not on macOS", 0},
		{"run.sh", "true # first; wait -n", 0},
		{"run.sh", "((timeout < 5))", 0},
		{"run.sh", "a != b", 0},
		{"README.md", "wait -n", 0},
		{".ci/run.sh", "wait -n", 0},
		{"web/node_modules/a/run.sh", "wait -n", 0},
	} {
		if got := findingsIn(t, tt.name, tt.text); len(got) != tt.want {
			t.Errorf("%s with %q: got %q, want %d findings", tt.name, tt.text, got, tt.want)
		}
	}
}
