package transport

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/transport/certs"
	"leasehold/transport/memory"
)

// trust replaces the file ca.pem in a directory by the given CAs.
func trust(t *testing.T, dir string, cas ...[]byte) {
	t.Helper()
	var all []byte
	for _, ca := range cas {
		all = append(all, ca...)
	}
	if err := os.WriteFile(filepath.Join(dir, "ca.pem"), all, 0o600); err != nil {
		t.Fatal(err)
	}
}

func caOf(t *testing.T, dir string) []byte {
	t.Helper()
	ca, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

// connectBothWays opens a Raft connection and a probe in each direction. It returns a function
// that counts how many of the four still carry data.
func connectBothWays(t *testing.T, a, b *Transport) (working func() int) {
	t.Helper()
	var checks []func() error
	for from, to := range map[*Transport]*Transport{a: b, b: a} {
		probe, err := from.Probe(soon(t), to.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		dialed, err := from.DialRaft(soon(t), Member{}, to.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		accepted, err := to.Raft().Accept()
		if err != nil {
			t.Fatal(err)
		}
		checks = append(checks, func() error {
			_, err := probe.Ask(soon(t))
			return err
		}, func() error {
			if _, err := dialed.Write([]byte{1}); err != nil {
				return err
			}
			_, err := accepted.Read(make([]byte, 1))
			return err
		})
	}
	return func() (n int) {
		for _, check := range checks {
			if check() == nil {
				n++
			}
		}
		return n
	}
}

// Only n1 removes the CA, so it must close both its accepted and its dialed connections.
func TestTransport_ClosesConnectionsOfARemovedCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir1, dir2, m := t.TempDir(), t.TempDir(), memory.New()
		n1 := open(t, "n1", m.Host("n1:1"), "n1:1", certified(t, dir1, "n1"))
		n2 := open(t, "n2", m.Host("n2:1"), "n2:1", certified(t, dir2, "n2"))
		ca1, ca2 := caOf(t, dir1), caOf(t, dir2)
		trust(t, dir1, ca1, ca2)
		trust(t, dir2, ca1, ca2)
		time.Sleep(2 * time.Second)
		working := connectBothWays(t, n1, n2)

		trust(t, dir1, ca2, ca1)
		time.Sleep(3 * time.Second)
		if n := working(); n != 4 {
			t.Fatalf("%d of 4 connections work after a reload that kept both CAs", n)
		}
		trust(t, dir1, ca1)
		time.Sleep(3 * time.Second)
		if n := working(); n != 0 {
			t.Errorf("%d connections work after the CA was removed", n)
		}
	})
}

func TestTransport_ClosesConnectionsOfAnExpiredCertificate(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		old, err := certs.Issue(dir, "n2")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Until(old.NotAfter) - time.Minute)
		own, err := certs.Open(certs.Files{Cert: old.File, Key: filepath.Join(dir, "n2-key.pem"), CA: filepath.Join(dir, "ca.pem"), Host: "n2"}, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		defer own.Close()
		m := memory.New()
		n1 := open(t, "n1", m.Host("n1:1"), "n1:1", certified(t, dir, "n1"))
		n2 := open(t, "n2", m.Host("n2:1"), "n2:1", func(c *Config) { c.TLS = own })
		working := connectBothWays(t, n1, n2)

		time.Sleep(time.Minute - time.Second)
		if n := working(); n != 4 {
			t.Fatalf("%d of 4 connections work before the certificate expires", n)
		}
		time.Sleep(3 * time.Second)
		if n := working(); n != 0 {
			t.Errorf("%d connections work after the certificate expired", n)
		}
	})
}
