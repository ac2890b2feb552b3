package conformance

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"leasehold/client"
	"leasehold/internal/process"
)

// This file has the scenarios about which servers a client trusts.

// otherCluster lists a node that was set up on its own as the first server. That node would grant
// a lease that is held in the real cluster.
func otherCluster(t *trial) {
	const rule = "Use the cluster to which most servers belong, according to the response header X-Leasehold-Cluster, and send that header with every request."
	stranger := t.startCluster([]string{"stranger"}, client.Config{})
	n := t.newNetwork(append(stranger.Nodes, t.cluster.followersFirst()...))
	d := t.startDriverOn(n, t.config.Driver, command{})
	mustIgnoreStranger := func(name string) {
		l, err := stranger.API.Lease(t.ctx, name, client.Linearizable)
		t.must(err, "read "+name+" in the other cluster")
		if l.Token != 0 {
			t.failf("The client acquired %s from the node of the other cluster. %s", name, rule)
		}
	}
	t.rivalHolds("taken")
	if r := d.next(d.acquire("taken", longTTL, 0)); r.Type != "error" || r.Error != "NotAcquired" {
		t.failf("A rival holds the lease in the cluster to which three of the four servers belong, but the driver wrote %s. %s", r.line, rule)
	}
	g := d.hold(job, 2*shortTTL)
	t.cluster.kill(t.cluster.leader())
	r := d.expect(d.acquire("jobs/other", longTTL, 0), "acquired")
	mustIgnoreStranger("jobs/other")
	d.confirm(r)
	g.mustLast(shortTTL, "A node of another cluster does not know the lease, so its refusal is not a loss. "+rule)
}

// tlsAndKeys runs without proxies, because the client must see the nodes' own certificates.
func tlsAndKeys(t *trial) {
	certs, otherCerts, keys := filepath.Join(t.dir, "certs"), filepath.Join(t.dir, "other"), filepath.Join(t.dir, "keys")
	t.runProgram("cert", "--out", certs, "127.0.0.1")
	t.runProgram("cert", "--out", otherCerts, "127.0.0.1")
	key := t.runProgram("key", "--keys", keys, "suite", "admin")
	limitedKey := t.runProgram("key", "--keys", keys, "client", "write", "jobs/")
	unknownKey := t.runProgram("key", "--keys", filepath.Join(t.dir, "other-keys"), "unknown", "admin")
	ca := filepath.Join(certs, "ca.pem")
	pem, err := os.ReadFile(ca)
	t.must(err, "read the CA certificate")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(pem)
	t.cluster = t.startCluster(threeNodes, client.Config{TLS: &tls.Config{RootCAs: roots}, Key: key}, "--keys", keys, "--tls-ca", ca,
		"--tls-cert", filepath.Join(certs, "127.0.0.1.pem"), "--tls-key", filepath.Join(certs, "127.0.0.1-key.pem"))
	start := func(open command, ca, key string) *driver {
		follower := t.cluster.followersFirst()[0]
		return t.launchDriver(t.config.Driver, open, "LEASEHOLD_SERVER="+follower.Address, "LEASEHOLD_CA="+ca, "LEASEHOLD_KEY="+key)
	}
	mustHideKey := func(d *driver, r reply, key string) {
		if strings.Contains(r.Message+strings.Join(d.process.Output(100), "\n"), key) {
			t.failf("The API key appears in an error message or on standard error. A client must never print it.")
		}
	}

	d := start(command{}, ca, limitedKey)
	d.hold(job, shortTTL).release()
	mustHideKey(d, d.expectError(d.acquire("other/job", shortTTL, 0), "Denied", "the key may change only names under jobs/"), limitedKey)

	d = start(command{}, ca, unknownKey)
	mustHideKey(d, d.expectError(d.acquire(job, shortTTL, 0), "Denied", "the nodes do not know the key"), unknownKey)

	d = start(shortTimeout, filepath.Join(otherCerts, "ca.pem"), limitedKey)
	r := d.next(d.acquire(job, shortTTL, 0))
	if r.Type != "error" || !strings.Contains(strings.ToLower(r.Message), "certificate") {
		t.failf("LEASEHOLD_CA names another CA, so the acquire must fail with a message that mentions the certificate, but the driver wrote %s.", r.line)
	}
	mustHideKey(d, r, limitedKey)
}

// runProgram runs a leasehold command and returns its output.
func (t *trial) runProgram(args ...string) string {
	cmd := exec.CommandContext(t.ctx, t.config.Program, args...)
	cmd.Env = process.Environment()
	out, err := cmd.Output()
	t.must(err, "run leasehold "+args[0])
	return strings.TrimSpace(string(out))
}
