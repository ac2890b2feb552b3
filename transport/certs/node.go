package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/internal/reload"
)

// Protocol is the ALPN protocol name of connections between nodes.
const Protocol = "leasehold/1"

// Files names the PEM files of a node. Host is the name or IP address at which others reach the
// node.
type Files struct {
	Cert, Key, CA string
	Host          string
}

// Node holds a node's certificate and its trusted CAs, and reloads them when the files change. New
// files take effect only when all of them are valid together. Until then the previous contents stay
// in use.
type Node struct {
	set    atomic.Pointer[set]
	files  *reload.Files
	cancel context.CancelFunc
}

// set is the result of loading the files once.
type set struct {
	roots                *x509.CertPool
	firstToExpire        *x509.Certificate // in this node's verified chain
	toNodes              *tls.Config       // for outgoing connections
	fromNodes, fromUsers *tls.Config       // for incoming connections
}

// Open loads the files, and reloads them on every change until Close.
func Open(f Files, logger hclog.Logger) (*Node, error) {
	n := new(Node)
	files := &reload.Files{
		What: "certificates", Names: []string{f.Cert, f.Key, f.CA}, Logger: logger,
		Take: func(contents [][]byte) error {
			s, err := f.read(contents[0], contents[1], contents[2], time.Now())
			if err == nil {
				n.set.Store(s)
			}
			return err
		},
	}
	if err := files.Load(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.files, n.cancel = files, cancel
	go files.Follow(ctx)
	go n.reportExpiry(ctx, logger)
	return n, nil
}

// reportExpiry logs an error, once for each set of files, when the current chain has expired.
func (n *Node) reportExpiry(ctx context.Context, logger hclog.Logger) {
	var reported *set
	for {
		select {
		case <-time.After(reload.Period):
		case <-ctx.Done():
			return
		}
		s := n.set.Load()
		if err := s.expired(); err != nil && s != reported {
			logger.Error("clients and nodes reject this node until its certificates are replaced", "reason", err)
			reported = s
		}
	}
}

// Reload starts a check of the files immediately. It does nothing for a nil Node.
func (n *Node) Reload() {
	if n != nil {
		n.files.Reload()
	}
}

// Failures returns the number of failed reload attempts.
func (n *Node) Failures() uint64 { return n.files.Failures() }

// Close stops reloading the files. It does nothing for a nil Node.
func (n *Node) Close() {
	if n != nil {
		n.cancel()
	}
}

// Ends returns the time at which the current chain expires. That is earlier than the expiry of the
// node's own certificate if an intermediate or the root expires first.
func (n *Node) Ends() time.Time { return n.set.Load().firstToExpire.NotAfter }

// Err returns an error if the current chain has expired. It returns nil for a nil Node.
func (n *Node) Err() error {
	if n == nil {
		return nil
	}
	return n.set.Load().expired()
}

func (s *set) expired() error {
	if c := s.firstToExpire; time.Now().After(c.NotAfter) {
		return fmt.Errorf("%s expired at %s", describe(c), c.NotAfter.Format(time.RFC3339))
	}
	return nil
}

// Server returns the TLS configuration for incoming connections.
func (n *Node) Server() *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		s := n.set.Load()
		if slices.Contains(hello.SupportedProtos, Protocol) {
			return s.fromNodes, nil
		}
		return s.fromUsers, nil
	}}
}

// Client returns the TLS configuration for a connection to the node at host.
func (n *Node) Client(host string) *tls.Config {
	config := n.set.Load().toNodes.Clone()
	config.ServerName = host
	return config
}

// read parses the files and checks that they are valid together.
func (f Files) read(cert, key, ca []byte, now time.Time) (*set, error) {
	pair, chain, err := parsePair(f.Cert, cert, f.Key, key)
	if err != nil {
		return nil, err
	}
	roots, err := ParseCAs(f.CA, ca)
	if err != nil {
		return nil, err
	}
	firstToExpire, err := f.check(chain, roots, now)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.Cert, err)
	}
	own := []tls.Certificate{pair}
	return &set{
		roots: roots, firstToExpire: firstToExpire,
		toNodes: &tls.Config{Certificates: own, RootCAs: roots, NextProtos: []string{Protocol}, MinVersion: tls.VersionTLS13},
		fromNodes: &tls.Config{
			Certificates: own, ClientCAs: roots, ClientAuth: tls.RequireAndVerifyClientCert,
			NextProtos: []string{Protocol}, MinVersion: tls.VersionTLS13,
			// A node that resumed a session would not present its certificate again, even if its CA
			// were no longer trusted.
			SessionTicketsDisabled: true,
		},
		fromUsers: &tls.Config{Certificates: own, NextProtos: []string{"http/1.1"}},
	}, nil
}

// check returns an error if other nodes would reject the chain, and otherwise the certificate
// whose expiry ends its validity.
func (f Files) check(chain []*x509.Certificate, roots *x509.CertPool, now time.Time) (*x509.Certificate, error) {
	var firsts []*x509.Certificate
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		first, err := verify(chain, roots, usage, now)
		if errors.As(err, new(x509.UnknownAuthorityError)) {
			return nil, fmt.Errorf("the certificate was not signed by a valid CA in %s", f.CA)
		}
		if err != nil {
			return nil, err
		}
		firsts = append(firsts, first)
	}
	return slices.MinFunc(firsts, byExpiry), f.checkHost(chain[0])
}

// checkHost returns an error unless the certificate names the host of this node.
func (f Files) checkHost(leaf *x509.Certificate) error {
	if leaf.VerifyHostname(f.Host) == nil {
		return nil
	}
	names := slices.Clone(leaf.DNSNames)
	for _, ip := range leaf.IPAddresses {
		names = append(names, ip.String())
	}
	has := "is for " + strings.Join(names, ", ")
	if len(names) == 0 {
		has = fmt.Sprintf("names only %q in its subject", leaf.Subject.CommonName)
	}
	return fmt.Errorf("the certificate %s; nodes need %s, the host of --address, as a subject alternative name", has, f.Host)
}
