package transport

import (
	"context"
	"errors"
	"net"
	"slices"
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
			t.Fatalf("dialAny returned %v, %v, want a connection to up:1", c, err)
		}
		c.Close()
		if _, err := dialAny(ctx, network.Host("me:1"), []string{"down:1", "silent:1"}); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("without a listener: got %v, want connection refused", err)
		}
	})
}
