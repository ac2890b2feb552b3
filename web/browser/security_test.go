package browser_test

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"leasehold/client"
)

func TestUI_WorksWithTLSAndKeys(t *testing.T) {
	dir := t.TempDir()
	keys, ca := filepath.Join(dir, "keys"), filepath.Join(dir, "ca.pem")
	certificate, privateKey := filepath.Join(dir, "127.0.0.1.pem"), filepath.Join(dir, "127.0.0.1-key.pem")
	run(t, "cert", "--out", dir, "127.0.0.1")
	reader, admin := run(t, "key", "--keys", keys, "reader", "read"), run(t, "key", "--keys", keys, "operator", "admin")
	c := newCluster(t, 3, append(steady, "--lab", "--keys", keys, "--tls-cert", certificate, "--tls-key", privateKey, "--tls-ca", ca)...)
	c.key = admin
	c.useTLS(ca)
	c.start()
	c.acquire("existing", "alice")

	p := open(t, c.others(c.leader())[0].url+"/#leases", trustCertificate(t, certificate, privateKey))
	p.expectStatus(http.StatusUnauthorized, "/v1/status")
	p.waitForText("dialog", "A key with the read role is enough")
	p.submitDialog("Use key", fields{"Key": "wrong"})
	p.waitForText("dialog", "The nodes do not know that key.")
	p.click("Cancel")
	p.waitForText(".notices", "The nodes require an API key.")

	p.click("Change the API key")
	p.submitDialog("Use key", fields{"Key": reader})
	p.waitForStatus("Leader: ", "3 of 3 nodes up")
	p.waitForText("main", "existing")
	p.expectStatus(http.StatusForbidden, "/v1/acquire")
	acquireInUI(p, "forbidden")
	p.waitForText("dialog [role=alert]", "reader")
	p.click("Cancel")

	p.click("Change the API key")
	p.submitDialog("Use key", fields{"Key": admin})
	checkLeases(p, c, "admin-")

	p.do(chromedp.Reload()) // the tab keeps the key
	p.waitForStatus("Leader: ", "3 of 3 nodes up")
}

// useTLS makes the test's own requests use TLS and trust the CA in a file.
func (c *cluster) useTLS(ca string) {
	c.t.Helper()
	text, err := os.ReadFile(ca)
	if err != nil {
		c.t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	config := &tls.Config{RootCAs: roots}
	c.client.Transport = &http.Transport{TLSClientConfig: config}
	c.local.API.Close()
	c.local.API, err = client.NewAPI(client.Config{Servers: c.local.Members.Addresses(), TLS: config, Key: c.key})
	if err != nil {
		c.t.Fatal(err)
	}
	for _, n := range c.nodes {
		n.url = "https://" + n.Address
	}
}

// trustCertificate returns the option that makes Chromium accept one certificate.
func trustCertificate(t *testing.T, certificate, privateKey string) chromedp.ExecAllocatorOption {
	t.Helper()
	pair, err := tls.LoadX509KeyPair(certificate, privateKey)
	if err != nil {
		t.Fatal(err)
	}
	hash := sha256.Sum256(pair.Leaf.RawSubjectPublicKeyInfo)
	return chromedp.Flag("ignore-certificate-errors-spki-list", base64.StdEncoding.EncodeToString(hash[:]))
}

// startOtherSite serves an empty page, and returns its URL.
func startOtherSite(t testing.TB) string {
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<!doctype html><title>Another site</title>")
	}))
	t.Cleanup(site.Close)
	return site.URL
}

// checkGatewayRefusesOtherOrigin checks that only the gateway's own pages can acquire a lease or kill n3.
func checkGatewayRefusesOtherOrigin(p *page, c *cluster, gateway string) {
	const name = "jobs/origin"
	leader := c.leader().ID
	send := func(options string) (acquired, killed bool) {
		post := func(path, body string) {
			eval[bool](p, "fetch(%s, {method: 'POST', body: %s, "+options+"}).then(() => true, () => false)", gateway+path, body)
		}
		for _, prefix := range []string{"", "/nodes/" + leader} {
			post(prefix+"/v1/acquire", `{"name":"`+name+`","holder":"alice","ttl_ms":600000,"request_id":"origin"}`)
		}
		acquired = c.readLease(name).Holder != ""
		for _, prefix := range []string{"", "/nodes/n2"} {
			post(prefix+"/v1/control", `{"node":"n3","action":"kill"}`)
		}
		return acquired, strings.TrimSpace(c.script("control", "status", "n3")) != "running"
	}

	site := startOtherSite(p.t)
	p.navigate(site)
	p.expectRefusedOrigin(site)
	p.expectConnectionErrors(gateway) // a refused origin is also logged as a failed connection
	p.expectStatus(http.StatusForbidden, gateway)
	for _, options := range []string{"mode: 'cors'", "mode: 'no-cors'", "headers: {'Content-Type': 'application/json'}"} {
		if acquired, killed := send(options); acquired || killed {
			p.t.Fatalf("another origin with %s: acquired %t, killed %t; want neither", options, acquired, killed)
		}
	}
	p.navigate(gateway)
	if acquired, killed := send("mode: 'no-cors'"); !acquired || !killed {
		p.t.Errorf("the gateway's origin: acquired %t, killed %t; want both", acquired, killed)
	}
}

func TestOtherOrigin_CannotControlNodesOrReadTheTrace(t *testing.T) {
	c := startScriptCluster(t, 3, steady...)
	operator, target := c.node("n1"), c.node("n3")
	site := startOtherSite(t)
	p := open(t, site)
	p.expectRefusedOrigin(site)
	p.expectDown(operator) // a refused origin is also logged as a failed connection
	p.expectStatus(http.StatusForbidden, "/v1/control")

	// fetch returns the status that the page sees: 0 if the response is hidden, and -1 if the request fails.
	fetch := func(path string, options map[string]any) int {
		return eval[int](p, "fetch(%s, %s).then((response) => response.status, () => -1)", operator.url+path, options)
	}
	isPaused := func() bool { return strings.TrimSpace(c.script("control", "status", target.ID)) == "paused" }
	const pause = `{"node":"n3","action":"pause"}`
	withPreflight := map[string]any{"method": "POST", "body": pause, "headers": map[string]string{"Content-Type": "application/json"}}
	for _, request := range []struct {
		path    string
		options map[string]any
	}{
		{"/v1/control", withPreflight},
		{"/v1/control", map[string]any{"method": "POST", "body": pause}},
		{"/v1/control", map[string]any{"method": "POST", "body": pause, "mode": "no-cors"}},
		{"/v1/trace", nil},
		{"/v1/trace", map[string]any{"mode": "no-cors"}},
	} {
		if status := fetch(request.path, request.options); status > 0 {
			t.Errorf("%v: the page can read a response with status %d", request, status)
		}
		if isPaused() {
			t.Fatalf("%v: the node was paused", request)
		}
	}

	// The same requests succeed from the origin of a member, so the origin was the only reason for the
	// refusals.
	p.navigate(c.node("n2").url)
	if status := fetch("/v1/trace", nil); status != http.StatusOK {
		t.Errorf("a member's page reads the trace with status %d", status)
	}
	if status := fetch("/v1/control", withPreflight); status != http.StatusOK || !isPaused() {
		t.Errorf("a member's page did not pause the node; the status is %d", status)
	}
}
