package certs

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// signed writes the template to dir/name.pem and returns it with its key. Without a parent it is a root.
func signed(t *testing.T, dir, name string, template x509.Certificate, parent *tls.Certificate) *tls.Certificate {
	t.Helper()
	template.Subject = pkix.Name{CommonName: name}
	if parent == nil {
		parent = &tls.Certificate{Leaf: &template}
	}
	base := filepath.Join(dir, name)
	if err := sign(&template, parent.Leaf, parent.PrivateKey, base); err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(base+".pem", base+"-key.pem")
	if err != nil {
		t.Fatal(err)
	}
	return &pair
}

func caTemplate(lasts time.Duration, usages ...x509.ExtKeyUsage) x509.Certificate {
	return x509.Certificate{IsCA: true, BasicConstraintsValid: true, NotAfter: time.Now().Add(lasts), ExtKeyUsage: usages}
}

// withIntermediate returns the files of a node whose certificate lasts a year, and its root CA.
func withIntermediate(t *testing.T, root, intermediate x509.Certificate, usages ...x509.ExtKeyUsage) (Files, *tls.Certificate) {
	t.Helper()
	dir := t.TempDir()
	ca := signed(t, dir, "root", root, nil)
	leaf := x509.Certificate{DNSNames: []string{"n1"}, NotAfter: time.Now().Add(nodeLasts), ExtKeyUsage: usages}
	signed(t, dir, "n1", leaf, signed(t, dir, "intermediate", intermediate, ca))
	f := Files{Cert: filepath.Join(dir, "n1.pem"), Key: filepath.Join(dir, "n1-key.pem"), CA: filepath.Join(dir, "root.pem"), Host: "n1"}
	write(t, f.Cert, contents(t, f.Cert)+contents(t, filepath.Join(dir, "intermediate.pem")))
	return f, ca
}

func TestNode_ExpiresWithTheFirstCertificateOfItsChain(t *testing.T) {
	for name, lasts := range map[string][2]time.Duration{"root": {time.Minute, time.Hour}, "intermediate": {time.Hour, time.Minute}} {
		synctest.Test(t, func(t *testing.T) {
			f, _ := withIntermediate(t, caTemplate(lasts[0]), caTemplate(lasts[1]))
			var log bytes.Buffer
			n, err := Open(f, hclog.New(&hclog.LoggerOptions{Output: &log}))
			if err != nil {
				t.Fatal(err)
			}
			if left := time.Until(n.Ends()); left != time.Minute || n.Err() != nil {
				t.Errorf("%s: the chain lasts %v, with error %v; want a minute", name, left, n.Err())
			}
			time.Sleep(2 * time.Minute)
			n.Close()
			synctest.Wait()
			if err := n.Err(); err == nil || !strings.Contains(err.Error(), `the CA certificate "`+name+`" expired`) {
				t.Errorf("%s: got %v after it expired, want an error that names it", name, err)
			}
			if strings.Count(log.String(), "[ERROR]") != 1 || !strings.Contains(log.String(), name) {
				t.Errorf("%s: want one error that names it, got:\n%s", name, &log)
			}
		})
	}
}

func TestNode_LongestChainCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, root := withIntermediate(t, caTemplate(time.Minute), caTemplate(nodeLasts))
		renewed := *root.Leaf
		renewed.NotAfter = time.Now().Add(time.Hour)
		der, err := x509.CreateCertificate(rand.Reader, &renewed, &renewed, renewed.PublicKey, root.PrivateKey)
		if err != nil {
			t.Fatal(err)
		}
		write(t, f.CA, contents(t, f.CA)+string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
		if left := time.Until(open(t, f).Ends()); left != time.Hour {
			t.Errorf("the chain lasts %v, want the hour of the renewed root", left)
		}
	})
}

func TestOpen_NamesTheCertificateThatLacksAUsage(t *testing.T) {
	serverCA, _ := withIntermediate(t, caTemplate(time.Hour), caTemplate(time.Hour, x509.ExtKeyUsageServerAuth))
	clientLeaf, _ := withIntermediate(t, caTemplate(time.Hour), caTemplate(time.Hour), x509.ExtKeyUsageClientAuth)
	for want, f := range map[string]Files{`the CA certificate "intermediate" lacks clientAuth`: serverCA, `the certificate "n1" lacks serverAuth`: clientLeaf} {
		if _, err := Open(f, hclog.NewNullLogger()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
