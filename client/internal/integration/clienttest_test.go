package integration

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/client/clienttest"
	"leasehold/cluster/clustertest"
	"leasehold/httpapi/wire"
)

// The test double of package clienttest responds as a real node does. Both get the same random
// requests at the same virtual times, and must return the same responses and events, including
// tokens, indexes, timestamps and remaining times.
func TestClienttest_AgreesWithRealNode(t *testing.T) {
	seeds := 20
	if testing.Short() {
		seeds = 4
	}
	seen := make(map[string]bool)
	for seed := range seeds {
		synctest.Test(t, func(t *testing.T) {
			d := newTwins(t, seen)
			g := &callGenerator{Rand: rand.New(rand.NewPCG(uint64(seed), 0))}
			for step := 1; step <= 400 && !t.Failed(); step++ {
				// Durations in requests are whole milliseconds, and each step has its own fraction
				// of a millisecond. Deadlines of different steps therefore never coincide, which
				// would leave their order open.
				time.Sleep(time.Duration(5+g.IntN(150))*time.Millisecond + time.Microsecond)
				if len(d.open) > 0 && g.IntN(20) == 0 {
					d.open[g.IntN(len(d.open))].disconnect()
				} else {
					d.send(g.next())
				}
				g.learn(d.compareResponses())
			}
			time.Sleep(15 * time.Second) // all waits, grants and lock delays end
			d.compareResponses()
			if len(d.open) > 0 {
				t.Errorf("%d requests have no response", len(d.open))
			}
			d.compareEvents("")
			d.compareEvents("jobs/")
			if t.Failed() {
				t.Logf("seed %d", seed)
			}
		})
	}
	for _, want := range strings.Fields(`held cooling wait_timeout not_holder lease_lost request_ended stale_token token_required
		renewed invalid_argument outcome_unknown event:leader event:granted event:renewed event:released event:expired
		event:reclaimed event:revoked event:queued event:abandoned event:cooling event:reopened event:written event:refused`) {
		if !seen[want] {
			t.Errorf("no sequence produced %s", want)
		}
	}
}

// The double refuses invalid requests with the status, code and field of a real node.
func TestClienttest_RefusesLikeRealNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newTwins(t, make(map[string]bool))
		for _, c := range invalidCalls() {
			d.send(c)
			if got := d.compareResponses(); len(got) != 1 || !bytes.Contains(got[0], []byte(`"status":4`)) {
				t.Errorf("%v was not refused: %s", c, got)
			}
		}
	})
}

// The double keeps as many events as a real node, and refuses a watch that needs older ones.
func TestClienttest_CompactsLikeRealNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newTwins(t, make(map[string]bool))
		for range 25 {
			d.send(postCall("/v1/renew-many", wire.RenewManyRequest{Holder: "a", Renewals: manyRenewals(500, "x")}))
			d.compareResponses()
		}
		d.send(getCall("/v1/events?since=0"))
		if d.compareResponses(); !d.seen["compacted"] {
			t.Error("the watch was not refused")
		}
	})
}

// apiCall is one HTTP request. The tests bypass package client, which would retry, batch and
// validate, so that they control exactly what a server receives.
type apiCall struct {
	method, path   string
	body           []byte
	unrenewedSince string
}

func (c apiCall) String() string {
	return fmt.Sprintf("%s %s %.300s %s", c.method, c.path, c.body, c.unrenewedSince)
}

func getCall(path string) apiCall { return apiCall{method: http.MethodGet, path: path} }

func postCall(path string, body any) apiCall {
	text, _ := json.Marshal(body)
	return apiCall{method: http.MethodPost, path: path, body: text}
}

func putCall(register string, write wire.WriteRequest) apiCall {
	c := postCall("/v1/registers/"+register, write)
	c.method = http.MethodPut
	return c
}

// twins sends each request to a real node and to the double.
type twins struct {
	t       *testing.T
	configs [2]client.Config // of the real node and of the double
	open    []*twinCall      // requests whose responses have not been compared yet
	seen    map[string]bool  // error codes and kinds of events that have been compared
	running sync.WaitGroup
}

type twinCall struct {
	apiCall
	disconnect context.CancelFunc
	responses  [2]chan []byte // each receives a body, or nil after a disconnect
}

func newTwins(t *testing.T, seen map[string]bool) *twins {
	c, transport := startNodes(t, 1)
	c.Leader()
	d := &twins{t: t, seen: seen, configs: [2]client.Config{
		{Servers: []string{clustertest.AddressOf("n1")}, HTTPClient: &http.Client{Transport: transport}},
		clienttest.NewServer(t).Config("test"),
	}}
	t.Cleanup(func() {
		d.running.Wait()
		transport.CloseIdleConnections()
	})
	return d
}

