package conformance

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"

	"leasehold/internal/process"
	"leasehold/internal/story"
)

// driver is a running driver process. The trial's goroutine sends commands and takes replies, while
// package exec calls Write with the driver's output from another goroutine.
type driver struct {
	t       *trial
	name    string   // for the story
	network *network // nil if the client reaches the nodes directly
	process *process.Process
	stdin   io.WriteCloser
	sent    []command // the command with the ID n is at index n-1
	calls   []Call    // the same commands, for the evidence
	states  map[int]string

	renewsWhileBlocked bool
	supportsSlots      bool
	findsLeader        bool

	mu      sync.Mutex // guards the fields below
	partial []byte     // the beginning of the next line
	replies map[int][]reply
	history []reply // all replies, for the evidence
	unread  int     // number of replies that the trial has not taken
	broken  string  // the first violation of the protocol
}

// These limits stop a driver that writes without end.
const maxReplyLength, maxUnread = 64 << 10, 10_000

// startDriver starts a driver whose client reaches the cluster through a network of its own.
func (t *trial) startDriver(open command) *driver {
	return t.startDriverOn(t.newNetwork(t.cluster.servers()), t.config.Driver, open)
}

func (t *trial) startDriverOn(n *network, argv []string, open command) *driver {
	d := t.launchDriver(argv, open, "LEASEHOLD_SERVER="+n.servers())
	d.network = n
	return d
}

