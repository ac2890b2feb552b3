package cli

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/client"
	"leasehold/cluster"
	"leasehold/cluster/metrics"
	"leasehold/httpapi/wire"
	"leasehold/transport/certs"
	"leasehold/transport/memory"
)

// issueCertificate creates a certificate with "leasehold cert". It returns the flags for a node
// that uses the certificate, and a TLS configuration for a client that trusts it.
func issueCertificate(t *testing.T, dir string) (flags []string, trusting *tls.Config) {
	t.Helper()
	cert := filepath.Join(dir, "127.0.0.1.pem")
	run(t, "", "cert", "--out", dir, "127.0.0.1").expect(t, exitDone, cert+"\n", "")
	ca := filepath.Join(dir, "ca.pem")
	var cfg client.Config
	var err error
	if cfg.TLS, err = (&credentials{ca: ca}).readCA(t.Context(), func(string) string { return "" }); err != nil {
		t.Fatal(err)
	}
	return []string{"--tls-cert", cert, "--tls-key", strings.TrimSuffix(cert, ".pem") + "-key.pem", "--tls-ca", ca}, cfg.TLS
}

// With --ca, commands can reach a node that uses TLS. Without it, the error says what is missing.
func TestTLS_CommandsNeedTheCA(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	flags, _ := issueCertificate(t, dir)
	s := startAsync(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t), flags...)
	s.until(t, "it serves", func() bool { return strings.Contains(s.stderr.String(), "serving") })
	ca := " --ca " + strconv.Quote(filepath.Join(dir, "ca.pem"))
	for _, tt := range []struct {
		line           string
		code           int
		stdout, stderr string
	}{
		{"acquire --holder w1 jobs/a" + ca, exitDone, "token       4\n", ""},
		{"list", exitError, "", "tls_required: scheme must be https, because this node requires TLS\nto use TLS, pass the CA certificate with --ca or LEASEHOLD_CA\n"},
		{"status", exitError, "refuses", "tls_required: "},
		{"status" + ca, exitDone, "leader", ""},
		{"list --ca none", exitUsage, "", "--ca: open none"},
		{"list --ca " + strconv.Quote(filepath.Join(dir, "ca-key.pem")), exitUsage, "", "contains no PEM certificate"},
		{"list --timeout TIME --server https://" + s.address, exitUnavailable, "", "unknown authority"},
		{"bench --clients 1 --duration TIME --warmup 0s" + ca, exitDone, "ops/s", ""},
		{"stopwatch --for TIME" + ca, exitDone, "leads in term", ""},
		{"inspect --limit 4 --data " + strconv.Quote(s.data) + ca, exitDone, "read from the running node", ""},
	} {
		expectLine(t, s.address, tt.line, tt.code, tt.stdout, tt.stderr)
	}
}

func TestTLS_ServerWithoutTLSGetsARemedy(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	issueCertificate(t, dir)
	s := startAsync(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t))
	s.until(t, "it serves", func() bool { return strings.Contains(s.stderr.String(), "serving") })
	ca := " --ca " + strconv.Quote(filepath.Join(dir, "ca.pem"))
	const remedy = "the server has no TLS; write http:// before each address"
	expectLine(t, s.address, "list --timeout TIME"+ca, exitUnavailable, "", remedy)
	expectLine(t, s.address, "status"+ca, exitUnavailable, remedy, "no node responded")
	expectLine(t, "http://"+s.address, "acquire jobs/a"+ca, exitDone, "token", "")
}

