package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Peer is the certificate chain that another node presented in a handshake. A connection can
// outlive the chain, or the trust in its CA, so [Node.Recheck] verifies the chain again.
// A Peer is not safe for concurrent use.
type Peer struct {
	chain []*x509.Certificate
	usage x509.ExtKeyUsage

	// The latest successful verification holds while this set is in force, and until this time.
	verifiedBy *set
	validUntil time.Time
}

// NewPeer returns the peer of a connection whose handshake has verified it. The usage is
// ExtKeyUsageServerAuth if this node dialed, and ExtKeyUsageClientAuth if the peer did.
func NewPeer(state tls.ConnectionState, usage x509.ExtKeyUsage) *Peer {
	return &Peer{chain: state.PeerCertificates, usage: usage}
}

// Recheck returns an error if a new handshake would reject the peer's certificate. It is cheap
// unless the files have been reloaded or the chain has expired since the previous call.
func (n *Node) Recheck(p *Peer) error {
	s, now := n.set.Load(), time.Now()
	if p.verifiedBy == s && !now.After(p.validUntil) {
		return nil
	}
	first, err := verify(p.chain, s.roots, p.usage, now)
	if err != nil {
		return err
	}
	p.verifiedBy, p.validUntil = s, first.NotAfter
	return nil
}

// verify checks a chain, whose first element is the leaf, and returns the certificate whose expiry
// ends its validity: the first to expire, root included, on the path that lasts longest.
func verify(chain []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage, now time.Time) (*x509.Certificate, error) {
	options := x509.VerifyOptions{Roots: roots, Intermediates: poolOf(chain[1:]), CurrentTime: now, KeyUsages: []x509.ExtKeyUsage{usage}}
	paths, err := chain[0].Verify(options)
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		switch invalid.Reason {
		case x509.Expired:
			return nil, validityError(invalid.Cert)
		case x509.IncompatibleUsage:
			options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageAny}
			if paths, anyErr := chain[0].Verify(options); anyErr == nil {
				return nil, usageError(paths[0], usage)
			}
		}
	}
	if err != nil {
		return nil, err
	}
	var firsts []*x509.Certificate
	for _, path := range paths {
		firsts = append(firsts, slices.MinFunc(path, byExpiry))
	}
	return slices.MaxFunc(firsts, byExpiry), nil
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// validityError leaves out the current time, so that repeated checks log the same reason only once.
func validityError(c *x509.Certificate) error {
	return fmt.Errorf("%s has expired or is not valid yet: it is valid from %s to %s",
		describe(c), c.NotBefore.Format(time.RFC3339), c.NotAfter.Format(time.RFC3339))
}

// usageError names the certificate on the path that rules out the usage.
func usageError(path []*x509.Certificate, usage x509.ExtKeyUsage) error {
	i := slices.IndexFunc(path, func(c *x509.Certificate) bool {
		restricted := len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) > 0
		return restricted && !slices.Contains(c.ExtKeyUsage, usage) && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
	})
	missing := "clientAuth"
	if usage == x509.ExtKeyUsageServerAuth {
		missing = "serverAuth"
	}
	return fmt.Errorf("the extended key usage of %s lacks %s; a node is both a server and a client", describe(path[max(i, 0)]), missing)
}

func describe(c *x509.Certificate) string {
	if c.IsCA {
		return fmt.Sprintf("the CA certificate %q", c.Subject.CommonName)
	}
	return fmt.Sprintf("the certificate %q", c.Subject.CommonName)
}
