package scripts_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLab_MachineFails_NamesTheErrorAndKeepsTheSavedResult(t *testing.T) {
	c := newCluster(t)
	cannotServe := filepath.Join(t.TempDir(), "leasehold")
	if err := os.WriteFile(cannotServe, []byte("#!/bin/sh\necho no space left >&2; exit 1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ lab, variable, cause string }{
		{"00-hello-quorum", "LEASEHOLD=" + cannotServe, "no space left"},
		{"00-hello-quorum", "TMPDIR=" + cannotServe, "mktemp"},
		{"07-redis", "GOCACHE=off", "GOCACHE=off"},
		{"12-zombie", "GOCACHE=off", "GOCACHE=off"},
		{"14-be-the-tester", "GOCACHE=off", "GOCACHE=off"},
	} {
		const passed = `{"verdict":"passed"}`
		results := t.TempDir()
		saved := filepath.Join(results, tt.lab+".no-protection.json")
		if err := os.WriteFile(saved, []byte(passed), 0o600); err != nil {
			t.Fatal(err)
		}
		r := c.run(t, "env", "LEASEHOLD_LAB_RESULTS="+results, tt.variable, "labs/"+tt.lab+".sh", "--yes", "--no-protection", "--json")
		r.expect(t, 3, tt.cause)
		if text, err := os.ReadFile(saved); string(text) != passed || strings.Contains(r.text, `"verdict":"failed"`) {
			t.Errorf("lab %s with %s saved %q (%v), want no verdict:\n%s", tt.lab, tt.variable, text, err, r.text)
		}
	}
}

func TestRedisLab_FailsForAMisspelledImportButNotForAFailedDownload(t *testing.T) {
	t.Parallel()
	const program = "package main\n\nfunc main() {}\n"
	for library, code := range map[string]int{"strngs": 1, "example.com/absnt": 1, "example.com/absent": 3} {
		files := map[string]string{
			"examples/go.mod":               "module m\ngo 1.21\n",
			"examples/redis-server/main.go": program,
			"examples/batch-sync/main.go":   program,
			"examples/batch-sync/edited.go": "package main\n\nimport _ \"" + library + "\"\n",
		}
		if library == "example.com/absent" {
			files["examples/go.mod"] += "require example.com/absent v1.0.0\n"
			files["examples/go.sum"] = "example.com/absent v1.0.0 h1:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n"
		}
		cloneWith(t, files).run(t, "env", "GOPROXY=off", "scripts/lab.sh", "7", "--yes").expect(t, code, "edited.go")
	}
}

func TestLab_UnexpectedResultOnAHealthyMachine_Fails(t *testing.T) {
	c := newCluster(t)
	const lab = "#!/usr/bin/env bash\nset -euo pipefail\nsource scripts/labs/lib.sh\nbegin_lab --yes\nlab_cluster 3\nexpect 'the sum' 2 3\n"
	s := cloneWith(t, map[string]string{"scripts/labs/99-wrong.sh": lab, filepath.Join("docs", "labs", "99-wrong.md"): ""})
	s.env = append(s.env, c.env...)
	s.run(t, "scripts/lab.sh", "99").expect(t, 1, "NOT AS EXPECTED: the sum")
	s.run(t, "cat", "data/labs/99-wrong.json", "data/labs/99-wrong.log").expect(t, 0, `"verdict":"failed"`, "n3.log")
	if got := c.running(t); got != 0 {
		t.Errorf("%d nodes are still running, want 0", got)
	}
}
