package cluster

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"

	"leasehold/transport"
)

// probeResponse is the outcome of one probe of an address.
type probeResponse struct {
	address string
	// endpoint is the IP address and port that was probed, if the address has several.
	endpoint string
	hello    transport.Hello
	err      error
}

// dialAddress returns an address that leads to the node that has responded, and to no other node.
func (r probeResponse) dialAddress() string {
	if r.endpoint != "" {
		return r.hello.Address
	}
	return r.address
}

// unreachable describes a probe that has failed.
func (r probeResponse) unreachable() string {
	return fmt.Sprintf("cannot reach node at %s: %s", r.address, briefCause(r.err))
}

// probeAll probes the addresses concurrently, each once, except this node's own. A name in --join
// may stand for all nodes, so it has one response for each of its IP addresses.
func (m *membership) probeAll(ctx context.Context, addresses []string) []probeResponse {
	responses := make([][]probeResponse, len(addresses))
	var probes sync.WaitGroup
	for i, address := range addresses {
		switch {
		case address == m.node.cfg.Address || slices.Contains(addresses[:i], address):
		case slices.Contains(m.node.cfg.Join, address):
			probes.Go(func() { responses[i] = m.probeEndpoints(ctx, address) })
		default:
			probes.Go(func() { responses[i] = []probeResponse{m.probeEndpoint(ctx, address, "")} })
		}
	}
	probes.Wait()
	return slices.Concat(responses...)
}

// probeEndpoints probes all IP addresses of a name concurrently.
func (m *membership) probeEndpoints(ctx context.Context, address string) []probeResponse {
	endpoints, err := m.node.transport.Resolve(ctx, address)
	if err != nil {
		return []probeResponse{{address: address, err: err}}
	}
	if len(endpoints) == 1 {
		return []probeResponse{m.probeEndpoint(ctx, address, "")}
	}
	responses := make([]probeResponse, len(endpoints))
	var probes sync.WaitGroup
	for i, endpoint := range endpoints {
		probes.Go(func() { responses[i] = m.probeEndpoint(ctx, address, endpoint) })
	}
	probes.Wait()

	// A name such as localhost lists its machines under IPv4 and again under IPv6, and the nodes may
	// listen on one of the two only. Silence in the unused version does not indicate another node.
	isIPv6 := func(r probeResponse) bool { return strings.HasPrefix(r.endpoint, "[") }
	inUse := make(map[bool]bool)
	for _, r := range responses {
		if r.err == nil {
			inUse[isIPv6(r)] = true
		}
	}
	return slices.DeleteFunc(responses, func(r probeResponse) bool { return len(inUse) > 0 && !inUse[isIPv6(r)] })
}

// probe asks whichever node listens at an address who it is.
func (m *membership) probe(ctx context.Context, address string) (transport.Hello, error) {
	r := m.probeEndpoint(ctx, address, "")
	return r.hello, r.err
}

// probeEndpoint sends one probe. A refusal counts as a response if it says who the node is.
func (m *membership) probeEndpoint(ctx context.Context, address, endpoint string) probeResponse {
	r := probeResponse{address: address, endpoint: endpoint}
	probe, err := m.node.transport.ProbeTarget(ctx, transport.Target{Address: address, Endpoint: endpoint, RoundTrip: askTimeout})
	if refused, ok := errors.AsType[*transport.RefusedError](err); ok && refused.From.Incarnation != "" {
		r.hello = refused.From
	} else if err != nil {
		m.node.log.Debug("a node does not respond", "address", address, "error", err)
		r.err = err
	} else {
		r.hello = probe.Hello()
		probe.Close()
	}
	return r
}

// briefCause says why a probe has failed. It omits details such as local port numbers, so that the
// text stays the same from one attempt to the next, and is logged once.
func briefCause(err error) string {
	if refused, ok := errors.AsType[*transport.RefusedError](err); ok {
		return refused.Text
	}
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		if lookup.IsNotFound {
			return "the name " + lookup.Name + " is unknown"
		}
		return "the name server fails to resolve " + lookup.Name
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok && invalid.Reason == x509.Expired {
		return "its certificate has expired or is not valid yet"
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Sprintf("no response within %v", askTimeout)
	}
	if cause := errors.Unwrap(err); cause != nil {
		err = cause // without the address
	}
	return err.Error()
}
