package certs

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"leasehold/internal/reload"
	"leasehold/internal/replace"
)

const (
	authorityLasts = 10 * 365 * 24 * time.Hour
	nodeLasts      = 365 * 24 * time.Hour
	// early backdates each certificate, for machines whose clocks are behind.
	early = time.Hour
	// authorityName is the base name of the CA's files.
	authorityName = "ca"
)

// Create issues a node certificate for the given host names or IP addresses, and for localhost. It
// writes HOST.pem and HOST-key.pem into dir, where HOST is the first host, and replaces existing
// files. They keep their permissions and, if the caller may set them, their owner and group. A symbolic
// link to a key is replaced by a file that only the key's owner can read. The first call for a directory
// also creates the CA, which later calls reuse.
func Create(dir string, hosts ...string) (certFile string, err error) {
	issued, err := Issue(dir, hosts...)
	return issued.File, err
}

// Issued describes a certificate that [Issue] has written.
type Issued struct {
	File      string
	NotAfter  time.Time
	IsNewCA   bool // the directory had no CA, so one was created
	Shortened bool // the certificate lasts less than a year, because its CA expires at NotAfter
}

// Issue is like [Create], and also reports how long the certificate lasts.
func Issue(dir string, hosts ...string) (Issued, error) {
	if err := CheckHosts(hosts...); err != nil {
		return Issued{}, err
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: hosts[0]},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range append(slices.Clone(hosts), "localhost", "127.0.0.1") {
		ip := net.ParseIP(host)
		switch {
		case ip != nil && !slices.ContainsFunc(template.IPAddresses, ip.Equal):
			template.IPAddresses = append(template.IPAddresses, ip)
		case ip == nil && !slices.Contains(template.DNSNames, host):
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return Issued{}, err
	}
	// Lock the directory. Two processes that created the CA concurrently could leave the key of one
	// CA next to the certificate of the other.
	making, err := os.Open(dir)
	if err != nil {
		return Issued{}, err
	}
	defer making.Close()
	reload.Lock(making)
	isNewCA, err := ensureAuthority(dir)
	if err != nil {
		return Issued{}, err
	}
	ca, err := readAuthority(dir)
	if err != nil {
		return Issued{}, err
	}
	template.NotAfter = time.Now().Add(nodeLasts)
	shortened := ca.Leaf.NotAfter.Before(template.NotAfter)
	if shortened {
		template.NotAfter = ca.Leaf.NotAfter
	}
	base := filepath.Join(dir, hosts[0])
	issued := Issued{File: base + ".pem", NotAfter: template.NotAfter, IsNewCA: isNewCA, Shortened: shortened}
	return issued, sign(template, ca.Leaf, ca.PrivateKey, base)
}

// CheckHosts returns an error if a host is neither a host name nor an IP address, or if the files
// named after the first host would overwrite the CA's files or another host's key.
func CheckHosts(hosts ...string) error {
	for _, host := range hosts {
		if net.ParseIP(host) == nil && !isHostName(host) {
			return fmt.Errorf("invalid host %q: must be a host name or an IP address, without a port", host)
		}
	}
	first := strings.ToLower(hosts[0]) // some file systems are case-insensitive
	if owner, isKey := strings.CutSuffix(first, "-key"); isKey {
		return fmt.Errorf("the file name %s.pem is reserved for the key of %q; list another host of this node first", hosts[0], owner)
	}
	if first == authorityName {
		return fmt.Errorf("the file name %s.pem is reserved for the CA; list another host of this node first", hosts[0])
	}
	return nil
}

func isHostName(name string) bool {
	return name != "" && len(name) <= 253 && !strings.ContainsFunc(name, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '-' || r == '_')
	})
}

// ensureAuthority creates the CA in dir if it does not exist.
func ensureAuthority(dir string) (created bool, _ error) {
	base := filepath.Join(dir, authorityName)
	_, errCert := os.Stat(base + ".pem")
	_, errKey := os.Stat(base + "-key.pem")
	if !errors.Is(errCert, fs.ErrNotExist) || !errors.Is(errKey, fs.ErrNotExist) {
		return false, nil
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "leasehold nodes"}, NotAfter: time.Now().Add(authorityLasts),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	return true, sign(template, template, nil, base)
}

// readAuthority loads the CA from dir.
func readAuthority(dir string) (tls.Certificate, error) {
	base := filepath.Join(dir, authorityName)
	cert, errCert := reload.ReadFile(base + ".pem")
	key, errKey := reload.ReadFile(base + "-key.pem")
	ca, _, err := parsePair(base+".pem", cert, base+"-key.pem", key)
	if err := cmp.Or(errCert, errKey, err); err != nil {
		return ca, fmt.Errorf("cannot read the CA: %w", err)
	}
	if !ca.Leaf.IsCA {
		return ca, fmt.Errorf("%s.pem is not a CA certificate", base)
	}
	if now := time.Now(); now.After(ca.Leaf.NotAfter) || now.Before(ca.Leaf.NotBefore) {
		return ca, fmt.Errorf("%s.pem: %w; check the clock, or use an empty directory to create a new CA", base, validityError(ca.Leaf))
	}
	return ca, nil
}

// sign generates a key and a certificate, and writes both. If parentKey is nil, the certificate is
// self-signed.
func sign(template, parent *x509.Certificate, parentKey crypto.PrivateKey, base string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	if parentKey == nil {
		parentKey = key
	}
	template.NotBefore = time.Now().Add(-early)
	cert, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), parentKey)
	if err != nil {
		return err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	return writePair(base, cert, der)
}

// writePair replaces a certificate and its key, each atomically, because a running node may be reading
// them. It writes both before it replaces either, so that a full disk leaves the previous pair intact.
// The files do not match between the two renames; the node keeps its old pair during that time.
func writePair(base string, cert, key []byte) error {
	return replace.File(base+".pem", 0o644, func(certFile *os.File) error {
		if err := errors.Join(pem.Encode(certFile, &pem.Block{Type: "CERTIFICATE", Bytes: cert}), certFile.Sync()); err != nil {
			return err
		}
		return replace.Secret(base+"-key.pem", func(keyFile *os.File) error {
			return pem.Encode(keyFile, &pem.Block{Type: "PRIVATE KEY", Bytes: key})
		})
	})
}
