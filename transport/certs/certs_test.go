package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

func create(t *testing.T, dir string, hosts ...string) Files {
	t.Helper()
	cert, err := Create(dir, hosts...)
	if err != nil {
		t.Fatal(err)
	}
	return Files{Cert: cert, Key: strings.TrimSuffix(cert, ".pem") + "-key.pem", CA: filepath.Join(dir, "ca.pem"), Host: hosts[0]}
}

func open(t *testing.T, f Files) *Node {
	t.Helper()
	n, err := Open(f, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.Close)
	return n
}

// handshake runs a TLS handshake between the two configurations, and returns the server's error.
func handshake(t *testing.T, server, client *tls.Config) error {
	t.Helper()
	here, there := net.Pipe()
	defer here.Close()
	defer there.Close()
	for _, c := range []net.Conn{here, there} {
		if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	go func() {
		c := tls.Client(there, client)
		if c.Handshake() != nil {
			there.Close()
			return
		}
		_, _ = c.Read(make([]byte, 1)) // blocks until the server has read the certificate and disconnected
	}()
	return tls.Server(here, server).Handshake()
}

// A peer that connects as a node needs a certificate from the cluster's CA. An ordinary client
// needs no certificate.
func TestNode_RequiresClusterCertificateFromNodesOnly(t *testing.T) {
	ours, theirs := t.TempDir(), t.TempDir()
	n1 := open(t, create(t, ours, "10.0.0.1"))
	n2 := open(t, create(t, ours, "n2.example", "10.0.0.2"))
	stranger := open(t, create(t, theirs, "10.0.0.1"))

	trust := x509.NewCertPool()
	pem, err := os.ReadFile(filepath.Join(ours, "ca.pem"))
	if err != nil || !trust.AppendCertsFromPEM(pem) {
		t.Fatal("cannot load the CA:", err)
	}
	user := &tls.Config{RootCAs: trust, ServerName: "10.0.0.1"}
	nameless := user.Clone()
	nameless.NextProtos = []string{Protocol}
	intruder := stranger.Client("10.0.0.1")
	intruder.RootCAs = trust // the intruder trusts the server, so only the server can reject the handshake
	for _, c := range []struct {
		what   string
		client *tls.Config
		ok     bool
	}{
		{"another node", n2.Client("10.0.0.1"), true},
		{"a client", user, true},
		{"a node without a certificate", nameless, false},
		{"a node of another CA", intruder, false},
		{"a node that wants another host", n2.Client("10.0.0.9"), false},
		{"a node that trusts another CA", stranger.Client("10.0.0.1"), false},
	} {
		if err := handshake(t, n1.Server(), c.client); (err == nil) != c.ok {
			t.Errorf("%s: the handshake returned %v, want success: %v", c.what, err, c.ok)
		}
	}
}

// Open rejects a certificate that other nodes would reject later, and the error names the cause.
func TestOpen_Refusals(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	good, foreign := create(t, dir, "10.0.0.1"), create(t, other, "10.0.0.1")
	for _, c := range []struct {
		what, want string
		change     func(*Files)
	}{
		{"the key of another certificate", "private key does not match public key", func(f *Files) { f.Key = foreign.Key }},
		{"another CA", "was not signed by a valid CA in", func(f *Files) { f.CA = foreign.CA }},
		{"a host that it does not name", "is for localhost, 10.0.0.1, 127.0.0.1; nodes need n1.example, the host of --address, as a subject alternative name", func(f *Files) { f.Host = "n1.example" }},
		{"a file that is not there", "no such file", func(f *Files) { f.CA = filepath.Join(dir, "none.pem") }},
		{"a key in place of the CA", "contains no PEM certificate", func(f *Files) { f.CA = f.Key }},
	} {
		f := good
		c.change(&f)
		if _, err := Open(f, hclog.NewNullLogger()); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.what, err, c.want)
		}
	}
	read := func(name string) []byte {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	if _, err := good.read(read(good.Cert), read(good.Key), read(good.CA), time.Now().Add(nodeLasts+time.Hour)); err == nil || !strings.Contains(err.Error(), "expired") {
		t.Errorf("expired certificate: got %v, want an error that says so", err)
	}
}

// New files take effect within 2 seconds. While the certificate and the key do not match, the old
// pair stays in use.
func TestNode_Renewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		f := create(t, dir, "10.0.0.1")
		old, err := os.ReadFile(f.Cert)
		if err != nil {
			t.Fatal(err)
		}
		n, err := Open(f, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		before := n.set.Load()
		create(t, dir, "10.0.0.1")
		renewed, err := os.ReadFile(f.Cert)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			what  string
			cert  []byte
			taken bool
		}{{"the old certificate with the new key", old, false}, {"half of the new one", renewed[:len(renewed)/2], false}, {"the new one", renewed, true}} {
			if err := os.WriteFile(f.Cert, c.cert, 0o600); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
			if (n.set.Load() != before) != c.taken {
				t.Errorf("%s: reloaded after 2s: %v, want %v", c.what, !c.taken, c.taken)
			}
		}
	})
}

