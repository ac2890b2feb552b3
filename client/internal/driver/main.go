// Command driver connects package client to the conformance suite. It uses only the client's public
// API, and can serve as a model for drivers in other languages. docs/use/write-a-client.md defines the
// protocol.
//
//	go build -o bin/driver ./client/internal/driver
//	bin/leasehold conformance bin/driver
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"leasehold/client"
)

type command struct {
	ID, Of, Slots           int
	Op, Name, Value, Prefix string
	Since                   uint64
	TTL                     millis `json:"ttl_ms"`
	Wait                    millis `json:"wait_ms"`
	For                     millis `json:"for_ms"`
	Timeout                 millis `json:"timeout_ms"`
	MaxRequestWait          millis `json:"max_request_wait_ms"`
}

type millis int64

func (m millis) duration() time.Duration { return time.Duration(m) * time.Millisecond }

// call is what later commands need to know about a command.
type call struct {
	command
	ctx    context.Context
	cancel context.CancelFunc
	finish chan struct{}
	lease  atomic.Pointer[client.Lease]
}

var (
	c      *client.Client
	output sync.Mutex // guards standard output
)

func main() {
	calls := make(map[int]*call)
	for input := json.NewDecoder(os.Stdin); ; {
		k := &call{finish: make(chan struct{}, 1)}
		if err := input.Decode(&k.command); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		k.ctx, k.cancel = context.WithCancel(context.Background())
		calls[k.ID] = k
		if k.Op == "open" {
			k.end(k.open())
		} else {
			go func(of *call) { k.end(k.run(of)) }(calls[k.Of])
		}
	}
}

func (k *call) open() (err error) {
	config := client.Config{
		Servers: strings.Split(os.Getenv("LEASEHOLD_SERVER"), ","), Key: os.Getenv("LEASEHOLD_KEY"),
		Timeout: k.Timeout.duration(), MaxRequestWait: k.MaxRequestWait.duration(),
	}
	if file := os.Getenv("LEASEHOLD_CA"); file != "" {
		pem, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		config.TLS.RootCAs.AppendCertsFromPEM(pem)
	}
	if c, err = client.New(config); err == nil {
		k.reply("ready", fields{"renews_while_blocked": true, "slots": true, "finds_leader": true})
	}
	return err
}

// run carries out a command. of is the command to which it refers, if any.
func (k *call) run(of *call) error {
	options := client.AcquireOptions{TTL: k.TTL.duration(), Wait: k.Wait.duration(), Value: k.Value, Slots: k.Slots}
	switch k.Op {
	case "acquire":
		l, err := c.Acquire(k.ctx, k.Name, options)
		if err != nil {
			return err
		}
		k.lease.Store(l)
		k.reply("acquired", fields{"token": l.Token(), "holder": l.Holder(), "name": l.Name(), "generation": l.Generation()})
		if <-l.Done(); l.State() == client.Lost {
			k.reply("lost", fields{"message": l.Err().Error()})
		}
	case "state", "block":
		time.Sleep(k.For.duration()) // Go has no event loop that a program could block
		k.reply("state", fields{"state": of.lease.Load().State().String()})
	case "release":
		return k.done(of.lease.Load().Release())
	case "set_value":
		return k.done(of.lease.Load().SetValue(k.ctx, k.Value))
	case "close":
		return k.done(c.Close())
	case "cancel":
		of.cancel()
	case "finish":
		of.finish <- struct{}{}
	case "elect":
		return c.Elect(k.ctx, k.Name, client.ElectOptions{AcquireOptions: options}, func(ctx context.Context, l *client.Lease) error {
			k.reply("elected", fields{"token": l.Token(), "holder": l.Holder()})
			<-ctx.Done()
			k.reply("stopping", fields{})
			<-k.finish
			return nil
		})
	case "observe":
		for h, err := range c.Observe(k.ctx, k.Name) {
			if err == nil { // after an error, Observe continues by itself
				k.reply("leader", fields{"token": h.Token, "holder": h.Holder, "value": h.Value})
			}
		}
		return context.Canceled
	case "watch":
		for e, err := range c.Watch(k.ctx, client.WatchOptions{Prefix: k.Prefix, Since: &k.Since}) {
			if err != nil {
				return err
			}
			k.reply("event", fields{"index": e.Index, "kind": e.Kind, "name": e.Name})
		}
		return context.Canceled
	default:
		return fmt.Errorf("unknown op %q", k.Op)
	}
	return nil
}

type fields map[string]any

func (k *call) reply(replyType string, f fields) {
	f["id"], f["type"] = k.ID, replyType
	output.Lock()
	defer output.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(f); err != nil {
		log.Fatal(err)
	}
}

func (k *call) done(err error) error {
	if err == nil {
		k.reply("done", fields{})
	}
	return err
}

// end reports the error of a command, if there is one.
func (k *call) end(err error) {
	refusal := new(client.Error)
	errors.As(err, &refusal)
	name := "LeaseholdError"
	switch {
	case err == nil:
		return
	case errors.Is(err, context.Canceled):
		k.reply("cancelled", fields{})
		return
	case errors.Is(err, client.ErrNotAcquired):
		name = "NotAcquired"
	case errors.Is(err, client.ErrLost):
		name = "LeaseLost"
	case errors.Is(err, client.ErrUnavailable):
		name = "Unavailable"
	case errors.Is(err, client.ErrUnknown):
		name = "OutcomeUnknown"
	case errors.Is(err, client.ErrCompacted):
		name = "Compacted"
	case refusal.Status == http.StatusBadRequest:
		name = "InvalidArgument"
	case refusal.Status == http.StatusUnauthorized, refusal.Status == http.StatusForbidden:
		name = "Denied"
	}
	k.reply("error", fields{"error": name, "code": refusal.Code, "holder": refusal.Holder(), "message": err.Error()})
}
