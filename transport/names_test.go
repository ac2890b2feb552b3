package transport

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/transport/memory"
)

type lookupFunc func() ([]string, error)

func (f lookupFunc) LookupHost(context.Context, string) ([]string, error) { return f() }

func TestResolve_FollowsTheNameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results := make(chan lookupFunc, 1)
		tr, err := Open(Config{Address: "n1:1", Network: struct {
			Network
			Resolver
		}{memory.New().Host("n1:1"), lookupFunc(func() ([]string, error) { return (<-results)() })}})
		if err != nil {
			t.Fatal(err)
		}
		defer tr.Close()
		for _, step := range []struct {
			what  string
			delay time.Duration
			ips   []string
			err   error
			want  []string
		}{
			{"the first lookup is awaited", 5 * time.Second, []string{"10.0.0.1", "fe80::1%eth0"}, nil, []string{"10.0.0.1:7", "[fe80::1%eth0]:7"}},
			{"a quick lookup is used immediately", 0, []string{"10.0.0.2"}, nil, []string{"10.0.0.2:7"}},
			{"a slow lookup is not awaited", 5 * time.Second, []string{"10.0.0.3"}, nil, []string{"10.0.0.2:7"}},
			{"a failure keeps the latest result", 0, nil, &net.DNSError{IsTimeout: true}, []string{"10.0.0.3:7"}},
			{"a name that is gone is forgotten", 0, nil, &net.DNSError{IsNotFound: true}, nil},
		} {
			results <- func() ([]string, error) {
				time.Sleep(step.delay)
				return step.ips, step.err
			}
			got, err := tr.Resolve(t.Context(), "host:7")
			if !slices.Equal(got, step.want) || (err != nil) != (step.want == nil) {
				t.Errorf("%s: got %v, %v; want %v", step.what, got, err, step.want)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestDialAny_SkipsEndpointsThatFailOrAreSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memory.New()
		l, err := network.Host("up:1").Listen("up:1")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		network.Cut("me:1", "silent:1")
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		c, err := dialAny(ctx, network.Host("me:1"), []string{"silent:1", "down:1", "up:1"})
		if err != nil || c.RemoteAddr().String() != "up:1" {
			t.Fatalf("got %v, %v", c, err)
		}
		c.Close()
		if _, err := dialAny(ctx, network.Host("me:1"), []string{"down:1", "silent:1"}); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("without a listener, got %v", err)
		}
	})
}

// countingNames resolves every host to the same IP address, or to none.
type countingNames struct {
	ip      atomic.Pointer[string]
	lookups atomic.Int64
}

func (n *countingNames) LookupHost(context.Context, string) ([]string, error) {
	n.lookups.Add(1)
	if ip := n.ip.Load(); ip != nil {
		return []string{*ip}, nil
	}
	return nil, &net.DNSError{IsNotFound: true}
}

// openNamed opens a node that advertises the address ID:1, and has the given host on the network.
func openNamed(t *testing.T, m *memory.Network, id, host string, names Resolver) *Transport {
	t.Helper()
	tr, err := Open(Config{
		Address: id + ":1", Bind: host + ":1",
		Self:  func() Hello { return Hello{ID: id, Address: id + ":1"} },
		Admit: func(string, Hello) error { return nil },
		Network: struct {
			Network
			Resolver
		}{m.Host(host + ":1"), names},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tr.Close() })
	return tr
}

func TestDialRaft_AbsentMember_CausesOneLookupPerSecond(t *testing.T) {
	for name, ip := range map[string]*string{"the name is unknown": nil, "nothing listens": new("10.0.0.2")} {
		synctest.Test(t, func(t *testing.T) {
			var names countingNames
			names.ip.Store(ip)
			n1 := openNamed(t, memory.New(), "n1", "10.0.0.1", &names)
			ctx, cancel := context.WithTimeout(t.Context(), 9500*time.Millisecond)
			defer cancel()
			if _, err := n1.DialRaft(ctx, Member{}, "n2:1"); err == nil || names.lookups.Load() != 10 {
				t.Errorf("%s: dialing for 9.5 s caused %d lookups and returned %v; want 10 lookups and an error", name, names.lookups.Load(), err)
			}
		})
	}
}

func TestResolve_NodeConnects_LooksUpOnlyForANewIPAddress(t *testing.T) {
	for name, c := range map[string]struct {
		before  *string
		lookups int64
	}{
		"the name was unknown":    {nil, 2},
		"the address has changed": {new("10.0.0.9"), 2},
		"the address is the same": {new("10.0.0.2"), 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			var names countingNames
			names.ip.Store(c.before)
			m := memory.New()
			n1 := openNamed(t, m, "n1", "10.0.0.1", &names)
			_, _ = n1.Resolve(t.Context(), "n2:1") // This lookup begins a pause.

			names.ip.Store(new("10.0.0.2"))
			probe(t, openNamed(t, m, "n2", "10.0.0.2", &names), "10.0.0.1:1")
			got, err := n1.Resolve(t.Context(), "n2:1")
			if !slices.Equal(got, []string{"10.0.0.2:1"}) || names.lookups.Load() != c.lookups {
				t.Errorf("%s: got %v, %v after %d lookups; want 10.0.0.2:1 after %d", name, got, err, names.lookups.Load(), c.lookups)
			}
		})
	}
}

func TestDialRaft_OldIPAddressIsSilent_RetriesAsSoonAsTheNameChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var names countingNames
		names.ip.Store(new("10.0.0.9"))
		m := memory.New()
		m.Cut("10.0.0.1:1", "10.0.0.9:1")
		n1 := openNamed(t, m, "n1", "10.0.0.1", &names)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		dialed := make(chan error)
		go func() {
			_, err := n1.DialRaft(ctx, Member{}, "n2:1")
			dialed <- err
		}()
		time.Sleep(1500 * time.Millisecond)

		names.ip.Store(new("10.0.0.2"))
		openNamed(t, m, "n2", "10.0.0.2", &names)
		probe(t, n1, "n2:1")
		if err := <-dialed; err != nil {
			t.Errorf("a probe has found the new IP address, but the dial failed: %v", err)
		}
	})
}