// launchDriver starts a driver with additional environment variables, and waits until it is ready.
func (t *trial) launchDriver(argv []string, open command, variables ...string) *driver {
	d := &driver{t: t, name: "client", replies: make(map[int][]reply), states: make(map[int]string)}
	if len(t.drivers) > 0 {
		d.name = fmt.Sprintf("client %d", len(t.drivers)+1)
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env, cmd.Stdout = append(process.Environment(), variables...), d
	cmd.Dir = t.config.Dir
	var err error
	d.stdin, err = cmd.StdinPipe()
	t.must(err, "create a pipe")
	d.process, err = process.Start(cmd)
	t.must(err, "start the driver")
	t.onCleanup(d.process.Kill)
	t.drivers = append(t.drivers, d)

	open.Op = "open"
	id := d.send(open)
	r, ok := d.await(startTimeout, id)
	if !ok {
		t.failf("The driver did not reply to %s within %v. It must read its input line by line, and flush its output after each line.", d.describe(id), startTimeout)
	}
	d.mustHaveType(r, "ready")
	d.renewsWhileBlocked, d.supportsSlots, d.findsLeader = r.RenewsWhileBlocked, r.Slots, r.FindsLeader
	return d
}

// Write receives the driver's standard output.
func (d *driver) Write(b []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for rest := b; len(rest) > 0 && d.broken == ""; {
		var line []byte
		var complete bool
		line, rest, complete = bytes.Cut(rest, []byte("\n"))
		d.partial = append(d.partial, line...)
		switch {
		case len(d.partial) > maxReplyLength:
			d.broken = fmt.Sprintf("The driver wrote a line of more than %d bytes.", maxReplyLength)
		case complete:
			d.receive(strings.TrimSpace(string(d.partial)))
			d.partial = d.partial[:0]
		}
	}
	return len(b), nil
}

// receive stores one line of output. The caller holds the mutex.
func (d *driver) receive(line string) {
	if line == "" {
		return
	}
	r := reply{at: d.t.story.Elapsed(), line: story.OneLine(line)}
	switch err := json.Unmarshal([]byte(line), &r); {
	case err != nil:
		d.broken = fmt.Sprintf("The driver wrote %q, which is not a valid reply: %v. Write everything except replies to standard error.", r.line, err)
	case r.ID == 0 || r.Type == "":
		d.broken = fmt.Sprintf("The driver wrote %s, but a reply needs a \"type\" and the \"id\" of its command.", r.line)
	case d.unread == maxUnread:
		d.broken = fmt.Sprintf("The driver wrote more than %d replies that no command asked for.", maxUnread)
	default:
		d.replies[r.ID] = append(d.replies[r.ID], r)
		d.history = append(d.history, r)
		d.unread++
		if r.Type != "state" { // stateFrom notes only the changes
			d.t.story.Notef(d.name, "%s", line)
		}
	}
}

// send writes a command and returns its ID.
func (d *driver) send(c command) int {
	c.ID = len(d.sent) + 1
	call := Call{At: d.t.story.Elapsed(), Op: c.Op, Lease: c.Name, TTL: time.Duration(c.TTLMillis) * time.Millisecond}
	if c.Of != 0 {
		call.Lease = d.sent[c.Of-1].Name
	}
	d.sent, d.calls = append(d.sent, c), append(d.calls, call)
	d.t.focus(call.Lease)
	line, _ := json.Marshal(c) // a command contains only strings and numbers
	if c.Op != "state" {
		d.t.story.Notef("suite", "to %s: %s", d.name, line)
	}
	// The write cannot block, because a trial never leaves enough commands unanswered to fill the
	// pipe. It fails if the driver has exited, which the wait for the reply reports.
	_, _ = d.stdin.Write(append(line, '\n'))
	return c.ID
}

// take returns the next reply to a command, if there is one.
func (d *driver) take(id int) (r reply, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.broken != "" {
		d.t.failf("%s", d.broken)
	}
	if len(d.replies[id]) == 0 {
		return reply{}, false
	}
	r, d.replies[id] = d.replies[id][0], d.replies[id][1:]
	d.unread--
	return r, true
}

// await waits for the next reply to a command, and reports whether it came within the timeout.
func (d *driver) await(timeout time.Duration, id int) (r reply, ok bool) {
	d.t.focus(d.calls[id-1].Lease)
	d.t.poll(timeout, func() bool {
		exited := d.process.Exited() // read first, so that no output can follow the take
		if r, ok = d.take(id); !ok && exited {
			d.t.violatef(Crashed, "The driver ended (%v) before it replied to %s.", d.process.State(), d.describe(id))
		}
		return ok
	})
	return r, ok
}

// next returns the next reply to a command.
func (d *driver) next(id int) reply {
	r, ok := d.await(patience, id)
	if !ok {
		d.t.violatef(Hangs, "The driver did not reply to %s within %v. Either the client's call has not ended, for example because a request has no timeout, or another command blocks this one, or the reply was not flushed.", d.describe(id), patience)
	}
	return r
}

// expect returns the next reply to a command, which must have the given type.
func (d *driver) expect(id int, replyType string) reply {
	return d.mustHaveType(d.next(id), replyType)
}

func (d *driver) mustHaveType(r reply, replyType string) reply {
	if r.Type != replyType {
		d.t.violatef(CallFailed, "The reply to %s must have the type %q, but the driver wrote %s.", d.describe(r.ID), replyType, r.line)
	}
	return r
}

// expectError returns the next reply to a command, which must be the named error.
func (d *driver) expectError(id int, name, because string) reply {
	r := d.next(id)
	if r.Type != "error" || r.Error != name {
		d.t.violatef(WrongError, "The reply to %s must be the error %s, because %s. The driver wrote %s.", d.describe(id), name, because, r.line)
	}
	return r
}

func (d *driver) describe(id int) string {
	return fmt.Sprintf("command %d (%s)", id, d.sent[id-1].Op)
}

// expectExit closes the driver's input, after which the driver must exit without help.
func (d *driver) expectExit() {
	d.t.story.Notef("suite", "closes the standard input of %s", d.name)
	d.t.record(Incident{Kind: InputClosed})
	d.stdin.Close()
	if !d.t.poll(patience, d.process.Exited) {
		d.t.violatef(KeepsRunning, "The driver was still running %v after the end of its input. The client must leave no thread, timer or socket that keeps a program alive.", patience)
	}
	if state := d.process.State(); !state.Success() {
		d.t.failf("At the end of its input, the driver must exit with 0, but it ended with %v.", state)
	}
}
