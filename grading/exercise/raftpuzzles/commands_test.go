package raftpuzzles

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The tests in examples/exercises/solutions replay solutions and near misses on real nodes.

// read saves a file, and describes the commands that the check finds in it.
func read(t *testing.T, text string) (string, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "commands.txt")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := readSolution(file)
	var all []string
	for _, c := range slices.Concat(s.attempts()...) {
		if c.typo != "" {
			err = cmp.Or[error](err, lineError{c.line, string(c.typo)})
		}
		text := strings.Join(c.args, " ")
		if c.lasts > 0 {
			text += " --for " + c.lasts.String()
		} else if c.request != nil {
			text = fmt.Sprint(*c.request)
		} else if c.sleep > 0 {
			text = "sleep " + c.sleep.String()
		}
		all = append(all, strings.TrimSpace(strings.Join(c.nodes, ",")+" "+text))
	}
	return strings.Join(all, "; "), cmp.Or(err, s.invalid)
}

func TestReadCommands_AcceptsCommandsAsTheyArePrinted(t *testing.T) {
	for text, want := range map[string]string{
		"timeout n1 # a comment \\\nsleep 5\nheal":      "cluster timeout n1; sleep 5s; cluster heal",
		"make stop\nmake wipe\nstart":                   "",
		"timeout n1":                                    "cluster timeout n1",
		"$ ./scripts/cluster.sh limit n1 4 n2,n3 # why": "cluster limit n1 4 n2,n3",
		"LEASEHOLD_CLUSTER_DIR='/a b' bin/leasehold cluster kill leader follower":  "cluster kill leader follower",
		`$env:LEASEHOLD_CLUSTER_DIR='C:\a'; .\bin\leasehold.exe cluster heal`:      "cluster heal",
		"make build wipe\nscripts/cluster.sh start 5 --manual\nmake status\nheal":  "cluster start 5 --manual; cluster heal",
		"leasehold fault cut --peers n2 --for 5s --server 127.0.0.1:9003; sleep 6": "n3 fault cut --peers n2 --for 5s; sleep 6s",
		"leasehold fault cut --for 1s --server 127.0.0.1:9003":                     "n3 fault cut",
		"kill n1\nstop\nsleep 1\nwipe\nstart 5 --manual":                           "cluster kill n1; cluster stop; sleep 1s",
		"leasehold fault heal f2 --server=https://example.org/nodes/n4":            "n4 fault heal f2",
		"leasehold fault heal": "cluster heal",
		"leasehold fault -index=04 entry-limit --for 1h --ca x --peers n2 --peers n3 --server a:8001":      "n1 fault entry-limit --peers n2 --peers n3 --index 04",
		"leasehold fault --server a:8001,a:8002 heal --server a:8003":                                      "n1,n2,n3 fault heal",
		"leasehold fault --json; leasehold fault --json list; leasehold fault cut -h":                      "",
		`curl -sS localhost:8100/nodes/n2/v1/acquire -d '{"holder":"#'\''$"}' &`:                           `n2 {POST /v1/acquire {"holder":"#'$"} false 0}`,
		"curl -sSL --noproxy '*' http://127.0.0.1:8001/v1/release \\\n  -d {}":                             "n1 {POST /v1/release {} true 0}",
		"curl -sLm1.5 -XPOST 127.0.0.1:8100/v1/acquire -d'{\n\"a\":1\n}' 2>&1 | jq .code":                  `leader {POST /v1/acquire {"a":1} true 1500000000}`,
		"make stop wipe && start 5 --manual; pause n1 30 >/dev/null || true":                               "cluster start 5 --manual; cluster pause n1 30",
		"kill n1\nmake wipe\nkill n2\nmake wipe\nstart 5 --manual":                                         "cluster kill n1; cluster stop; cluster kill n2; cluster stop",
		"kill n1\nwipe\necho $?\ncurl 127.0.0.1:8001/v1/release\\\n  -d {}":                                "cluster kill n1; n1 {POST /v1/release {} false 0}",
		"sleep 0.5; sleep 2s; sleep 1m; heal":                                                              "sleep 500ms; sleep 2s; sleep 1m0s; cluster heal",
		"clear; cd ..; echo 'heal'; make build status; make exercise N=5":                                  "",
		"bin/leasehold get a\nLEASEHOLD_SERVER=x leasehold members\nleasehold register get a":              "",
		"curl --retry 3 example.org/metrics | grep -c raft > out.txt\ncurl -X GET 127.0.0.1:8001/v1/trace": "",
		"curl -X POST 127.0.0.1:8005/v1/timeout":                                                           "n5 {POST /v1/timeout  false 0}",
	} {
		if got, err := read(t, text); got != want || err != nil {
			t.Errorf("%s\ngot %q and the error %v, want %q", text, got, err, want)
		}
	}
}

