package raftpuzzles

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"leasehold/grading/exercise"
	"leasehold/httpapi/wire"
	"leasehold/internal/process"
)

const (
	// requestTimeout is about how long a leader tries to commit a request before it responds with 504.
	requestTimeout = 2 * time.Second
	// responseTimeout is how long the next command waits for a response. Only a request that is queued for a
	// lease, or was sent to a paused node, takes longer.
	responseTimeout = 3 * requestTimeout
	// patience bounds each wait for the nodes.
	patience = 30 * time.Second
)

// replay is a new cluster in manual mode. It runs the student's commands through "leasehold cluster", so
// that they mean exactly what they meant when the student typed them. Such nodes outlive a check that is killed with
// SIGKILL.
//
// One goroutine owns a replay. Each client request has another goroutine, which only fills in its exchange.
type replay struct {
	ctx      context.Context
	cancel   context.CancelFunc
	job      *exercise.Job
	dir      string
	basePort int
	client   *http.Client

	history history
	traces  [nodeCount]trace
	pending []*exchange // the requests whose responses have not been noted yet
	lines   []string    // the story
}

// exchange is a client's request. Its other fields may be read once done is closed.
type exchange struct {
	command
	done    chan struct{}
	outcome string // such as "200 OK"
	// identity is that of the grant in the response, or of an acquire whose outcome is unknown.
	identity                         identity
	isUnknown, isGranted, isNewGrant bool
}

func (e *exchange) isAcquire() bool { return strings.HasPrefix(e.request.path, "/v1/acquire") }

// identity is what makes two acquires the same request.
type identity struct{ name, holder, requestID string }

func identify(nameOrSlot, holder, requestID string) identity {
	name, _, _ := strings.Cut(nameOrSlot, "~")
	return identity{name, holder, requestID}
}

func startReplay(ctx context.Context, job *exercise.Job) (r *replay, err error) {
	r = &replay{job: job, client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	if r.basePort, err = process.FreeBasePort(nodeCount); err != nil {
		return nil, err
	}
	if r.dir, err = os.MkdirTemp(job.Scratch, "cluster"); err != nil {
		return nil, err
	}
	r.ctx, r.cancel = context.WithCancel(ctx)
	if _, err = r.run(r.ctx, "cluster", "start", strconv.Itoa(nodeCount), "--manual"); err == nil {
		err = r.observe()
	}
	if err != nil {
		r.stop()
		return nil, fmt.Errorf("start the nodes: %w", err)
	}
	return r, nil
}

// stop ends the requests and the nodes, even if the check has been interrupted.
func (r *replay) stop() {
	r.cancel()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.ctx), 2*patience)
	defer cancel()
	if _, err := r.run(ctx, "cluster", "stop"); err != nil {
		r.job.Notef("The nodes in %s may still be running: %v", r.dir, err)
	}
}

// run runs a command of leasehold on this cluster, and returns its output. If the command fails, the
// error is a [refusal].
func (r *replay) run(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, r.job.Program, args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // so that it records the nodes that it has started
	cmd.WaitDelay = patience
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "LEASEHOLD") })
	cmd.Env = append(cmd.Env, "LEASEHOLD_CLUSTER_DIR="+r.dir, "LEASEHOLD_BASE_PORT="+strconv.Itoa(r.basePort))
	output, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() && ctx.Err() == nil {
		message, _, _ := strings.Cut(string(exit.Stderr), "\nto list the commands")
		_, message, _ = strings.Cut(message, ": ") // without the name of the program
		return "", refusal(strings.TrimRight(message, ".\n"))
	}
	return string(output), err
}

// refusal is the message of a command that has failed.
type refusal string

func (r refusal) Error() string { return string(r) }

// perform performs a command, waits for its effects, and adds the resulting state to the history. If the
// cluster refuses the command, the replay can continue, as a terminal does.
func (r *replay) perform(c command) (refused, err error) {
	if heading := fmt.Sprintf("line %d: %s", c.line, c.text); !slices.Contains(r.lines, heading) {
		r.lines = append(r.lines, heading)
	}
	err = r.begin(c)
	if message, ok := errors.AsType[refusal](err); ok {
		r.lines = append(r.lines, "    refused: "+string(message))
		refused = lineError{c.line, string(message)}
	} else if err != nil {
		return nil, err
	}
	if err := r.observe(); err != nil || c.is("kill") || c.is("stop") {
		return refused, err
	}
	return refused, r.checkSurvivors()
}

