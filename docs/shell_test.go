package docs_test

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Readers paste commands into bash or into zsh, the default shell of macOS. The other tests run
// the manual with bash, so this file rejects what an interactive zsh or stock macOS treats differently.
// It also rejects examples that hide the errors of curl.

var (
	// shellCode matches a fenced block with its language, or a command within a sentence or a table.
	shellCode = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```|`((?:curl|make|go|bin/leasehold|scripts/\\S+) [^`\n]+)`")
	// quotedText matches a here-document that ends with END or EOF, an escaped character or a string.
	quotedText = regexp.MustCompile(`(?ms)<<'(?:END|EOF)'.*?^ *(?:END|EOF)$|\\.|'[^']*'|"(?:\\.|[^"\\])*"`)
)

// quoting says how far a rule looks into quoted text.
type quoting int

const (
	unquoted     quoting = iota // only text outside of quotes
	doubleQuoted                // also text in double quotes, where the shell expands $ and !
	anywhere
)

// commandPosition matches what precedes the name of a command.
const commandPosition = `(?m)(?:^|[|;&(]|\b(?:do|then|sudo) ) *`

var shellRules = []struct {
	scope           quoting
	pattern, advice string
}{
	{unquoted, `(?:^|[\s;&|])#.*`, "an interactive zsh has no comments; move the comment into the text"},
	{unquoted, `[^$]\?|(?:^|\s)(?:[^\s*]*[^$/\s*])?\*|[^$]\[[^\s\[]`, "zsh fails if a pattern matches no file; quote the word"},
	{unquoted, `\s=[^\s=~]|(?:^|\s)\[ [^\]\n]* == `, "zsh replaces =word with the path of a program; quote the word"},
	{unquoted, `\s\$\{?\w*(?:FLAGS|ARGS|OPTS|OPTIONS)\b`, "zsh does not split a variable into words; write the words out"},
	{unquoted, `(?:^|[\s;(])(?:status|path)=|\b(?:for|read(?: -r)?) (?:status|path)\b`, "zsh reserves this variable; rename it"},
	{unquoted, commandPosition + `(?:read(?: -\w+)* -\w*[pa]|mapfile|readarray|shopt)\b`, "only bash supports this command"},
	{unquoted, commandPosition + `(?:timeout|watch|ss|nproc|sed -i|date \S*%N)\s`, "stock macOS lacks this program or option"},
	{doubleQuoted, `[^$]![^\s=(]`, "an interactive shell expands ! from its history; use single quotes"},
	{doubleQuoted, `\$\w+(?::[a-zA-Z&]|\[)`, "zsh reads a modifier or a subscript; write ${name}"},
	{doubleQuoted, `\$\{\w+(?:,|\^|\[\d)`, "this expansion differs between bash and zsh"},
	{anywhere, commandPosition + `echo [^|;\n]*\\\S`, "the echo of zsh interprets backslashes; use printf"},
}

// pasteProblems describes each rule that the commands on a Markdown page break. It also returns
// how many blocks and inline commands it has checked.
func pasteProblems(page string) (problems []string, checked int) {
	for _, match := range shellCode.FindAllStringSubmatch(page, -1) {
		code := match[3]
		if match[1] == "sh" || match[1] == "bash" {
			code = match[2]
		}
		if code == "" || strings.HasPrefix(strings.TrimSpace(code), "#!") { // a script file is not pasted
			continue
		}
		checked++
		for _, rule := range shellRules {
			visible := quotedText.ReplaceAllStringFunc(code, func(text string) string {
				if rule.scope == anywhere || rule.scope == doubleQuoted && text[0] == '"' {
					return text
				}
				return "''"
			})
			if found := regexp.MustCompile(rule.pattern).FindString(visible); found != "" {
				problems = append(problems, strings.TrimSpace(found)+": "+rule.advice+"\n"+code)
			}
		}
	}
	return problems, checked
}

func TestPages_CommandsCanBePastedIntoZsh(t *testing.T) {
	total := 0
	for page, text := range texts(t, ".md") {
		problems, checked := pasteProblems(text)
		total += checked
		for _, problem := range problems {
			t.Errorf("%s: %s", page, problem)
		}
	}
	if total < 200 {
		t.Errorf("checked only %d blocks and inline commands", total)
	}
}

func TestPages_CommandsThatCannotBePastedAreFound(t *testing.T) {
	for _, c := range []struct{ rejected, accepted string }{
		{`make lab # the student's labs`, `ls '# a' "# b" \# a#b ${#x} $#`},
		{"# List the labs.\nmake lab", "#!/bin/sh\n# List the labs.\nmake lab"},
		{"cat <<'END'\nEND\n# a", "cat <<'END'\n# a\nEND"},
		{`curl localhost/v1/log?limit=1`, `curl 'localhost/v1/log?limit=1' || [ $? -eq 7 ]`},
		{`curl --noproxy * localhost`, `ls data/*`},
		{`pip install httpx[http2]`, `[[ -f a ]]`},
		{`echo =a`, `A=b make N=1`},
		{`[ a == b ]`, `[ a = b ] && [[ a == b ]]`},
		{`leasehold serve $FLAGS`, `LEASEHOLD_SERVE_FLAGS="$FLAGS" make cluster`},
		{`status=1`, `leasehold status --path=a`},
		{`read -r -p Name: name`, `read -r name`},
		{`make && timeout 5 make lab`, `leasehold watch --timeout 5s`},
		{`sed -i s/a/b/ file`, `sed -i.bak s/a/b/ file`},
		{`echo "it's done!now"`, `echo 'done!now'; kill $!`},
		{`echo "$host:http"`, `echo "${host}:http" $host:8001`},
		{`echo "$name[1]"`, `echo "${name}[1]"`},
		{`echo ${name,,}`, `echo ${name:-a,b}`},
		{`echo "${names[0]}"`, `echo "${names[@]}"`},
		{`echo 'a\nb'`, `printf 'a\nb'`},
	} {
		for code, want := range map[string]int{c.rejected: 1, c.accepted: 0} {
			if problems, _ := pasteProblems("```sh\n" + code + "\n```\n"); len(problems) != want {
				t.Errorf("%s: found %d problems, want %d: %q", code, len(problems), want, problems)
			}
		}
	}
	if problems, _ := pasteProblems("Run `curl localhost/?a=1`, not `a # b`."); len(problems) != 1 {
		t.Errorf("inline commands: found %q, want one problem", problems)
	}
}

var (
	// curlCommand matches the arguments of curl, up to the end of the command.
	curlCommand = regexp.MustCompile("\\bcurl( (?:\\\\\n|[^|;`\n])*)")
	silent      = regexp.MustCompile(` (?:-[a-zA-Z]*s[a-zA-Z]*|--silent)\b`)
	showError   = regexp.MustCompile(` (?:-[a-zA-Z]*S[a-zA-Z]*|--show-error)\b`)
)

// silencedCurl returns the curl commands in a text that print nothing if their node is down.
func silencedCurl(text string) (commands []string) {
	for _, command := range curlCommand.FindAllString(text, -1) {
		if silent.MatchString(command) && !showError.MatchString(command) || strings.Contains(command, "2>/dev/null") {
			commands = append(commands, command)
		}
	}
	return commands
}

func TestExamples_ShowTheErrorsOfCurl(t *testing.T) {
	for file, text := range texts(t, ".md", ".sh", ".go", ".mjs", ".html", ".yaml", ".py", ".ts") {
		// The function ask in lib.sh polls nodes that may be down, and no reader sees its command.
		if strings.HasSuffix(file, "_test.go") || filepath.ToSlash(file) == "../scripts/lib.sh" {
			continue
		}
		for _, command := range silencedCurl(text) {
			t.Errorf("%s: this command hides connection errors; use -sS and keep stderr: %s", file, command)
		}
	}
	for command, want := range map[string]int{
		"curl -s a": 1, "curl -L \\\n -fs a": 1, "curl --silent a": 1, "curl a 2>/dev/null": 1,
		"curl -sSL a": 0, "curl --silent --show-error a": 0, "curl a | tr -s b": 0,
	} {
		if got := silencedCurl(command); len(got) != want {
			t.Errorf("%s: found %q, want %d commands", command, got, want)
		}
	}
}
