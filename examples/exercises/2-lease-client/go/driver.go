// This program connects the client in client.go to the check, which sends it one JSON command per
// line. docs/use/write-a-client.md defines the protocol. You do not need to read or change this file.
package main

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"time"
)

type command struct {
	ID            int    `json:"id"`
	Op            string `json:"op"`
	Of            int    `json:"of"` // the ID of the acquire to which this command refers
	Name          string `json:"name"`
	TTLMillis     int64  `json:"ttl_ms"`
	TimeoutMillis int64  `json:"timeout_ms"`
}

type reply map[string]any

// driver carries out one command at a time. The client may report a loss from any goroutine.
type driver struct {
	holder string
	client *Client
	leases map[int]*Lease

	mu  sync.Mutex // guards out
	out *json.Encoder
}

func main() {
	d := &driver{holder: "alice-" + rand.Text()[:6], leases: make(map[int]*Lease), out: json.NewEncoder(os.Stdout)}
	os.Stdout = os.Stderr // keeps the client's debugging output apart from the replies
	for in := json.NewDecoder(os.Stdin); ; {
		c := command{TimeoutMillis: 10_000}
		if err := in.Decode(&c); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			log.Fatalf("read a command: %v", err)
		}
		replied := make(chan struct{})
		r, err := d.execute(c, replied)
		if err != nil {
			r = errorReply(err)
		}
		d.write(c.ID, r)
		close(replied)
	}
}

// execute carries out a command. replied is closed when its reply has been written.
func (d *driver) execute(c command, replied <-chan struct{}) (reply, error) {
	switch lease := d.leases[c.Of]; {
	case c.Op == "open":
		servers := strings.Split(os.Getenv("LEASEHOLD_SERVER"), ",")
		d.client = NewClient(servers, d.holder, time.Duration(c.TimeoutMillis)*time.Millisecond)
		return reply{"type": "ready"}, nil
	case c.Op == "acquire" && d.client != nil:
		return d.acquire(c, replied)
	case c.Op == "state" && lease != nil:
		return reply{"type": "state", "state": lease.State()}, nil
	case c.Op == "release" && lease != nil:
		return reply{"type": "done"}, lease.Release()
	case c.Op == "close":
		var failures []error
		for _, l := range d.leases {
			failures = append(failures, l.Release())
		}
		return reply{"type": "done"}, errors.Join(failures...)
	}
	return nil, fmt.Errorf("the driver cannot carry out the command %q", c.Op)
}

func (d *driver) acquire(c command, replied <-chan struct{}) (reply, error) {
	lease, err := d.client.Acquire(c.Name, time.Duration(c.TTLMillis)*time.Millisecond, func(reason string) {
		go func() {
			<-replied // a loss must not overtake the reply to its acquire
			d.write(c.ID, reply{"type": "lost", "message": reason})
		}()
	})
	if err != nil {
		return nil, err
	}
	if lease == nil {
		return nil, errors.New("the client returned neither a lease nor an error")
	}
	d.leases[c.ID] = lease
	return reply{"type": "acquired", "token": lease.Token, "holder": d.holder}, nil
}

func errorReply(err error) reply {
	e := &Error{Kind: LeaseholdError, Message: err.Error()}
	errors.As(err, &e)
	return reply{"type": "error", "error": e.Kind, "message": e.Message, "code": e.Code, "holder": e.Holder}
}

func (d *driver) write(id int, r reply) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r["id"] = id
	if err := d.out.Encode(r); err != nil {
		log.Fatalf("write a reply: %v", err)
	}
}
