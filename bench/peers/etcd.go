package main

import (
	"context"
	"fmt"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

type etcd struct {
	program string
}

func (etcd) String() string { return "etcd" }

func (etcd) nodePort() int { return forNodes }

func (e etcd) command(ports ports, node int, dir string) ([]string, error) {
	var cluster []string
	advertised := ports.advertised(e)
	for i, address := range advertised {
		cluster = append(cluster, fmt.Sprintf("n%d=http://%s", i+1, address))
	}
	clients, peers := "http://"+ports.address(node, forClients), "http://"+ports.address(node, forNodes)
	return []string{
		e.program, "--name", fmt.Sprint("n", node+1), "--data-dir", dir, "--log-level", "warn",
		"--listen-client-urls", clients, "--advertise-client-urls", clients,
		"--listen-peer-urls", peers, "--initial-advertise-peer-urls", "http://" + advertised[node],
		"--initial-cluster", strings.Join(cluster, ","),
	}, nil
}

func (etcd) connect(ctx context.Context, servers []string, count int) ([]client, error) {
	shared, err := clientv3.New(clientv3.Config{Context: ctx, Endpoints: servers, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { shared.Close() })
	return open(count, func() (client, error) {
		session, err := concurrency.NewSession(shared, concurrency.WithTTL(int(ttl.Seconds())), concurrency.WithContext(ctx))
		return &etcdClient{api: shared, session: session}, err
	})
}

func (etcd) status(ctx context.Context, server string) (status, error) {
	c, err := clientv3.New(clientv3.Config{Context: ctx, Endpoints: []string{server}, Logger: zap.NewNop()})
	if err != nil {
		return status{}, err
	}
	defer c.Close()
	s, err := c.Status(ctx, server)
	if err != nil {
		return status{}, err
	}
	return status{leads: s.Leader == s.Header.MemberId, term: s.RaftTerm, applied: s.RaftAppliedIndex}, nil
}

// etcdClient keeps one etcd lease for its whole lifetime, and attaches its locks to that lease.
type etcdClient struct {
	api     *clientv3.Client
	session *concurrency.Session
	lock    *concurrency.Mutex
}

// acquire needs one transaction if the lock is free.
func (c *etcdClient) acquire(ctx context.Context, name string) error { return c.queue(ctx, name) }

func (c *etcdClient) queue(ctx context.Context, name string) error {
	c.lock = concurrency.NewMutex(c.session, name)
	return c.lock.Lock(ctx)
}

func (c *etcdClient) renew(ctx context.Context, _ string) error {
	_, err := c.api.KeepAliveOnce(ctx, c.session.Lease())
	return err
}

func (c *etcdClient) release(ctx context.Context, _ string) error { return c.lock.Unlock(ctx) }

func (c *etcdClient) probe(ctx context.Context, name string) error {
	return concurrency.NewMutex(c.session, name).Lock(ctx)
}

func (c *etcdClient) close() { c.session.Close() }
