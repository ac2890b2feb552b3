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
)

// noneAnswered is the error if no node has answered, or none that takes such a question.
func noneAnswered(ctx context.Context, nodes []node) error {
	errs := []error{context.Cause(ctx)}
	for _, n := range nodes {
		if n.refuses() {
			return n.err
		}
		errs = append(errs, n.err)
	}
	return &unreachableCluster{errors.Join(errs...)}
}

// noticeAfter is when a survey says that it is still waiting.
const noticeAfter = 500 * time.Millisecond

// askNodes makes a survey, and tells the user if a node keeps it waiting.
func (p *program) askNodes(ctx context.Context, a *access, cl *client.API) []node {
	limit := min(a.timeout.duration(), client.DefaultTryTimeout)
	ask := func(ctx context.Context, server string) (wire.Status, error) {
		status, err := cl.Status(ctx, server) // the client applies the limit, after its DNS lookup
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			err = &timeoutError{server, limit}
		}
		return status, err
	}
	answers := make(chan []node, 1)
	go func() { answers <- survey(ctx, p.addresses(a), ask) }()
	select {
	case nodes := <-answers:
		return nodes
	case <-time.After(noticeAfter):
		fmt.Fprintf(p.stderr, "some nodes have not responded yet; waiting up to %v\n", limit)
		return <-answers
	}
}

// timeoutError: a node did not answer in time.
type timeoutError struct {
	server string
	limit  time.Duration
}

func (e *timeoutError) Error() string {
	return fmt.Sprintf("%s: no response within %v", withoutScheme(e.server), e.limit)
}

func (e *timeoutError) Unwrap() error { return context.DeadlineExceeded }

// unreachableCluster: no node answered. The table has said so for each.
type unreachableCluster struct{ cause error }

func (e *unreachableCluster) Error() string   { return "unreachable: no node responded" }
func (e *unreachableCluster) Unwrap() []error { return []error{client.ErrUnavailable, e.cause} }

// node is a node of a survey.
type node struct {
	wire.Node // as it names itself; without an answer, as others name it
	status    wire.Status
	err       error // it did not answer
}

// refuses reports whether the node is there, and wants a key or TLS.
func (n node) refuses() bool {
	problem, ok := errors.AsType[*client.Error](n.err)
	return ok && problem.Status >= 400 && problem.Status < 500
}

// survey asks the servers and whatever members they name, each once, in waves:
// those that an answer names are asked in the next.
func survey(ctx context.Context, servers []string, ask func(context.Context, string) (wire.Status, error)) []node {
	found := make(map[string]node) // by address
	names := make(map[string]string)
	asked := make(map[string]bool) // also under addresses that a node does not call itself by
	for wave := servers; len(wave) > 0; {
		for _, n := range askAll(ctx, wave, ask) {
			found[n.Address] = n
		}
		wave = nil
		for _, n := range found {
			for _, member := range membersKnownTo(n.status) {
				names[member.Address] = member.ID
				_, answered := found[member.Address]
				if !answered && !asked[member.Address] {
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
		// Those whose name nobody knows come last.
		return cmp.Or(cmp.Compare(min(len(b.ID), 1), min(len(a.ID), 1)),
			strings.Compare(a.ID, b.ID), strings.Compare(a.Address, b.Address))
	})
	return nodes
}

func askAll(ctx context.Context, servers []string, ask func(context.Context, string) (wire.Status, error)) []node {
	nodes := make([]node, len(servers))
	var wg sync.WaitGroup
	for i, server := range servers {
		wg.Go(func() {
			status, err := ask(ctx, server)
			n := node{status: status, err: err}
			n.ID, n.Address = status.ID, status.Address
			if err != nil {
				// As members are named, or it would be taken for another node.
				n.Address = withoutScheme(server)
			}
			nodes[i] = n
		})
	}
	wg.Wait()
	return nodes
}

func withoutScheme(server string) string {
	_, address, found := strings.Cut(server, "://")
	if !found {
		address = server
	}
	return strings.TrimSuffix(address, "/")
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

// why returns the reason of an error without its code.
func why(err error) string {
	var problem *client.Error
	if errors.As(err, &problem) {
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

// guardRemarks says of the nodes that answer which can be reached by whom they should not, and
// which have another file of keys than the first: after a change of leader clients could be
// locked out.
func guardRemarks(nodes []node) (remarks []string) {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n node) bool { return n.err != nil })
	name := func(n node) string {
		if n.status.Keys == "" {
			return "no keys file"
		}
		return "the keys " + n.status.Keys
	}
	for _, n := range nodes {
		if n.status.Warning != "" {
			remarks = append(remarks, n.ID+": "+n.status.Warning)
		}
		if n.status.Keys != nodes[0].status.Keys {
			remarks = append(remarks, fmt.Sprintf("%s has %s, but %s has %s: give every node the same --keys file. Otherwise clients may be locked out after a leader change, and without TLS, Raft connections are not authenticated",
				nodes[0].ID, name(nodes[0]), n.ID, name(n)))
		}
	}
	return remarks
}
