package cli

import (
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	urfave "github.com/urfave/cli/v2"

	"leasehold/cli/internal/clusterctl"
	"leasehold/client"
	"leasehold/httpapi/wire"
)

func TestClusterID_CommandsUseThatClusterOnly(t *testing.T) {
	t.Parallel()
	s := start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t))
	status, err := s.api(t).Status(t.Context(), s.address)
	if err != nil {
		t.Fatal(err)
	}
	node := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.address})
	runUntilTimeout(t, node.ServeHTTP, "acquire", "--cluster-id", "other", "--timeout", "300ms", "jobs/a").expect(t, exitUnavailable, "", status.ClusterID)
	run(t, s.address, "acquire", "--cluster-id", "", "jobs/a").expect(t, exitUsage, "", "leasehold acquire: --cluster-id is empty")
	run(t, s.address, "acquire", "--cluster-id", status.ClusterID, "jobs/a").expect(t, exitDone, "token       4", "")
}

// runIn runs a command line with these environment variables.
func runIn(t *testing.T, env map[string]string, line string) result {
	var stdout, stderr output
	code := Run(t.Context(), splitLine("leasehold "+line), &stdout, &stderr, func(name string) string { return env[name] })
	return result{code: code, stdout: stdout.String(), stderr: stderr.String()}
}

func TestDefaultServers_AreNotUsedAgainstAVariable(t *testing.T) {
	t.Parallel()
	withCluster, empty := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(withCluster, "size"), []byte("3 9100\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ dir, port, want string }{
		{withCluster, "9200", "LEASEHOLD_BASE_PORT is 9200"},
		{empty, "9200", "there is no cluster in"},
		{empty, "92OO", `invalid LEASEHOLD_BASE_PORT "92OO"`},
	} {
		env := map[string]string{"LEASEHOLD_CLUSTER_DIR": c.dir, "LEASEHOLD_BASE_PORT": c.port}
		runIn(t, env, "list --timeout 1ms").expect(t, exitError, "", c.want)
	}
}

func TestServers_MustBelongToTheClusterOfAJobUnlessAFlagNamesThem(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ line, servers, want string }{
		{line: "list", want: "of-job"},
		{line: "list --cluster-id stated", want: "stated"},
		{line: "list --server 127.0.0.1:1"},
		{line: "list --server 127.0.0.1:1", servers: "127.0.0.1:2"},
		{line: "list", servers: "127.0.0.1:1", want: "of-job"},
	} {
		env := map[string]string{"LEASEHOLD_CLUSTER_ID": "\ufeffof-job\r\n", serversVariable: c.servers}
		p, a := &program{env: func(name string) string { return env[name] }}, newAccess()
		if !strings.Contains(c.line, "--server") && c.servers == "" {
			p.defaults = &clusterctl.Servers{Addresses: []string{"127.0.0.1:1"}} // whatever runs on this machine
		}
		var cfg client.Config
		list := &urfave.Command{Name: "list", Flags: a.flags(), Action: func(c *urfave.Context) (err error) {
			cfg, err = p.config(c, a)
			return err
		}}
		err := (&urfave.App{Commands: []*urfave.Command{list}}).Run(splitLine("leasehold " + c.line))
		if err != nil || cfg.ClusterID != c.want {
			t.Errorf("%+v requires the cluster %q, with the error %v", c, cfg.ClusterID, err)
		}
	}
}

func TestJob_DoesNotUseTheClusterOfInheritedServers(t *testing.T) {
	t.Parallel()
	inherited := start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t), "--lab")
	env := map[string]string{serversVariable: inherited.address, "LEASEHOLD_CLUSTER_ID": "of-job"}
	for _, line := range []string{
		"register put --timeout 300ms --token 1 result x", "acquire --timeout 300ms a", "get --timeout 300ms a", "status", "fault heal",
		"log-level debug", "snapshot save --timeout 300ms -", "bench --timeout 300ms", "stopwatch --timeout 300ms", "gateway --bind " + inherited.address,
	} {
		got := runIn(t, env, line)
		if got.code == exitDone || !strings.Contains(got.stderr, serversVariable) || !strings.Contains(got.stderr, "LEASEHOLD_CLUSTER_ID") {
			t.Errorf("%s gave %+v, want a refusal that names both variables", line, got)
		}
	}
	run(t, inherited.address, "acquire", "a").expect(t, exitDone, "token       4", "") // the log has no other entry
}