// checkSurvivors returns an error if a node has ended during the last command, which has stopped no node.
// The nodes are known to be right, so the machine is at fault.
func (r *replay) checkSurvivors() error {
	before := r.history[len(r.history)-2]
	for i, n := range r.history.last().nodes {
		if n.process == dead && before.nodes[i].process != dead {
			log, _ := os.ReadFile(filepath.Join(r.dir, n.id+".log")) // the log only improves the message
			lines := strings.Split(strings.TrimSpace(string(log)), "\n")
			return fmt.Errorf("%s stopped by itself on this machine, and its log ends with: %s", n.id, lines[len(lines)-1])
		}
	}
	return nil
}

func (r *replay) begin(c command) error {
	var addresses []string
	for _, node := range c.nodes {
		address, err := r.addressOf(node)
		if err != nil {
			return err
		}
		addresses = append(addresses, address)
	}
	switch {
	case c.typo != "":
		return c.typo
	case c.sleep > 0:
		select {
		case <-r.ctx.Done():
		case <-time.After(c.sleep):
		}
		return r.ctx.Err()
	case c.request != nil:
		e := &exchange{command: c, done: make(chan struct{})}
		r.pending = append(r.pending, e)
		go r.send(e, addresses[0])
		select {
		case <-e.done:
		case <-time.After(responseTimeout):
		}
		return nil
	case c.args[0] == "fault":
		c.args = slices.Concat(c.args[:2], []string{"--server", strings.Join(addresses, ",")}, c.args[2:])
		if !c.is("heal") {
			c.args = append(c.args, "--for", cmp.Or(c.lasts, 24*time.Hour).String())
		}
	}
	output, err := r.run(r.ctx, c.args...)
	for line := range strings.Lines(output) {
		if strings.Contains(line, "earlier cuts") {
			r.lines = append(r.lines, "    "+strings.TrimSpace(line))
		}
	}
	return err
}

func (r *replay) address(i int) string { return process.Address(r.basePort + 1 + i) }

// addressOf returns the address of the node that an ID or "leader" names. Without a leader, that word
// names any running node, as it does at a gateway.
func (r *replay) addressOf(name string) (string, error) {
	var address string
	var leaderTerm uint64
	for i, n := range r.history.last().nodes {
		switch {
		case n.id == name:
			return r.address(i), nil
		case name != "leader" || n.process != running:
		case n.leads() && n.term > leaderTerm:
			address, leaderTerm = r.address(i), n.term
		case address == "":
			address = r.address(i)
		}
	}
	if address == "" {
		return "", refusal("no node is running")
	}
	return address, nil
}

// send sends a client's request once, as curl does.
func (r *replay) send(e *exchange, address string) {
	defer close(e.done)
	e.outcome = "no response"
	req, err := http.NewRequestWithContext(r.ctx, e.request.method, "http://"+address+e.request.path, strings.NewReader(e.request.body))
	if err != nil {
		return
	}
	client := *r.client
	client.Timeout = e.request.timeout
	if !e.request.follows {
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	resp, err := client.Do(req)
	if err != nil {
		return
	}
	defer resp.Body.Close()
	e.outcome = resp.Status
	body := json.NewDecoder(io.LimitReader(resp.Body, 1<<20))
	var grant wire.Grant
	var problem wire.Problem
	switch {
	case resp.StatusCode == http.StatusOK && body.Decode(&grant) == nil:
		e.identity = identify(grant.Name, grant.Holder, grant.RequestID)
		e.isGranted, e.isNewGrant = true, e.isAcquire() && !grant.Replayed
	case resp.StatusCode >= 400 && body.Decode(&problem) == nil:
		e.outcome = fmt.Sprintf("%d %s: %s", resp.StatusCode, problem.Code, problem.Detail)
		var sent wire.AcquireRequest
		_ = json.Unmarshal([]byte(e.request.body), &sent)                // the outcome of an invalid request is never unknown
		e.identity = identify(sent.Name, sent.Holder, problem.RequestID) // the server may have generated the ID
		e.isUnknown = problem.Code == "outcome_unknown"
	}
}

// noteResponses adds the responses that have arrived to the story, and returns their requests.
func (r *replay) noteResponses() (ended []*exchange) {
	r.pending = slices.DeleteFunc(r.pending, func(e *exchange) bool {
		select {
		case <-e.done:
		default:
			return false
		}
		r.lines = append(r.lines, fmt.Sprintf("    the request of line %d got %s", e.line, e.outcome))
		ended = append(ended, e)
		return true
	})
	return ended
}

// story returns the commands and the responses so far. Without --verbose, it returns only the latest.
func (r *replay) story() []string {
	const shown = 20
	if len(r.lines) == 0 {
		return nil
	}
	lines := r.lines
	if !r.job.Verbose && len(lines) > shown {
		lines = slices.Concat([]string{"…"}, lines[len(lines)-shown:])
	}
	return append(lines, "")
}