func TestReadCommands_IgnoresHowAnEditorSavesTheFile(t *testing.T) {
	const plain = "# a comment\ntimeout n1\ncurl 127.0.0.1:8001/v1/acquire \\\n -d {}\nheal\n"
	want, err := read(t, plain)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"CRLF":                strings.ReplaceAll(plain, "\n", "\r\n"),
		"CR":                  strings.ReplaceAll(plain, "\n", "\r"),
		"byte-order mark":     "\ufeff" + plain,
		"UTF-16":              "\xff\xfe" + strings.Join(strings.Split(plain, ""), "\x00") + "\x00",
		"empty lines":         "\n \n" + strings.ReplaceAll(plain, "n1\n", "n1\n\n") + "\n",
		"trailing spaces":     strings.ReplaceAll(plain, "\n", " \t\n"),
		"non-breaking spaces": strings.ReplaceAll(plain, " ", "\u00a0"),
		"no last line end":    strings.TrimSpace(plain),
	} {
		if got, err := read(t, text); got != want || err != nil {
			t.Errorf("%s: got %q and the error %v, want %q", name, got, err, want)
		}
	}
}

func TestReadCommands_NamesTheLineAndTheCause(t *testing.T) {
	for line, want := range map[string]string{
		"timeout one":                 `"one" is not a node`,
		"limit n1 n2":                 `"n2" is not a log index`,
		"pause n1 5s":                 "number of seconds",
		"restart --no-manual":         "in manual mode",
		"make cluster":                `the make target "cluster"`,
		"and n1 isn't a majority":     "begin it with #",
		"sleep 1h":                    "at most 120 seconds",
		"sleep -1":                    "not a duration",
		"leasehold members remove n1": `command "members"`,
		"rm -r data":                  `cannot replay "rm"`,
		"timeout $(echo n1)":          "no shell runs this file",
		"timeout $N":                  "no shell runs this file",
		"echo \"$(heal)\"":            "no shell runs this file",
		"cluster.sh timout n1":        "not a cluster command",
		"cluster.sh add":              `cannot replay "add"`,
		"echo heal | sh":              `cannot replay "sh"`,
		"heal || heal":                "cannot follow ||",
		"LEASEHOLD_SERVER=x leasehold fault heal": "with --server",
		"leasehold acquire a":                     "with curl",
		"leasehold fault disk_full":               "only cut, entry_limit and heal",
		"leasehold fault --schedule x":            "only cut, entry_limit and heal",
		"leasehold fault cut --for 1h":            "select it with --server",
		"leasehold fault cut --server a:8001":     "needs the flag --for",
		"leasehold fault cut --for 5":             "from 1ms to 24h",
		"leasehold fault heal --for 1h":           "no flag --for",
		"leasehold fault cut --peers n2\x00":      "null character",
		"leasehold fault cut --nosuch":            "not defined: --nosuch",
		"leasehold fault heal -- --ca=x":          "unexpected argument",
		"leasehold fault cut --peers n2,clients":  "a cut from the clients",
		"leasehold --json get a":                  "goes after the command",
		"curl example.org/v1/acquire -d {}":       "does not name one node",
		"curl 127.0.0.1:8001/v1/control -d {}":    `requests to "/v1/control"`,
		"curl 127.0.0.1:8001/v1/renew -d @x":      "reads no other file",
		"curl 127.0.0.1:8001/v1/log -d '{":        "is not closed",
		"curl 127.0.0.1:8001/v1/log -d ‘{}’":      "your editor",
	} {
		_, err := read(t, "heal\r\n\r\n"+line)
		if err == nil || !strings.HasPrefix(err.Error(), "line 3: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot the error %v, want line 3 and %q", line, err, want)
		}
	}
}