func TestEmptyProtection_IsAUsageError(t *testing.T) {
	t.Parallel()
	// The data directory is invalid too, so that no node starts if the flag is accepted.
	const serve = "serve --id n1 --address 127.0.0.1:1 --data= --insecure"
	for command, flags := range map[string][]string{
		serve:                             {"keys", "tls-cert", "tls-key", "tls-ca"},
		"list --timeout 1ms":              {"ca", "key-file", "cluster-id"},
		"members --timeout 1ms remove n1": {"ca", "key-file"},
		"inspect --data missing":          {"ca", "key-file"},
		"gateway --bind invalid":          {"ca"},
	} {
		for _, flag := range flags {
			expectLine(t, "127.0.0.1:1", command+" --"+flag+"=", exitUsage, "", "--"+flag+" is empty")
		}
	}
}

// Linux connects 0.0.0.0 to this machine, but the address does not count as loopback.
func TestCommands_SendAKeyWithoutTLSOnlyOnRequest(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("needs an address of this machine that is not loopback")
	}
	dir := t.TempDir()
	issueCertificate(t, dir)
	ca := filepath.Join(dir, "ca.pem")
	var keysSeen atomic.Int64
	local := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(wire.KeyHeader) != "" {
			keysSeen.Add(1)
		}
		newFakeNode().ServeHTTP(w, r)
	})
	local = withoutScheme(local)
	remote := strings.Replace(local, "127.0.0.1", "0.0.0.0", 1)
	for _, c := range []struct{ servers, ca, refusal string }{
		{servers: remote, refusal: remote + " without TLS; use no key"},
		{servers: local + "," + remote, refusal: remote + " without TLS; use no key"},
		{servers: "http://" + remote, ca: ca, refusal: "use no key and no CA"},
		{servers: "http://" + remote},
		{servers: local},
		{servers: "http://" + local, ca: ca},
	} {
		env := map[string]string{serversVariable: c.servers, keyVariable: "secret", caVariable: c.ca}
		got := runIn(t, env, "get a")
		if isSent := keysSeen.Swap(0) > 0; isSent != (c.refusal == "") || !strings.Contains(got.stderr, c.refusal) {
			t.Errorf("%+v: the key was sent: %v, and the command printed %q", c, isSent, got.stderr)
		}
	}
	run(t, "http://"+remote, "get", "--ca", ca, "a").expect(t, exitUsage, "", "although a CA is set")
}

func TestInspect_TakesTheSchemeFromTheServersVariable(t *testing.T) {
	t.Parallel()
	s := startSingleNode(t)
	line := "inspect --data " + strconv.Quote(s.data)
	runIn(t, map[string]string{serversVariable: "https://" + s.address}, line).expect(t, exitUnavailable, "", "the server has no TLS")
	runIn(t, map[string]string{serversVariable: "http://" + s.address}, line).expect(t, exitDone, "read from the running node", "")
}

func TestMessages_DoNotShowAMisplacedKey(t *testing.T) {
	t.Parallel()
	keys := strconv.Quote(filepath.Join(t.TempDir(), "node.keys"))
	key := strings.TrimSpace(runIn(t, nil, "key --keys "+keys+" operator admin").stdout)
	_, secret, _ := strings.Cut(key, ".")
	serve := "serve --id n1 --address 127.0.0.1:1 --data " + strconv.Quote(t.TempDir())
	run(t, "127.0.0.1:1", "list", key+"LONGER").expect(t, exitUsage, "", "operator.[redacted]\"")
	for _, line := range []string{
		"list --server https://operator:KEY@127.0.0.1:1", "list --server 127.0.0.1:1/?key=KEY", "list --server KEY",
		"list --key-file KEY", "list --ca KEY", "list KEY", "list --timeout KEY", "cluster KEY",
		serve + " --join https://operator:KEY@127.0.0.1:2", serve + " --keys KEY",
	} {
		got := run(t, "127.0.0.1:1", splitLine(strings.ReplaceAll(line, "KEY", key))...)
		if got.code == exitDone || got.stderr == "" || strings.Contains(got.stdout+got.stderr, secret) {
			t.Errorf("%s exited with %d and printed %q; want an error without the key", line, got.code, got.stdout+got.stderr)
		}
	}
}
