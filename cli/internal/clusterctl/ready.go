package clusterctl

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"leasehold/internal/oserr"
	"leasehold/internal/plain"
)

// awaitReady waits until the nodes are ready and there is a leader, and reports the result. A node that
// may be unable to reach a leader only has to respond. In manual mode, there need not be a leader, and a
// node is ready once it has formed or joined the cluster.
func (c *cluster) awaitReady(nodes nodeList, split partition) error {
	limit := 15 * time.Second
	isManual := c.is(manual)
	if c.is(slow) && !isManual {
		limit = time.Minute
		c.notef("waiting for the nodes, which takes several seconds in slow mode")
	}
	var (
		leader, lostData string
		giveUp           time.Time // set once a node has exited or has lost its data
	)
	decided := c.await(limit, func() bool {
		exited := c.exited()
		responding := nodes.where(func(node string) bool { return c.probe(node, "/livez") })
		s := c.survey() // after the probes, so that it has the cuts with which those nodes have started
		if len(s.voters) == 0 {
			s.voters = c.nodes // the cluster is still forming
		}
		connected := nodes.where(s.reachesEveryPossibleLeader)
		waiting := nodes.without(exited...).where(func(node string) bool {
			switch {
			case !responding.has(node):
				return true
			case !connected.has(node):
				return false
			case isManual:
				return s.statuses[node].Waiting != ""
			}
			return !c.probe(node, "/readyz")
		})
		lostData = ""
		for _, node := range waiting {
			lostData = cmp.Or(lostData, whyDataIsLost(s.statuses[node]))
		}
		if len(exited) == 0 && lostData == "" {
			if len(waiting) == 0 && len(connected) > 0 && !isManual {
				leader = c.leader()
				return leader != ""
			}
			return len(waiting) == 0
		}
		// Give the other nodes a moment to elect a leader without that node, or to fail as well.
		if giveUp.IsZero() {
			giveUp = time.Now().Add(2500 * time.Millisecond)
		}
		return time.Now().After(giveUp) || (len(waiting) == 0 || lostData != "") && c.leader() != ""
	})
	switch {
	case c.ctx.Err() != nil:
		return c.ctx.Err()
	case len(c.exited()) > 0:
		return c.failedStart()
	case lostData != "":
		return failf("%sThe node reports: %s", c.lostDataAdvice(c.statuses(c.processes().running())), lostData)
	case !decided:
		c.printNodes(c.Stderr, c.survey())
		return failf("the cluster is not ready after %.0f seconds. The nodes are still running; see their logs in %s", limit.Seconds(), c.path("n?.log"))
	case isManual:
		c.settle()
		leader = c.leader()
	case leader == "" && split.exists():
		c.reportFaults()
		return nil
	case leader == "":
		leader = c.leader()
	}
	c.reportFastFailover()
	if leader != "" {
		c.printf("%s leads at http://%s", leader, c.address(leader))
	}
	c.reportFaults()
	c.reportModes()
	c.reportNoLeader()
	c.reportWebUI("the web UI is at")
	c.reportPorts()
	return nil
}

// probeClient ignores the user's proxy, which must not affect requests to a local node.
var probeClient = http.Client{Timeout: statusTimeout, Transport: &http.Transport{DisableKeepAlives: true}}

// probe reports whether a node responds to a health check with success.
func (c *cluster) probe(node, path string) bool {
	resp, err := probeClient.Get("http://" + c.address(node) + path)
	if err != nil {
		return false
	}
	resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

// failedStart explains why nodes have exited, and what state the cluster is in. It restores their
// earlier settings, so that the next start does not repeat a mistake in LEASEHOLD_SERVE_FLAGS.
func (c *cluster) failedStart() error {
	if err := c.lockIfExists(); err != nil {
		return err
	}
	exited, procs := c.exited(), c.processes()
	var message plain.Lines
	for _, node := range exited {
		if c.state(procs, node) != dead {
			message += plain.Sprintf("another command has stopped or restarted %s in the meantime.\n", node)
			continue
		}
		message += c.whyExited(node) + "\n"
		if earlier := c.started[node].earlier; earlier == nil || c.saveSettings(node, *earlier) != nil {
			c.deleteFiles(node + ".flags")
		}
	}
	if len(procs.live()) == 0 {
		c.stopGateway()
	}
	c.unlock()
	message += c.lostDataAdvice(c.statuses(procs.running()))
	message += plain.Sprintf("%d of %d nodes are running and ", len(procs.running()), len(c.nodes))
	if leader := c.leader(); leader != "" {
		return failf("%s%s is the leader, so the cluster is available without %s.", message, leader, exited)
	}
	return failf("%snone of them reports that it is the leader; %s", message, c.noLeaderAdvice(c.survey()))
}

func (c *cluster) whyExited(node string) plain.Lines {
	message := plain.Sprintf("%s exited during startup. The last lines of %s:", node, c.path(node+".log"))
	for line := range strings.Lines(c.lastLines(node, 3)) {
		line, _, _ = strings.Cut(line, " "+oserr.Remedy) // lostDataAdvice is more specific
		message += plain.Sprintf("\n  %s", strings.TrimRight(line, "\r\n"))
	}
	return message
}

// reportWebUI prints the text and the address of the web UI at the gateway, or else at the first running node.
func (c *cluster) reportWebUI(text string) {
	if _, found := c.findGateway(); found {
		c.notef("%s http://%s/", text, c.gatewayAddress())
	} else if nodes := c.processes().running(); len(nodes) > 0 {
		c.notef("%s http://%s/ (every running node serves it)", text, c.address(nodes[0]))
	}
}
