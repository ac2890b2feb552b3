package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	urfave "github.com/urfave/cli/v2"

	"leasehold/httpapi/gateway"
	"leasehold/internal/keyrule"
	"leasehold/internal/loopback"
	proc "leasehold/internal/process"
	"leasehold/internal/serveraddr"
	"leasehold/supervise"
)

func (p *program) gatewayCommand() *urfave.Command {
	a := newAccess()
	flags := slices.DeleteFunc(a.flags(), func(f urfave.Flag) bool { return !slices.Contains([]string{"server", "ca"}, f.Names()[0]) })
	return &urfave.Command{
		Name:      "gateway",
		Usage:     "reach the whole cluster and its web UI at one address",
		UsageText: "leasehold gateway [--server HOST:PORT,…] [--bind HOST:PORT]",
		Description: `Serves the web UI, passes /nodes/ID/… to that member, and brings every other request to the
leader. Use it where only one port is in reach, as through a tunnel or from outside a container.

The gateway stores nothing. It uses the cluster to which most of the servers belong, so list
each node by its own address. Restart the gateway after you wipe or restore the cluster. It
passes the API keys of its clients to the nodes, and serves plain HTTP even if they use TLS.
Without --ca, it refuses a request with a key, unless each server is a loopback address or
begins with http:// or https://.`,
		Flags: append(flags,
			&urfave.StringFlag{Name: "bind", Value: "127.0.0.1:8100", Usage: "listen on `HOST:PORT`"},
			&urfave.StringFlag{Name: "allow-host", Usage: "publish the cluster at the host `NAME` of this machine or a proxy; the nodes must have API keys, unless --insecure is set"},
			&urfave.BoolFlag{Name: "allow-lab", DisableDefaultText: true, Usage: "let clients inject faults and kill nodes although --allow-host is set or --bind is not a loopback address"},
			&urfave.BoolFlag{Name: "insecure", DisableDefaultText: true, Usage: "let --bind be reachable from other machines, although their requests and API keys are not encrypted, and publish nodes without API keys at IP addresses, names without a dot, and --allow-host"},
		),
		Action: func(c *urfave.Context) error { return p.gateway(c, a) },
	}
}

func (p *program) gateway(c *urfave.Context, a *access) error {
	cfg, err := p.gatewayConfig(c, a)
	if err != nil {
		return err
	}
	proc.OnTerminate(func() { p.signals.Handle(syscall.SIGTERM) })
	l, err := net.Listen("tcp", c.String("bind"))
	if err != nil {
		return fmt.Errorf("%w; choose another address with --bind", err)
	}
	log := newLogQueue(p.stderr)
	defer log.close()
	cfg.Logger = newLogger(hclog.LoggerOptions{Name: "gateway", Output: log})
	cfg.Logger.Info("serving", "url", localURL(l.Addr()), "listening", l.Addr().String(), "servers", strings.Join(cfg.Servers, ","))
	if err := gateway.Serve(c.Context, l, cfg); err != nil {
		return err
	}
	// As for a node, only SIGINT must be visible to the shell.
	if stopped, ok := errors.AsType[*supervise.SignalError](context.Cause(c.Context)); ok && stopped.Signal == syscall.SIGINT {
		return &stoppedError{stopped}
	}
	return nil
}

// localURL returns a URL at which this machine reaches a listener. A browser cannot open 0.0.0.0 or [::].
func localURL(listener net.Addr) string {
	address := *listener.(*net.TCPAddr)
	if address.IP.IsUnspecified() {
		address.IP = net.IPv4(127, 0, 0, 1) // Go listens on both IPv4 and IPv6
	}
	return "http://" + address.String() + "/"
}

var bareHostName = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

func (p *program) gatewayConfig(c *urfave.Context, a *access) (cfg gateway.Config, err error) {
	if err := noArguments(c); err != nil {
		return cfg, err
	}
	host, port, _ := net.SplitHostPort(c.String("bind"))
	if !barePort.MatchString(port) {
		return cfg, usagef(c, "invalid --bind %q: must have the form HOST:PORT, such as 127.0.0.1:8100", c.String("bind"))
	}
	cfg.BindHost = host
	if name := c.String("allow-host"); c.IsSet("allow-host") {
		if !bareHostName.MatchString(name) && net.ParseIP(name) == nil {
			return cfg, usagef(c, "invalid --allow-host %q: must be one host name without a scheme or a port, such as lab.example", name)
		}
		cfg.HostName = name
	}
	open := exposure{
		addresses: []string{c.String("bind")}, insecure: c.Bool("insecure"),
		risk:   "other machines could use the cluster through this gateway, with unencrypted requests and API keys",
		remedy: "Bind the gateway to 127.0.0.1 behind a tunnel or an HTTPS proxy",
	}
	if err := open.check(); err != nil {
		return cfg, asUsageError(c, err)
	}
	cfg.Insecure = c.Bool("insecure")
	isPrivate := isLoopback(c.String("bind")) && cfg.HostName == ""
	cfg.Lab = isPrivate || c.Bool("allow-lab")
	access, err := p.target(c, a)
	if err != nil {
		return cfg, err
	}
	if access.ClusterID != "" {
		return cfg, usagef(c, "a gateway cannot check that the default servers or those in %s belong to the cluster in %s; name the servers with --server", serversVariable, clusterIDVariable)
	}
	if err := access.Validate(); err != nil {
		return cfg, asUsageError(c, err)
	}
	if cfg.TLS, err = a.readCA(c.Context, p.env); err != nil {
		return cfg, asUsageError(c, err)
	}
	given, err := serveraddr.ParseList(access.Servers, cfg.TLS != nil)
	if err != nil {
		return cfg, asUsageError(c, err)
	}
	for _, server := range given.Servers {
		if server.Path != "" {
			return cfg, usagef(c, "server %q has a path; give the address of a node", server.Address+server.Path)
		}
		if cfg.TLS == nil && server.Scheme == "https" {
			cfg.TLS = new(tls.Config) // either all nodes use TLS, or none does
		}
		cfg.Servers = append(cfg.Servers, server.Address)
	}
	if cfg.TLS == nil {
		cfg.KeyRefusal = keyrule.Check(given.Servers, false)
	}
	cfg.Dial = loopback.Dialer{Timeout: 3 * time.Second}.DialContext
	return cfg, nil
}
