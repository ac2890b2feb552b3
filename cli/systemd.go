package cli

import (
	"context"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	urfave "github.com/urfave/cli/v2"

	"leasehold/cluster"
)

// socketVariable names the socket on which systemd wants to hear from a service of
// Type=notify; see sd_notify(3).
const socketVariable = "NOTIFY_SOCKET"

// flagsVariable is how the packaged service gets its flags from /etc/default/leasehold.
const flagsVariable = "LEASEHOLD_SERVE_FLAGS"

// explainServiceFlags adds the likely cause to a usage error if systemd has started the node without
// its flags. systemd skips a file in UTF-16, and an assignment that follows a byte-order mark.
func (p *program) explainServiceFlags(c *urfave.Context, err error) error {
	if p.env(socketVariable) == "" || p.env(flagsVariable) != "" || c.IsSet("id") {
		return err
	}
	return usagef(c, "%v, and %s is empty. Set it in /etc/default/leasehold, which systemd reads only as UTF-8 without a byte-order mark",
		err, flagsVariable)
}

// notifySystemd says that the node has begun to serve, and from then on what it waits for.
// A node without a leader has begun as well: one that systemd killed for waiting would
// never see the others.
func notifySystemd(ctx context.Context, socket string, node *cluster.Node, logger hclog.Logger) {
	if socket == "" {
		return
	}
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		logger.Warn("systemd does not learn that this node has started", "error", err)
		return
	}
	defer conn.Close()
	tell := func(state string) {
		if _, err := conn.Write([]byte(state)); err != nil {
			logger.Warn("systemd does not hear from this node", "state", state, "error", err)
		}
	}
	tell("READY=1\nSTATUS=" + oneLineStatus(node))
	look := time.NewTicker(time.Second)
	defer look.Stop()
	for told := ""; ; {
		select {
		case <-look.C:
			if now := oneLineStatus(node); now != told {
				tell("STATUS=" + now)
				told = now
			}
		case <-ctx.Done():
			tell("STOPPING=1")
			return
		}
	}
}

// oneLineStatus is what `systemctl status` shows of a node.
func oneLineStatus(node *cluster.Node) string {
	if err := node.Ready(); err != nil {
		return strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	if leader, _ := node.Leader(); leader.ID != node.ID() {
		return "follows " + leader.ID
	}
	return "leads"
}
