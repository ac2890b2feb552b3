package cli

import (
	"io"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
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

func TestDefaultServers_WarnOfAnIgnoredBasePort(t *testing.T) {
	t.Parallel()
	withCluster, empty := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(withCluster, "size"), []byte("3 9100\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ dir, port, first, want string }{
		{withCluster, "", "127.0.0.1:9101", ""},
		{withCluster, "9100", "127.0.0.1:9101", ""},
		{withCluster, "9200", "127.0.0.1:9101", "LEASEHOLD_BASE_PORT=9200 is ignored"},
		{empty, "9200", "127.0.0.1:9201", ""},
		{empty, "92OO", "127.0.0.1:8001", `invalid LEASEHOLD_BASE_PORT "92OO"`},
	} {
		var stderr output
		env := map[string]string{"LEASEHOLD_CLUSTER_DIR": c.dir, "LEASEHOLD_BASE_PORT": c.port}
		p := &program{stderr: &stderr, env: func(name string) string { return env[name] }}
		first := p.addresses(newAccess())[0]
		p.addresses(newAccess())
		warnings := stderr.String()
		if first != c.first || strings.Count(warnings, "LEASEHOLD_BASE_PORT") != min(len(c.want), 1) || !strings.Contains(warnings, c.want) {
			t.Errorf("%+v gives the first address %s and the warnings %q", c, first, warnings)
		}
	}
}

func TestEmptyFlags_NodeWarnsOnce(t *testing.T) {
	t.Parallel()
	const keys, tls = "--keys is empty", "--tls-cert is empty"
	for line, want := range map[string]string{
		"":                                 "",
		"--keys=":                          keys,
		"--keys= --insecure":               keys,
		"--tls-cert= --tls-key= --tls-ca=": tls,
		"--tls-ca= --insecure":             "--tls-ca is empty",
	} {
		s := start(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t), strings.Fields(line)...)
		s.stop(t)
		log := s.stderr.String()
		if got := strings.Count(log, " empty, so "); got != min(len(want), 1) || !strings.Contains(log, want) {
			t.Errorf("serve %s logged %d warnings about empty flags, want only %q:\n%s", line, got, want, log)
		}
	}
}

func TestCredentials_ClientWarnsOfFlagsWithoutEffect(t *testing.T) {
	t.Parallel()
	s, dir := startSingleNode(t), t.TempDir()
	issueCertificate(t, dir)
	ca := filepath.Join(dir, "ca.pem")
	const withoutTLS = "--ca is empty, so requests and API keys may be sent without TLS"
	for _, c := range []struct{ line, key, ca, want string }{
		{line: "list"},
		{line: "list --key-file="},
		{line: "list --key-file=", key: "k", want: "--key-file is empty, so the API key in LEASEHOLD_KEY is used"},
		{line: "list --ca=", want: withoutTLS},
		{line: "inspect --ca= --data " + strconv.Quote(s.data), want: withoutTLS},
		{line: "list --ca= --timeout 1ms --server https://" + s.address, want: "--ca is empty, so all CAs of this system are trusted"},
		{line: "list --ca= --timeout 1ms", ca: ca},
		{line: "list --ca " + strconv.Quote(ca) + " --server HTTP://" + s.address, want: "--ca is ignored for HTTP://" + s.address},
		{line: "list --ca " + strconv.Quote(ca) + " --timeout 1ms"},
		{line: "list --server http://" + s.address, ca: ca},
	} {
		env := map[string]string{serversVariable: s.address, keyVariable: c.key, caVariable: c.ca}
		var stderr output
		code := Run(t.Context(), splitLine("leasehold "+c.line), io.Discard, &stderr, func(name string) string { return env[name] })
		if got := strings.Count(stderr.String(), "warning"); got != min(len(c.want), 1) || !strings.Contains(stderr.String(), c.want) {
			t.Errorf("%+v printed %q, want only that warning", c, stderr.String())
		}
		if code != exitDone && !strings.Contains(c.line, "--timeout") {
			t.Errorf("%+v exited with %d, want 0", c, code)
		}
	}
}