func TestReadCommands_RefusesWhatItCannotReplay(t *testing.T) {
	if _, err := read(t, strings.Repeat("heal\n# a comment\nsleep 0.5\n", maxCommands)); err != nil {
		t.Errorf("%d commands were refused: %v", maxCommands, err)
	}
	for want, text := range map[string]string{
		"line 201: a file may have at most 200 commands": strings.Repeat("heal\n", maxCommands+1),
		"at most 8 KiB":       "curl " + strings.Repeat("-dx ", 60_000),
		"larger than 256 KiB": strings.Repeat("#", maxFileSize+1),
	} {
		if _, err := read(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
}

func TestParseSolution_SeparatesTheAnswerFromTheCommands(t *testing.T) {
	const question = "# Your answer to the puzzle's question:"
	const prose = "stop means that n1 can't commit,\nmake “sure” of it (5.4); start n2\n\nwait for a majority\ncurl doesn't retry\ntimeout n2 deposes it\n" +
		"scripts/cluster.sh heal lets it commit\ncurl 127.0.0.1:8001/v1/acquire got\n504 outcome_unknown"
	for text, want := range map[string]string{
		"# Goal: x\n# why\nheal\n# done\n\n" + question + "\n#\n":              "",
		"# Goal: x\nheal\n# 200 OK, token 4\nbin/leasehold get a":              "",
		"heal\n" + question + "\n# A majority,\nand n1 has none.":              "A majority,\nand n1 has none.",
		"heal\n" + question + " A majority.\n#":                                "A majority.",
		"heal\nMy answer: it's a majority":                                     "it's a majority",
		"# why\nheal\n# A majority,\nand n1 has none.":                         "A majority,\nand n1 has none.",
		"# answer from n1\nheal\n" + question:                                  "",
		"heal\n" + question + "\nMy answer is 5.3: see\n# 504 outcome_unknown": "My answer is 5.3: see\n504 outcome_unknown",
		"heal\n# Answer: A majority.\n" + question:                             "A majority.",
		"heal\ncurl x -d '{\n" + question + "\n# A majority.":                  "A majority.",
		question + "\nheal\nbin/leasehold release a\n" + question:              "",
		question + "\n# A majority.\nheal\n# no response":                      "A majority.",
		"heal\n" + question + "\n" + prose:                                     prose,
	} {
		if s, err := parseSolution(text); s.answer != want || len(s.commands) != 1 || err != nil {
			t.Errorf("%s\ngot %+v, want one command and the answer %q", text, s, want)
		}
	}
}

func TestParseSolution_KeepsAnAnswerThatBeginsLikeACommand(t *testing.T) {
	const answer = "leasehold fault cut isolates the old leader."
	if s, err := parseSolution("heal\n" + answer); s.answer != answer || err != nil {
		t.Errorf("got the answer %q and the error %v, want %q", s.answer, err, answer)
	}
}

func TestParseSolution_StopsOnlyAtALineWhoseEffectIsUnknown(t *testing.T) {
	for line, want := range map[string]bool{
		"scripts/cluster.sh stauts":                      false,
		"# Answer:\nNobody can (ever) end it.":           false,
		"for i in 1 2; do heal; done":                    true,
		"timeout 5 curl 127.0.0.1:8001/v1/release -d {}": true,
		"sleep $T": true,
		"sleep 1h": true,
	} {
		s, _ := parseSolution("heal\n" + line + "\nkill n1")
		if stopped := s.invalid != nil && len(s.commands) == 1; stopped != want {
			t.Errorf("%s\ngot %+v, want the commands to end at that line: %v", line, s, want)
		}
	}
}