// renewUntil acquires a lease for client i and renews it continuously until ctx ends. Every tenth
// client closes its connections after each renewal, which forces new TLS handshakes.
func renewUntil(ctx context.Context, t *testing.T, cfg client.Config, i int) {
	cl, err := client.NewAPI(cfg)
	if err != nil {
		t.Error(err)
		return
	}
	name, holder := fmt.Sprintf("jobs/%d", i), fmt.Sprintf("w%d", i)
	g, err := cl.Acquire(ctx, wire.AcquireRequest{Name: name, Holder: holder, TTLMillis: testTimeout.Milliseconds()})
	for err == nil {
		_, err = cl.Renew(ctx, wire.RenewRequest{Name: name, Holder: holder, Token: g.Token})
		if i%10 == 0 {
			cl.Close()
		}
	}
	if ctx.Err() == nil {
		t.Errorf("a request for %s failed: %v", name, err)
	}
	cl.Close()
}

// A node serves a new certificate without a restart, and no request fails during the change. While
// only the key file has been replaced, the node keeps the old certificate.
func TestTLS_ReloadsTheCertificateWithoutFailedRequests(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	flags, trusting := issueCertificate(t, dir)
	s := startAsync(t, filepath.Join(t.TempDir(), "data"), unusedAddress(t), flags...)
	s.until(t, "it serves", func() bool { return strings.Contains(s.stderr.String(), "serving") })
	serial := func() string {
		c, err := tls.Dial("tcp", s.address, trusting)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		return c.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var clients sync.WaitGroup
	for i := range 20 {
		clients.Go(func() {
			renewUntil(ctx, t, client.Config{Servers: []string{s.address}, TLS: trusting, Timeout: testTimeout, TryTimeout: testTimeout}, i)
		})
	}

	next := t.TempDir() // the new certificate is signed by the same CA
	if err := os.CopyFS(next, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	issueCertificate(t, next)
	renew := func(name string) {
		data, err := os.ReadFile(filepath.Join(next, name))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	before := serial()
	renew("127.0.0.1-key.pem")
	s.until(t, "it reports that the key does not match the certificate", func() bool {
		return strings.Contains(s.stderr.String(), "cannot reload the certificates; the previous certificates stay in use")
	})
	if got := serial(); got != before {
		t.Errorf("with only the key replaced, the certificate has the serial number %s, want the old number %s", got, before)
	}
	renew("127.0.0.1.pem")
	s.until(t, "it serves the new certificate", func() bool { return serial() != before })
	cancel()
	clients.Wait()
}

func TestServe_NotReadyAfterItsChainExpires(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		issued, err := certs.Issue(dir, "n1")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Until(issued.NotAfter) - 5*time.Second)
		f := serveFlags{address: "n1:1", tls: certs.Files{Cert: issued.File, Key: filepath.Join(dir, "n1-key.pem"), CA: filepath.Join(dir, "ca.pem")}}
		files, err := f.openFiles(hclog.NewNullLogger(), metrics.New())
		if err != nil {
			t.Fatal(err)
		}
		defer files.close()
		cfg := cluster.DefaultConfig()
		cfg.ID, cfg.Address, cfg.Founders = "n1", f.address, []cluster.Peer{{ID: "n1", Address: f.address}}
		cfg.Network, cfg.TLS, cfg.Logger = memory.New().Host(f.address), files.certs, hclog.NewNullLogger()
		cfg.Disk = &cluster.Folder{Path: filepath.Join(dir, "data"), Logger: cfg.Logger, Database: true}
		node, err := cluster.Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		time.Sleep(4 * time.Second)
		if err := node.Ready(); err != nil {
			t.Errorf("before the expiry, Ready returned %v, want nil", err)
		}
		time.Sleep(2 * time.Second)
		if err := node.Ready(); err == nil || !strings.Contains(err.Error(), "expired") {
			t.Errorf("after the expiry, Ready returned %v, want an error about the expiry", err)
		}
	})
}

func TestCert_SaysWhenItHasCreatedACA(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run(t, "", "cert", "--out", dir, "n1").expect(t, exitDone, "n1.pem", "created a new CA")
	if renewal := run(t, "", "cert", "--out", dir, "n1"); renewal.code != exitDone || renewal.stderr != "" {
		t.Errorf("a renewal gave %+v, want no message", renewal)
	}
}
