package raftpuzzles

import (
	"fmt"
	"os"
	"path/filepath"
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
	commands, err := readCommands(file)
	var all []string
	for _, c := range commands {
		text := strings.Join(c.args, " ")
		if c.request != nil {
			text = fmt.Sprint(*c.request)
		}
		all = append(all, strings.TrimSpace(c.node+" "+text))
	}
	return strings.Join(all, "; "), err
}

func TestReadCommands_AcceptsCommandsAsTheyArePrinted(t *testing.T) {
	for text, want := range map[string]string{
		"timeout n1 # a comment \\\nsleep 5\nheal":      "cluster timeout n1; cluster heal",
		"make stop\nmake wipe\nstart":                   "cluster stop; cluster start",
		"timeout n1":                                    "cluster timeout n1",
		"$ ./scripts/cluster.sh limit n1 4 n2,n3 # why": "cluster limit n1 4 n2,n3",
		"LEASEHOLD_CLUSTER_DIR='/a b' bin/leasehold cluster kill leader follower": "cluster kill leader follower",
		`$env:LEASEHOLD_CLUSTER_DIR='C:\a'; .\bin\leasehold.exe cluster heal`:     "cluster heal",
		"make build wipe\nscripts/cluster.sh start 5 --manual\nmake status":       "cluster start 5 --manual",
		"leasehold fault cut --peers n2 --for 5s --server 127.0.0.1:9003":         "n3 fault cut --for 24h --peers n2",
		"leasehold fault heal f2 --server=https://example.org/nodes/n4":           "n4 fault heal f2",
		"leasehold fault heal": "cluster heal",
		`curl -sS localhost:8100/nodes/n2/v1/acquire -d '{"holder":"#'\''$"}' &`: `n2 {POST /v1/acquire {"holder":"#'$"} false}`,
		"curl -sSL --noproxy '*' http://127.0.0.1:8001/v1/release \\\n  -d {}":   "n1 {POST /v1/release {} true}",
		`curl "127.0.0.1:8100/v1/leases/a/b?consistency=stale"`:                  "leader {GET /v1/leases/a/b?consistency=stale  true}",
		"curl -X POST 127.0.0.1:8005/v1/timeout":                                 "n5 {POST /v1/timeout  false}",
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
		"timeout n6":          `"n6" is not a node`,
		"limit n1 n2":         `"n2" is not a log index`,
		"pause n1 5":          `"5" is not a node`,
		"restart --no-manual": `"--no-manual" is not a node`,
		"make wipe":           `cannot replay "wipe"`,
		"rm -r data":          `cannot replay "rm"`,
		"timeout $(echo n1)":  "no shell runs this file",
		"heal; heal":          "must be one command",
		"heal && heal":        "must be one command",
		"LEASEHOLD_SERVER=x leasehold fault heal": "with --server",
		"leasehold acquire a":                     "with curl",
		"leasehold fault disk_full":               "only cut, entry_limit and heal",
		"leasehold fault cut":                     "select it with --server",
		"leasehold fault cut --ca x":              `flag "--ca"`,
		"curl example.org/v1/acquire":             "does not name one node",
		"curl 127.0.0.1:8001/v1/control":          `requests to "/v1/control"`,
		"curl 127.0.0.1:8001/v1/log -d @x":        "reads no other file",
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
	if _, err := read(t, strings.Repeat("heal\n# a comment\n", maxCommands)); err != nil {
		t.Errorf("%d commands were refused: %v", maxCommands, err)
	}
	for want, text := range map[string]string{
		"line 201: a file may have at most 200 commands": strings.Repeat("heal\n", maxCommands+1),
		"larger than 256 KiB":                            strings.Repeat("#", maxFileSize+1),
		"UTF-16":                                         "\xff\xfeh\x00",
	} {
		if _, err := read(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
}
