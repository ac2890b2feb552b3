package main

import (
	"context"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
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
	api      *clientv3.Client
	session  *concurrency.Session
	lock     *concurrency.Mutex                      // the lock from the last call of queue, or nil
	renewals etcdserverpb.Lease_LeaseKeepAliveClient // opened by the first renewal
}

// acquire only creates a key. A Mutex would also search for other waiters.
func (c *etcdClient) acquire(ctx context.Context, name string) error {
	free := clientv3.Compare(clientv3.CreateRevision(name), "=", 0)
	put := clientv3.OpPut(name, "", clientv3.WithLease(c.session.Lease()))
	response, err := c.api.Txn(ctx).If(free).Then(put).Commit()
	if err == nil && !response.Succeeded {
		return fmt.Errorf("key %q already exists", name)
	}
	return err
}

func (c *etcdClient) queue(ctx context.Context, name string) error {
	c.lock = concurrency.NewMutex(c.session, name)
	return c.lock.Lock(ctx)
}

// renew keeps its stream open, as a session does. KeepAliveOnce would open one for each renewal.
func (c *etcdClient) renew(context.Context, string) (err error) {
	if c.renewals == nil {
		if c.renewals, err = clientv3.RetryLeaseClient(c.api).LeaseKeepAlive(c.api.Ctx()); err != nil {
			return err
		}
	}
	if err := c.renewals.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: int64(c.session.Lease())}); err != nil {
		return err
	}
	response, err := c.renewals.Recv()
	if err == nil && response.TTL <= 0 {
		return concurrency.ErrSessionExpired
	}
	return err
}

func (c *etcdClient) release(ctx context.Context, name string) error {
	if c.lock != nil {
		return c.lock.Unlock(ctx)
	}
	_, err := c.api.Delete(ctx, name)
	return err
}

func (c *etcdClient) probe(ctx context.Context, name string) error { return c.acquire(ctx, name) }

func (c *etcdClient) close() { c.session.Close() }