// An expired replacement certificate is logged once, not at every poll of the files.
func TestNode_Renewal_Expired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		f := create(t, dir, "10.0.0.1")
		var log bytes.Buffer
		n, err := Open(f, hclog.New(&hclog.LoggerOptions{Output: &log}))
		if err != nil {
			t.Fatal(err)
		}
		ca, err := readAuthority(dir)
		if err != nil {
			t.Fatal(err)
		}
		expired := &x509.Certificate{IPAddresses: []net.IP{net.ParseIP("10.0.0.1")}, NotAfter: time.Now().Add(-time.Minute)}
		if err := sign(expired, ca.Leaf, ca.PrivateKey, strings.TrimSuffix(f.Cert, ".pem")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		n.Close()
		synctest.Wait()
		if strings.Count(log.String(), "\n") != 1 || !strings.Contains(log.String(), "it is valid from 1999-12-31T23:00:00Z to 1999-12-31T23:59:00Z") {
			t.Errorf("after 10s, want one log line with the validity period, got:\n%s", &log)
		}
	})
}

// Certificates made by openssl work too. A certificate that names the host only in its subject is
// rejected, because Go's TLS rejects it.
func TestOpen_OpenSSL(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		if os.Getenv("CI") != "" {
			t.Fatal("openssl is not installed")
		}
		t.Skip("NOT TESTED: certificates made by openssl, because openssl is not installed")
	}
	if version, _ := exec.Command("openssl", "version").Output(); strings.HasPrefix(string(version), "LibreSSL") {
		t.Skip("NOT TESTED: certificates made by openssl, because LibreSSL lacks -copy_extensions")
	}
	dir := t.TempDir()
	run := func(script string) {
		command := exec.Command("sh", "-e", "-c", "EC='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'\n"+script)
		command.Dir = dir
		if out, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	run(`openssl req -x509 $EC -days 3650 -subj '/CN=leasehold nodes' -keyout ca-key.pem -out ca.pem
openssl req -new $EC -subj /CN=n1 -addext 'subjectAltName=IP:10.0.0.1,IP:127.0.0.1,DNS:localhost' -keyout n1-key.pem -out n1.csr
openssl x509 -req -in n1.csr -CA ca.pem -CAkey ca-key.pem -CAcreateserial -days 365 -copy_extensions copy -out n1.pem`)
	at := func(name string) string { return filepath.Join(dir, name) }
	f := Files{Cert: at("n1.pem"), Key: at("n1-key.pem"), CA: at("ca.pem"), Host: "10.0.0.1"}
	n1 := open(t, f)
	n2 := open(t, create(t, dir, "10.0.0.2")) // signed by the same CA
	if err := handshake(t, n1.Server(), n2.Client("10.0.0.1")); err != nil {
		t.Error(err)
	}
	run(`openssl req -new $EC -subj /CN=n1 -keyout n1-key.pem -out n1.csr
openssl x509 -req -in n1.csr -CA ca.pem -CAkey ca-key.pem -CAcreateserial -days 365 -out n1.pem`)
	const want = `the certificate names only "n1" in its subject; nodes need 10.0.0.1, the host of --address, as a subject alternative name`
	if _, err := Open(f, hclog.NewNullLogger()); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// Create rejects an invalid host before it writes anything.
func TestCreate_Refusals(t *testing.T) {
	for _, host := range []string{"", "10.0.0.1:8001", "a/b", "*.example", "[::1]"} {
		dir := filepath.Join(t.TempDir(), "certs")
		if _, err := Create(dir, host); err == nil || !strings.Contains(err.Error(), "invalid host") {
			t.Errorf("Create(%q): got %v, want an invalid host error", host, err)
		}
		if _, err := os.Stat(dir); err == nil {
			t.Errorf("Create(%q) created the directory despite the invalid host", host)
		}
	}
}

// Create rejects a host whose file names would collide with the files of the CA or of another host.
func TestCreate_RejectsCollidingFileNames(t *testing.T) {
	dir := t.TempDir()
	create(t, dir, "n1")
	before, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"ca", "CA", "ca-key", "n1-key", "N1-KEY"} {
		if file, err := Create(dir, host); err == nil || !strings.Contains(err.Error(), "list another host of this node first") {
			t.Errorf("Create(%s): got %s, %v, want an error about the file name", host, file, err)
		}
	}
	if after, err := os.ReadDir(dir); err != nil || len(after) != len(before) {
		t.Errorf("the directory has %v, %v; want %v", after, err, before)
	}
	create(t, dir, "n2", "ca", "n1-key") // only the first host determines the file names
}

// Concurrent calls of Create, as from a script for all nodes, share a single CA.
func TestCreate_ConcurrentCallsShareOneCA(t *testing.T) {
	for range 10 {
		dir, hosts := t.TempDir(), []string{"n1", "n2", "n3"}
		var made sync.WaitGroup
		for _, host := range hosts {
			made.Go(func() {
				if _, err := Create(dir, host); err != nil {
					t.Error(err)
				}
			})
		}
		made.Wait()
		for _, host := range hosts {
			base := filepath.Join(dir, host)
			open(t, Files{Cert: base + ".pem", Key: base + "-key.pem", CA: filepath.Join(dir, "ca.pem"), Host: host})
		}
	}
}
