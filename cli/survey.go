package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/internal/plain"
	"leasehold/internal/serveraddr"
)

// noResponseError returns the error for a survey in which every node failed to respond or rejected the
// request.
func noResponseError(ctx context.Context, nodes []node) error {
	errs := []error{context.Cause(ctx)}
	for _, n := range nodes {
		if n.refuses() {
			return n.err
		}
		errs = append(errs, n.err)
	}
	return &unreachableCluster{errors.Join(errs...)}
}

// noticeAfter is how long a survey runs before it prints that it is still waiting.
const noticeAfter = 500 * time.Millisecond

// surveyNodes runs a survey, and prints a notice if a node is slow to respond.
func (p *program) surveyNodes(ctx context.Context, a *access, cl *client.API) []node {
	limit := min(a.timeout.duration(), client.DefaultTryTimeout)
	ask := func(ctx context.Context, server string) (wire.Status, error) {
		status, err := cl.Status(ctx, server) // the client applies the limit, after its DNS lookup
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			err = &timeoutError{server, limit}
		}
		return status, err
	}
	results := make(chan []node, 1)
	go func() { results <- survey(ctx, p.addresses(a), ask) }()
	select {
	case nodes := <-results:
		return nodes
	case <-time.After(noticeAfter):
		plain.Fprintf(p.stderr, "some nodes have not responded yet; waiting up to %v\n", limit)
		return <-results
	}
}

// timeoutError means that a node did not respond in time.
type timeoutError struct {
	server string
	limit  time.Duration
}

func (e *timeoutError) Error() string {
	return fmt.Sprintf("%s: no response within %v", withoutScheme(e.server), e.limit)
}

func (e *timeoutError) Unwrap() error { return context.DeadlineExceeded }

// unreachableCluster means that no node responded. Its message omits the causes, which the table
// has already shown.
type unreachableCluster struct{ cause error }

func (e *unreachableCluster) Error() string   { return "unreachable: no node responded" }
func (e *unreachableCluster) Unwrap() []error { return []error{client.ErrUnavailable, e.cause} }

// node is the result of a survey for one node.
type node struct {
	wire.Node // from the node's response or, if there is none, from the other nodes
	status    wire.Status
	err       error // why the status request failed
}

// refuses reports whether the node responded but rejected the request, for example because it
// requires an API key or TLS.
func (n node) refuses() bool {
	problem, ok := errors.AsType[*client.Error](n.err)
	return ok && problem.Status >= 400 && problem.Status < 500
}

// survey requests the status of the given servers and of every member that they name, once each. It
// works in waves: the members named in one wave's responses are queried in the next wave.
func survey(ctx context.Context, servers []string, ask func(context.Context, string) (wire.Status, error)) []node {
	found := make(map[string]node) // by address
	names := make(map[string]string)
	asked := make(map[string]bool) // includes addresses that differ from the one that the node reports
	for wave := servers; len(wave) > 0; {
		for _, n := range queryAll(ctx, wave, ask) {
			found[n.Address] = n
		}
		wave = nil
		for _, n := range found {
			for _, member := range membersKnownTo(n.status) {
				names[member.Address] = member.ID
				_, known := found[member.Address]
				if !known && !asked[member.Address] {
					asked[member.Address] = true
					wave = append(wave, member.Address)
				}
			}
		}
	}
	var nodes []node
	for _, n := range found {
		if n.err != nil {
			n.ID = names[n.Address]
		}
		nodes = append(nodes, n)
	}
	slices.SortFunc(nodes, func(a, b node) int {
		// Nodes with an unknown ID come last.
		return cmp.Or(cmp.Compare(min(len(b.ID), 1), min(len(a.ID), 1)),
			strings.Compare(a.ID, b.ID), strings.Compare(a.Address, b.Address))
	})
	return nodes
}

func queryAll(ctx context.Context, servers []string, ask func(context.Context, string) (wire.Status, error)) []node {
	nodes := make([]node, len(servers))
	var wg sync.WaitGroup
	for i, server := range servers {
		wg.Go(func() {
			status, err := ask(ctx, server)
			n := node{status: status, err: err}
			n.ID, n.Address = status.ID, status.Address
			if err != nil {
				// Use the same form as in member lists, so that the node does not appear twice.
				n.Address = withoutScheme(server)
			}
			nodes[i] = n
		})
	}
	wg.Wait()
	return nodes
}

// withoutScheme returns a server in the form in which nodes name each other, or unchanged if it is invalid.
func withoutScheme(server string) string {
	parsed, err := serveraddr.Parse(server, "http")
	if err != nil {
		return server
	}
	return parsed.Address + parsed.Path
}

func membersKnownTo(s wire.Status) []wire.Node {
	var members []wire.Node
	if s.Leader != nil {
		members = append(members, *s.Leader)
	}
	for _, peer := range s.Peers {
		members = append(members, peer.Node)
	}
	return slices.DeleteFunc(members, func(n wire.Node) bool { return n.Address == "" })
}

// errorDetail returns the message of an error without its error code.
func errorDetail(err error) string {
	if problem, ok := errors.AsType[*client.Error](err); ok {
		return problem.Detail
	}
	return err.Error()
}

// latestLeader returns the ID of the node that leads in the highest term, or "" if no node leads.
func latestLeader(nodes []node) string {
	leader, term := "", uint64(0)
	for _, n := range nodes {
		if n.err == nil && n.status.Role == "leader" && n.status.Term > term {
			leader, term = n.ID, n.status.Term
		}
	}
	return leader
}

// differentKeys reports each node whose keys file differs from the first node's.
func differentKeys(nodes []node) (remarks []string) {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n node) bool { return n.err != nil })
	name := func(n node) string {
		if n.status.Keys == "" {
			return "no keys file"
		}
		return "the keys " + n.status.Keys
	}
	for _, n := range nodes {
		if n.status.Keys == nodes[0].status.Keys {
			continue
		}
		risk := "clients may be locked out after a leader change, and without TLS, Raft connections are not authenticated"
		if n.status.Keys == "" || nodes[0].status.Keys == "" {
			risk = "a node without keys serves all data to everyone, and lets everyone write while it is the leader"
		}
		remarks = append(remarks, fmt.Sprintf("%s has %s, but %s has %s: give every node the same --keys file. Otherwise %s",
			nodes[0].ID, name(nodes[0]), n.ID, name(n), risk))
	}
	return remarks
}
