package cli

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
)

// addKey adds an API key to the key file with "leasehold key". It returns the new key, and a file
// that contains it.
func addKey(t *testing.T, keys string, line ...string) (file, secret string) {
	t.Helper()
	r := run(t, "", append([]string{"key", "--keys", keys}, line...)...)
	r.expect(t, exitDone, line[0]+".", "")
	file = filepath.Join(t.TempDir(), line[0])
	if err := os.WriteFile(file, []byte(r.stdout), 0o600); err != nil {
		t.Fatal(err)
	}
	return file, strings.TrimSpace(r.stdout)
}

// A node with a key file requires a key with sufficient permissions. Its log names the key of an
// admin request, but never contains the secret.
func TestKeys_AreEnforcedAndNeverLogged(t *testing.T) {
	t.Parallel()
	keys := filepath.Join(t.TempDir(), "keys")
	nightly, secret := addKey(t, keys, "nightly", "write", "jobs/")
	ops, _ := addKey(t, keys, "ops", "admin")
	unknown, _ := addKey(t, filepath.Join(t.TempDir(), "other keys"), "unknown", "read")
	s := start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t), "--keys", keys, "--log-level", "trace")
	for _, tt := range []struct {
		line           string
		code           int
		stdout, stderr string
	}{
		{"list", exitError, "", "unauthenticated: this node requires an API key; send the key in the header X-Leasehold-Key\npass an API key with --key-file or LEASEHOLD_KEY\n"},
		{"list --key-file " + strconv.Quote(unknown), exitError, "", "is unknown\nthe API key that was read from " + unknown + " was sent and refused;"},
		{"status", exitError, "refuses", "unauthenticated: "},
		{"list --key-file " + strconv.Quote(keys), exitUsage, "", "has several lines"},
		{"list --key-file none", exitUsage, "", "--key-file: open none"},
		{"acquire --holder w1 --key-file " + strconv.Quote(nightly) + " jobs/a", exitDone, "token       4\n", ""},
		{"acquire --key-file " + strconv.Quote(nightly) + " other/a", exitError, "", "forbidden: the API key does not allow this request: key nightly has the permission \"write jobs/\", which does not cover the name other/a\n"},
		{"revoke --token 4 --reason x --key-file " + strconv.Quote(nightly) + " jobs/a", exitError, "", "but this endpoint needs the role admin\n"},
		{"revoke --token 4 --reason x --key-file " + strconv.Quote(ops) + " jobs/a", exitDone, "revoked", ""},
		{"renew --holder w1 --token 4 --key-file " + strconv.Quote(nightly) + " jobs/a", exitLost, "", "x (by ops)"},
		{"bench --clients 1 --duration TIME --warmup 0s --key-file " + strconv.Quote(ops), exitDone, "ops/s", ""},
		{"stopwatch --for TIME --key-file " + strconv.Quote(ops), exitDone, "leads in term", ""},
		{"inspect --limit 4 --data " + strconv.Quote(s.data) + " --key-file " + strconv.Quote(nightly), exitDone, "read from the running node", ""},
	} {
		expectLine(t, s.address, tt.line, tt.code, tt.stdout, tt.stderr)
	}
	_, random, _ := strings.Cut(secret, ".")
	if log := s.stderr.String(); strings.Contains(log, random) || !strings.Contains(log, "admin: call=revoke key=ops from=127.0.0.1 name=jobs/a") {
		t.Errorf("the node's log must record the revoke and must not contain the secret:\n%s", log)
	}
}

func TestKeys_OnlyANodeWithTheSameKeysJoins(t *testing.T) {
	t.Parallel()
	keys := filepath.Join(t.TempDir(), "keys")
	ops, _ := addKey(t, keys, "ops", "admin")
	n1 := start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t), "--keys", keys)
	join := func(id string, flags ...string) *server {
		address := unusedAddress(t)
		return startAsync(t, filepath.Join(t.TempDir(), "data"), address, append(flags, "--id", id, "--cluster", id+"="+address, "--join", n1.address)...)
	}
	stranger := join("stranger")
	stranger.until(t, "it is refused", func() bool { return strings.Contains(stranger.stderr.String(), "this cluster uses API keys") })
	n2 := join("n2", "--keys", keys)
	members := func() string { return run(t, n1.address, "members", "--key-file", ops).stdout }
	n2.until(t, "it has joined", func() bool { return strings.Contains(members(), n2.address) })
	if got := members(); strings.Contains(got, "stranger") {
		t.Errorf("a node without the keys became a member:\n%s", got)
	}
}

func TestKey_CreatesAPrivateFile(t *testing.T) {
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("a file inherits the permissions of its directory")
	}
	keys := filepath.Join(t.TempDir(), "node.keys")
	for i, want := range []os.FileMode{0o600, 0o640} { // an existing file keeps its mode
		addKey(t, keys, "key"+strconv.Itoa(i), "admin")
		if info, err := os.Stat(keys); err != nil || info.Mode() != want {
			t.Fatalf("after key %d, the file is %+v, %v; want the mode %v", i, info, err, want)
		}
		if err := os.Chmod(keys, 0o640); err != nil {
			t.Fatal(err)
		}
	}
}
