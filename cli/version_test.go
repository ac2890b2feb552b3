package cli

import (
	"net/http"
	"runtime/debug"
	"testing"

	"leasehold/httpapi/wire"
)

// A program that was not built as a release, as by go install, names the commit that Go
// knows, if it does.
func TestVersionOf(t *testing.T) {
	t.Parallel()
	const commit = "v0.0.0-20261222224537-b5ee4bfaad5d"
	for _, tt := range []struct{ released, built, want string }{
		{"v1.2.0", commit, "v1.2.0"},
		{"", commit, commit},
		{"", "(devel)", "dev"},
		{"", "", "dev"},
	} {
		if got := versionOf(tt.released, &debug.BuildInfo{Main: debug.Module{Version: tt.built}}); got != tt.want {
			t.Errorf("released as %q and built from %q it is %q, want %q", tt.released, tt.built, got, tt.want)
		}
	}
}

// The program's own version needs no server; those of servers are asked for by name.
func TestRun_Version(t *testing.T) {
	t.Parallel()
	run(t, dead(t), "version").expect(t, exitDone, "leasehold dev go1", "")
	run(t, dead(t), "version", "--json").expect(t, exitDone, `{"version":"dev","go":"go1`, "")
	server := handle(t, func(w http.ResponseWriter, _ *http.Request) { answer(w, 200, wire.Version{Version: "v9", Go: "go9"}) })
	run(t, dead(t), "version", "--server", server).expect(t, exitDone, server+" v9 go9\n", "")
}