func (d *twins) send(c apiCall) {
	ctx, cancel := context.WithCancel(d.t.Context())
	call := &twinCall{apiCall: c, disconnect: cancel}
	for i, config := range d.configs {
		call.responses[i] = make(chan []byte, 1)
		d.running.Go(func() { call.responses[i] <- d.exchange(ctx, config, c) })
	}
	d.open = append(d.open, call)
}

func (d *twins) exchange(ctx context.Context, config client.Config, c apiCall) []byte {
	address := strings.TrimPrefix(config.Servers[0], "http://")
	r, err := http.NewRequestWithContext(ctx, c.method, "http://"+address+c.path, bytes.NewReader(c.body))
	if err != nil {
		d.t.Error(err)
		return nil
	}
	if c.unrenewedSince != "" {
		r.Header.Set("X-Leasehold-Unrenewed-Since", c.unrenewedSince)
	}
	var body []byte
	resp, err := config.HTTPClient.Do(r)
	if err == nil {
		defer resp.Body.Close()
		body, err = io.ReadAll(resp.Body)
	}
	if err != nil {
		if ctx.Err() == nil {
			d.t.Errorf("%v: %v", c, err)
		}
		return nil
	}
	return fmt.Appendf(nil, `{"http":%q,"type":%q,"body":%s}`, resp.Status, resp.Header.Get("Content-Type"), bytes.TrimSpace(body))
}

// compareResponses compares the responses that have arrived, and returns the real node's.
func (d *twins) compareResponses() (responses [][]byte) {
	synctest.Wait()
	d.open = slices.DeleteFunc(d.open, func(c *twinCall) bool {
		if len(c.responses[0]) != len(c.responses[1]) {
			d.t.Fatalf("%v: %d responses from the real node, %d from the double", c, len(c.responses[0]), len(c.responses[1]))
		}
		if len(c.responses[0]) == 0 {
			return false
		}
		want, got := <-c.responses[0], <-c.responses[1]
		if want == nil && got == nil {
			return true
		}
		if !d.agree("", d.decode(want), d.decode(got)) {
			d.t.Errorf("%v\nreal:   %.2000s\ndouble: %.2000s", c, want, got)
		}
		responses = append(responses, want)
		return true
	})
	return responses
}

func (d *twins) decode(text []byte) (value any) {
	if err := json.Unmarshal(text, &value); err != nil {
		d.t.Errorf("invalid response %q: %v", text, err)
	}
	return value
}

// agree compares two JSON values. It permits other names for the cluster and the node, and an error
// message of the double may omit the end of the real message.
func (d *twins) agree(field string, want, got any) bool {
	switch want := want.(type) {
	case map[string]any:
		got, ok := got.(map[string]any)
		if !ok || !slices.Equal(slices.Sorted(maps.Keys(want)), slices.Sorted(maps.Keys(got))) {
			return false
		}
		for key := range want {
			if !d.agree(key, want[key], got[key]) {
				return false
			}
		}
		return true
	case []any:
		got, ok := got.([]any)
		return ok && slices.EqualFunc(want, got, func(a, b any) bool { return d.agree(field, a, b) })
	case string:
		got, _ := got.(string)
		switch field {
		case "cluster_id", "id", "address":
			return got != ""
		case "detail":
			return got != "" && strings.HasPrefix(want, got)
		case "code":
			d.seen[want] = true
		}
	}
	return reflect.DeepEqual(want, got)
}

func (d *twins) compareEvents(prefix string) {
	var events [2][]wire.Event
	for i, config := range d.configs {
		api, err := client.NewAPI(config)
		if err != nil {
			d.t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(d.t.Context(), time.Minute)
		defer cancel()
		page, err := api.Leases(ctx, client.LeasesQuery{})
		if err != nil {
			d.t.Fatal(err)
		}
		for ev, err := range api.Watch(ctx, client.WatchOptions{Prefix: prefix, Since: new(uint64), Until: &page.Index}) {
			if err != nil {
				d.t.Fatal(err)
			}
			switch ev.Kind {
			case wire.KindLeader: // the servers differ in their names and start times
				ev.Node, ev.Why, ev.At = "", "", ""
			case wire.KindQueued: // a real node delays such an entry by up to 2 ms
				ev.At = ""
			}
			events[i] = append(events[i], ev)
		}
	}
	want, got := events[0], events[1]
	for i := range min(len(want), len(got)) {
		if want[i] != got[i] {
			d.t.Errorf("event %d of prefix %q\nreal:   %+v\ndouble: %+v", i, prefix, want[i], got[i])
			return
		}
		d.seen["event:"+want[i].Kind] = true
	}
	if len(want) != len(got) {
		d.t.Errorf("prefix %q: %d events from the real node, %d from the double", prefix, len(want), len(got))
	}
}
