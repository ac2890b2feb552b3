package main

import (
	"testing"
	"testing/fstest"
)

func TestLintPublic_RejectsOnlyNewImportablePackages(t *testing.T) {
	for _, tc := range []struct {
		file, pkg string
		findings  int
	}{
		{"helpers/a.go", "helpers", 1},
		{"lease/helpers/a_windows.go", "helpers", 1},
		{"internals/a.go", "internals", 1},
		{"examples/helpers/a.go", "helpers", 1},
		{"docs/a.go", "docs", 1},
		{"docs/a_test.go", "docs", 0},
		{"lease/a.go", "lease", 0},
		{"lease/testdata/a.go", "a", 0},
		{"cli/internal/helpers/a.go", "helpers", 0},
		{"scripts/tool/a.go", "main", 0},
	} {
		got, err := lintPublic(fstest.MapFS{"examples/go.mod": {}, tc.file: {Data: []byte("package " + tc.pkg)}})
		if err != nil || len(got) != tc.findings {
			t.Errorf("%s: got %q, %v, want %d findings", tc.file, got, err, tc.findings)
		}
	}
}
