package cli

import (
	"net/http"
	"runtime/debug"
	"testing"

	"leasehold/httpapi/wire"
)

// A build without a release version, such as one from go install, reports the module version that
// Go recorded. If there is none, it reports "dev".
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
			t.Errorf("with the release %q and the module version %q, got %q, want %q", tt.released, tt.built, got, tt.want)
		}
		replaced := debug.Module{Version: "v0.0.0", Replace: &debug.Module{Version: tt.built}}
		if got := versionOf(tt.released, &debug.BuildInfo{Main: replaced}); got != tt.want {
			t.Errorf("with the release %q and a replacement of version %q, got %q, want %q", tt.released, tt.built, got, tt.want)
		}
	}
}

// Version prints the program's own version without contacting a server. It queries a server only if
// --server is given.
func TestRun_Version(t *testing.T) {
	t.Parallel()
	run(t, unusedAddress(t), "version").expect(t, exitDone, "leasehold dev go1", "")
	run(t, unusedAddress(t), "version", "--json").expect(t, exitDone, `{"version":"dev","go":"go1`, "")
	server := fakeServer(t, func(w http.ResponseWriter, _ *http.Request) { respond(w, 200, wire.Version{Version: "v9", Go: "go9"}) })
	run(t, unusedAddress(t), "version", "--server", server).expect(t, exitDone, server+" v9 go9\n", "")
}
