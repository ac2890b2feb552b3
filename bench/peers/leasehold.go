package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	api "leasehold/client"
	"leasehold/client/localcluster"
	"leasehold/httpapi/wire"
)

// These are the peer names of the leasehold binary under test and of the version that it is
// compared with.
const (
	currentName  = "leasehold"
	baselineName = "baseline"
)

type leasehold struct {
	name    string
	program string
	certs   string // directory that createCerts has filled; empty without TLS
	// direct turns off discovery, because the addresses of the members would lead clients to the relays.
	direct bool
}

func (l leasehold) String() string { return l.name }

func (leasehold) nodePort() int { return forClients }

// createCerts writes a CA, and one certificate that all nodes share, into dir.
func createCerts(program, dir string) error {
	if output, err := exec.Command(program, "cert", "--out", dir, "127.0.0.1").CombinedOutput(); err != nil {
		return fmt.Errorf("create certificates: %w: %s", err, output)
	}
	return nil
}

func (l leasehold) command(ports ports, node int, dir string) ([]string, error) {
	var members localcluster.Members
	for i, address := range ports.advertised(l) {
		members = append(members, localcluster.Member{ID: fmt.Sprint("n", i+1), Address: address})
	}
	args := append([]string{l.program}, localcluster.ServeArgs(members[node], dir, members)...)
	args = append(args, "--bind", ports.address(node, forClients), "--log-level", "warn")
	if l.certs != "" {
		args = append(args, "--tls-ca", filepath.Join(l.certs, "ca.pem"),
			"--tls-cert", filepath.Join(l.certs, "127.0.0.1.pem"), "--tls-key", filepath.Join(l.certs, "127.0.0.1-key.pem"))
	}
	return args, nil
}

func (l leasehold) config(servers ...string) (api.Config, error) {
	config := api.Config{Servers: servers, DisableDiscovery: l.direct}
	if l.certs != "" {
		ca, err := os.ReadFile(filepath.Join(l.certs, "ca.pem"))
		if err != nil {
			return config, err
		}
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		config.TLS.RootCAs.AppendCertsFromPEM(ca)
	}
	return config, nil
}

func (l leasehold) newAPI(servers ...string) (*api.API, error) {
	config, err := l.config(servers...)
	if err != nil {
		return nil, err
	}
	return api.NewAPI(config)
}

func (l leasehold) connect(ctx context.Context, servers []string, count int) ([]client, error) {
	shared, err := l.newAPI(servers...)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { shared.Close() })
	return open(count, func() (client, error) {
		return &leaseholdClient{api: shared, holder: api.NewHolder()}, nil
	})
}

func (l leasehold) status(ctx context.Context, server string) (status, error) {
	c, err := l.newAPI(server)
	if err != nil {
		return status{}, err
	}
	defer c.Close()
	s, err := c.Status(ctx, server)
	return status{leads: s.Role == "leader", term: s.Term, applied: s.AppliedIndex}, err
}

type leaseholdClient struct {
	api    *api.API
	holder string
	token  uint64 // token of the current grant
}

func (c *leaseholdClient) acquire(ctx context.Context, name string) error {
	return c.requestGrant(ctx, wire.AcquireRequest{Name: name})
}

func (c *leaseholdClient) queue(ctx context.Context, name string) error {
	return c.requestGrant(ctx, wire.AcquireRequest{Name: name, WaitMillis: ttl.Milliseconds()})
}

func (c *leaseholdClient) requestGrant(ctx context.Context, a wire.AcquireRequest) error {
	a.Holder, a.TTLMillis = c.holder, ttl.Milliseconds()
	grant, err := c.api.Acquire(ctx, a)
	c.token = grant.Token
	return err
}

func (c *leaseholdClient) renew(ctx context.Context, name string) error {
	_, err := c.api.Renew(ctx, wire.RenewRequest{Name: name, Holder: c.holder, Token: c.token})
	return err
}

func (c *leaseholdClient) release(ctx context.Context, name string) error {
	_, err := c.api.Release(ctx, wire.ReleaseRequest{Name: name, Holder: c.holder, Token: c.token})
	return err
}

func (c *leaseholdClient) probe(ctx context.Context, name string) error {
	_, err := c.api.Acquire(ctx, wire.AcquireRequest{Name: name, Holder: c.holder, TTLMillis: ttl.Milliseconds()})
	return err
}

func (c *leaseholdClient) close() {}
