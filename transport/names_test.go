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

func TestDialRaft_AbsentMember_CausesTwoLookupsPerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var names countingNames
		n1 := openNamed(t, memory.New(), "n1", "10.0.0.1", &names)
		dialFor := func(d time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			_, _ = n1.DialRaft(ctx, Member{}, "n2:1") // fails, because the name has no address
		}
		dialFor(absentAfter + time.Millisecond)
		names.lookups.Store(0)
		dialFor(10 * time.Second)
		if got := names.lookups.Load(); got < 19 || got > 21 {
			t.Errorf("dialing for 10 s caused %d lookups, want about 20", got)
		}
	})
}

func TestResolve_FindsANewRecordImmediately_UnlessTheMemberIsAbsent(t *testing.T) {
	for name, c := range map[string]struct {
		missingFor time.Duration
		connects   bool
		want       []string
	}{
		"the name was missing briefly": {time.Second, false, []string{"10.0.0.2:1"}},
		"the member is absent":         {time.Minute, false, nil},
		"the member has just returned": {time.Minute, true, []string{"10.0.0.2:1"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var names countingNames
			m := memory.New()
			n1 := openNamed(t, m, "n1", "10.0.0.1", &names)
			_, _ = n1.Resolve(t.Context(), "n2:1")
			time.Sleep(c.missingFor)
			if c.connects {
				probe(t, openNamed(t, m, "n2", "10.0.0.2", &names), "10.0.0.1:1")
			}
			_, _ = n1.Resolve(t.Context(), "n2:1")

			names.ip.Store(new("10.0.0.2"))
			if got, err := n1.Resolve(t.Context(), "n2:1"); !slices.Equal(got, c.want) {
				t.Errorf("%s: got %v, %v; want %v", name, got, err, c.want)
			}
		})
	}
}

func TestMayPause_NeverDelaysTheProbesThatPreventASecondCluster(t *testing.T) {
	listed := map[string]string{"n1": "n1:1", "n2": "n2:1"}
	for _, c := range []struct {
		from, to string
		want     bool
	}{{"n1:1", "n2:1", true}, {"n1:1", "n3:1", true}, {"n3:1", "n4:1", true}, {"n3:1", "n1:1", false}} {
		if got := mayPause(Hello{Address: c.from, Listed: listed}, c.to); got != c.want {
			t.Errorf("mayPause from %s to %s is %t, want %t", c.from, c.to, got, c.want)
		}
	}
}
