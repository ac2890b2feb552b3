package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-zookeeper/zk"
)

type zookeeper struct {
	classpath string
}

func (zookeeper) String() string { return "ZooKeeper" }

func (zookeeper) nodePort() int { return forNodes }

// command gives the node the same heap size as ZooKeeper's own start script. By default, a node
// accepts only 60 connections from one address, and only 50 new ones can wait, so it raises both limits.
func (z zookeeper) command(ports ports, node int, dir string) ([]string, error) {
	var config strings.Builder
	fmt.Fprintf(&config, "dataDir=%s\nclientPortAddress=127.0.0.1\nclientPort=%d\n", dir, ports.port(node, forClients))
	config.WriteString("tickTime=2000\ninitLimit=10\nsyncLimit=5\nadmin.enableServer=false\n")
	config.WriteString("maxClientCnxns=0\nclientPortListenBacklog=4096\n")
	members := ports.advertised(z)                // Elections use other ports, which have no relays.
	members[node] = ports.address(node, forNodes) // A node listens on the address in its own entry.
	for i, address := range members {
		fmt.Fprintf(&config, "server.%d=%s:%d\n", i+1, address, ports.port(i, forElections))
	}
	file := filepath.Join(dir, "zoo.cfg")
	return []string{"java", "-Xmx1000m", "-cp", z.classpath, "org.apache.zookeeper.server.quorum.QuorumPeerMain", file}, errors.Join(
		os.WriteFile(file, []byte(config.String()), 0o600),
		os.WriteFile(filepath.Join(dir, "myid"), fmt.Append(nil, node+1), 0o600),
	)
}

// connect gives each client its own connection and session. A shared session would be slower, because
// ZooKeeper keeps the requests of a session in order.
func (zookeeper) connect(ctx context.Context, servers []string, count int) ([]client, error) {
	return open(count, func() (client, error) {
		hosts := eagerHosts{zk.NewDNSHostProvider(), ctx}
		conn, events, err := zk.Connect(servers, ttl, zk.WithHostProvider(hosts), zk.WithLogger(log.New(io.Discard, "", 0)))
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, conn.Close) // the calls of package zk take no context
		for event := range events {
			if event.State == zk.StateHasSession {
				return &zookeeperClient{conn: conn}, nil
			}
		}
		return nil, context.Cause(ctx)
	})
}

// eagerHosts makes a client try the servers again after probeInterval, until ctx ends. Package zk
// would sleep for a second, which would be most of the gap after a crash.
type eagerHosts struct {
	zk.HostProvider
	ctx context.Context
}

func (h eagerHosts) Next() (server string, pause bool) {
	server, triedAll := h.HostProvider.Next()
	if triedAll && !sleep(h.ctx, probeInterval) {
		return server, true // Package zk notices only during its pause that it has been closed.
	}
	return server, false
}

// status sends the command srvr. zk.FLWSrvr does the same, but rejects the version line of some builds.
func (zookeeper) status(ctx context.Context, server string) (status, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", server)
	if err != nil {
		return status{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := io.WriteString(conn, "srvr"); err != nil {
		return status{}, err
	}
	response, err := io.ReadAll(conn)
	if err != nil {
		return status{}, err
	}
	return parseSrvr(string(response))
}

// parseSrvr reads the response to srvr. The upper half of a zxid is the epoch.
func parseSrvr(response string) (status, error) {
	var zxid uint64
	var mode string
	_, rest, _ := strings.Cut(response, "Zxid: ")
	if _, err := fmt.Sscanf(rest, "0x%x\nMode: %s", &zxid, &mode); err != nil {
		return status{}, fmt.Errorf("unexpected response to srvr: %q", response)
	}
	return status{leads: mode == "leader", term: zxid >> 32, applied: zxid}, nil
}

// zookeeperClient keeps one session for its whole lifetime. Its ephemeral znodes are deleted when
// the session ends.
type zookeeperClient struct {
	conn *zk.Conn
	lock *zk.Lock // the lock from the last call of queue, or nil
}

var anyone = zk.WorldACL(zk.PermAll)

func (c *zookeeperClient) acquire(_ context.Context, name string) error {
	_, err := c.conn.Create("/"+name, nil, zk.FlagEphemeral, anyone)
	return err
}

func (c *zookeeperClient) queue(_ context.Context, name string) error {
	c.lock = zk.NewLock(c.conn, "/"+name, anyone)
	return c.lock.Lock()
}

func (c *zookeeperClient) renew(_ context.Context, name string) error {
	_, _, err := c.conn.Exists("/" + name)
	return err
}

func (c *zookeeperClient) release(_ context.Context, name string) error {
	if c.lock != nil {
		return c.lock.Unlock()
	}
	return c.conn.Delete("/"+name, -1)
}

func (c *zookeeperClient) probe(ctx context.Context, name string) error { return c.acquire(ctx, name) }

func (c *zookeeperClient) close() { c.conn.Close() }
