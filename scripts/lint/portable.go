package main

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// A feature is something that macOS lacks or treats differently. macOS has bash 3.2, GNU make 3.81
// and BSD tools.
type feature struct {
	pattern *regexp.Regexp // matches one line
	remedy  string
}

func avoid(pattern, remedy string) feature { return feature{regexp.MustCompile(pattern), remedy} }

const (
	// command matches the text before the name of a command, so that the same word in a message or
	// a flag does not count.
	command = `(?:^|[;&|({!@]|\b(?:if|then|else|do|while|until|exec|must|run|capture) )\s*(?:\w+=\S* +)*`
	// words matches any number of arguments of the same command.
	words = ` (?:[^|;&]* )?`
	// parameter matches the beginning of an expansion, up to its operator.
	parameter = `\$\{(?:\w+(?:\[[^]]*\])?|[@*])`
)

// shellFeatures also apply to the Makefile, because its recipes are shell commands.
var shellFeatures = []feature{
	avoid(`\b(?:declare|local|typeset)(?: -\w+)* -\w*[Anglu]`, "bash 3.2 has no -A, -g, -l, -n or -u; use an indexed array or ${!name}"),
	avoid(command+`(?:mapfile|readarray|coproc)\b`, "bash 3.2 lacks this command; use read"),
	avoid(`\b(?:BASHPID|EPOCHREALTIME|EPOCHSECONDS|SRANDOM)\b`, "bash 3.2 lacks this variable; use $!, now_ms or RANDOM"),
	avoid(parameter+`(?:[,^]|@\w\})`, "bash 3.2 lacks this expansion; use tr or printf %q"),
	avoid(`\$\{\w+\[-|`+parameter+`:[^-+=?:}][^:}]*: ?-`, "bash 3.2 has no negative indexes or lengths; subtract from the length"),
	avoid(`"[^" ]*`+parameter+`/[^}]*[\\'"]|`+parameter+`/[/#%]?"[^"]*/`, "bash 3.2 treats these quotes differently; use an unquoted assignment, or a variable"),
	avoid(`=~ +[^ ]*[\\'"]`, "quoting in a regular expression depends on the version of bash; store the expression in a variable"),
	avoid(`"\$\([^)]*"\{[^}]*,`, "bash 3.2 expands these braces despite the quotes; store the text in a variable"),
	avoid(`\$\{[@*]\}`, "with set -u, bash 3.2 fails if there are no arguments; omit the braces"),
	avoid(`;&|\|&|&>>`, "bash 3.2 lacks this operator; use separate cases, or 2>&1"),
	avoid(`(?:^|\s)\{\w+\}[<>]`, "bash 3.2 cannot choose a file descriptor; use a number"),
	avoid(`\{\w+\.\.\w+\.\.|\{0\d+\.\.`, "bash 3.2 has no steps or leading zeros in a range; use a for loop"),
	avoid(`\$\( *case .* in +[^( ]`, "bash 3.2 cannot parse case inside $(...); use a function"),
	avoid(`(?:\[|!|&&|\|\|) -v `, "bash 3.2 has no -v; use ${name+set}"),
	avoid(command+`wait -[nfp]`, "bash 3.2 lacks this option; wait for a process ID"),
	avoid(command+`read`+words+`-[rse]*(?:[iN]\b|t ?(?:\d*\.|0\b))`, "read in bash 3.2 has no -i or -N, and needs a timeout of whole seconds"),
	avoid(`%\([^)]*\)T|\$'[^' ]*\\[uU]`, "bash 3.2 lacks this format; use date, or the character itself"),
	avoid(command+`shopt .*(?:globstar|lastpipe|inherit_errexit)`, "bash 3.2 lacks this option; use find, or a loop that reads from <(...)"),
	avoid(command+`(?:source|\.) <\(`, "bash 3.2 reads nothing from a pipe here; use eval"),

	avoid(command+`(?:timeout|flock|setsid|nproc|tac|shuf|realpath|stdbuf|sha256sum|md5sum|ss)(?: [^<>=]|\))`, "macOS lacks this program; use a function of scripts/lib.sh, or perl"),
	avoid(command+`stat `, "the options of stat differ on macOS; use test, wc or find"),
	avoid(command+`date`+words+`(?:-d|-I|\S*%\d*N)`, "date on macOS has no -d, -I or %N; use a format, or now_ms"),
	avoid(command+`sed`+words+`-[nE]*[irz]\b`, "this option of sed differs on macOS; use -E, or write a new file"),
	avoid(`\b(?:sed|grep)(?: -[a-z]+)* '[^']*\\[|+?sw]`, `\|, \+, \?, \s and \w are GNU extensions; use -E and [[:space:]]`),
	avoid(command+`(?:grep`+words+`-\w*P|head -[nc] ?-|xargs`+words+`-d|mktemp`+words+`-p|find .* -printf|readlink -[em]|base64 -w|cp -[tT]|sleep (?:inf|[\d.]+[smh]))`, "only the GNU version has this option; use one that POSIX defines"),
	avoid(command+`(?:cp|mv|rm|ln|ls|mkdir|mktemp|date|sed|sort|cut|head|tail|wc|xargs|readlink)(?: -\w+)* --\w`, "this program has no long options on macOS; use the short option"),
}

var makeFeatures = []feature{
	avoid(`^\.(?:ONESHELL|SHELLFLAGS|RECIPEPREFIX)\b|^undefine |: private `, "make 3.81 lacks this directive; use plain variables and recipes"),
	avoid(`^(?:export )?\w+ *(?:!=|::+=)|^define \w+ *[:+?]?=`, "make 3.81 lacks this assignment; use := and $(shell ...), or define without an operator"),
	avoid(`\$\((?:file|let|intcmp) |^[^\t]*&:`, "make 3.81 lacks this function or rule; use the shell"),
	avoid(`\$\(MAKE\)`+words+`(?:-O|--output-sync|--trace|--eval)`, "make 3.81 lacks this option; omit it"),
}

// exemption ends a line that macOS never reaches, or whose failure there is handled.
const exemption = "# not on macOS"

// linuxOnly is the shell client. Its deadline depends on a clock that is cheap to read, which macOS lacks.
const linuxOnly = "docs/clients/lease.sh"

// lintScripts checks every Makefile and .sh file, including those of nested modules.
//
// It reads single lines, so two differences of bash 3.2 are left to the author. With set -u, an
// empty array must be expanded as ${a[@]+"${a[@]}"}. With set -e, a failing [[ ]], (( )) or ( ) does
// not end the script unless it is followed by || exit.
func lintScripts(repository fs.FS) (findings []string, err error) {
	err = fs.WalkDir(repository, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		features := shellFeatures
		switch base := path.Base(name); {
		case entry.IsDir():
			if name == "data" || name == "dist" || base == "node_modules" || name != "." && base[0] == '.' {
				return fs.SkipDir
			}
			return nil
		case base == "Makefile":
			features = slices.Concat(shellFeatures, makeFeatures)
		case path.Ext(name) != ".sh", name == linuxOnly:
			return nil
		}
		text, err := fs.ReadFile(repository, name)
		for i, line := range strings.Split(string(text), "\n") {
			if strings.HasPrefix(strings.TrimSpace(line), "#") || strings.HasSuffix(line, exemption) {
				continue
			}
			line, _, _ = strings.Cut(line, " # ")
			for _, f := range features {
				if f.pattern.MatchString(line) {
					findings = append(findings, fmt.Sprintf("%s:%d: portable: %s", name, i+1, f.remedy))
				}
			}
		}
		return err
	})
	return findings, err
}
