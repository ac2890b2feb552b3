package oracle

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/transport"
)

// node simulates a node without running Raft. A test writes to its disk and sends messages on its
// behalf.
type node struct {
	*Process
	t      *testing.T
	id     string
	disk   *clustertest.Disk
	stores *cluster.Stores
}

var founders = map[string]string{"n1": "n1-dir", "n2": "n2-dir", "n3": "n3-dir"}

// voters returns a configuration in which the address of each member is derived from its name.
func voters(ids ...string) (c raft.Configuration) {
	for _, id := range ids {
		name, _, _ := strings.Cut(id, "~")
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(name + ":1")})
	}
	return c
}

// healthy returns a checker and three nodes, with n1 as the leader of term 2. Every log contains entry
// 1, the configuration, and entry 2, which is committed.
func healthy(t *testing.T) (c *Checker, n1, n2, n3 *node) {
	c = New()
	var all []*node
	for _, id := range []string{"n1", "n2", "n3"} {
		n := newNode(t, c, id, founders)
		n.setTerm(1)
		n.write(members(1, 1, voters("n1", "n2", "n3")))
		all = append(all, n)
	}
	n1, n2, n3 = all[0], all[1], all[2]
	n1.elect(2, n2)
	n3.setTerm(2)
	replicate(command(2, 2), n1, n2, n3)
	n1.append(n2, &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 2, PrevLogTerm: 2, LeaderCommitIndex: 2}, true)
	return c, n1, n2, n3
}

func newNode(t *testing.T, c *Checker, id string, founders map[string]string) *node {
	n := &node{Process: c.Start(id), t: t, id: id, disk: clustertest.NewDisk()}
	n.open()
	n.must(n.stores.Save(cluster.Identity{ID: id, Incarnation: id + "-dir", Founders: founders}))
	return n
}

func (n *node) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) open() {
	stores, err := n.disk.Open()
	n.must(err)
	n.stores, err = n.Watch(stores)
	n.must(err)
}

func (n *node) restart() {
	n.disk.Release()
	n.Process = n.checker.Start(n.id)
	n.open()
}

func command(index, term uint64) *raft.Log {
	return &raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: []byte("command")}
}

func members(index, term uint64, c raft.Configuration) *raft.Log {
	return &raft.Log{Index: index, Term: term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)}
}

func (n *node) setTerm(term uint64)       { n.must(n.stores.Stable.SetUint64([]byte(TermKey), term)) }
func (n *node) write(e *raft.Log)         { n.must(n.stores.Log.StoreLog(e)) }
func (n *node) delete(first, last uint64) { n.must(n.stores.Log.DeleteRange(first, last)) }

func replicate(e *raft.Log, to ...*node) {
	for _, n := range to {
		n.write(e)
	}
}

func (n *node) takeSnapshot(index, term uint64, c raft.Configuration, configIndex uint64) {
	sink, err := n.stores.Snapshots.Create(1, index, term, c, configIndex, nil)
	n.must(err)
	n.must(sink.Close())
}

func frame(kind byte, hello transport.Hello) []byte {
	body, _ := json.Marshal(hello) // a Hello has nothing that JSON cannot encode
	return append(binary.BigEndian.AppendUint16([]byte{0, 'L', 'S', 'H', 1, kind}, uint16(len(body))), body...)
}

func (n *node) encode(prefix []byte, values ...any) []byte {
	out := bytes.NewBuffer(prefix)
	for _, v := range values {
		n.must(codec.NewEncoder(out, &msgpack).Encode(v))
	}
	return out.Bytes()
}

// dial returns a Raft connection to an address at which peer responds.
func (n *node) dial(address string, peer *node) *Conn {
	c := n.Dialed(address)
	c.Sent(frame(kindRaft, transport.Hello{ID: n.id}))
	c.Received(frame(1, transport.Hello{ID: peer.id, Address: peer.id + ":1", Incarnation: peer.id + "-dir"}))
	return c
}

func (n *node) appendOn(c *Conn, r *raft.AppendEntriesRequest, success bool) {
	c.Sent(n.encode([]byte{0}, r))
	c.Received(n.encode(nil, "", raft.AppendEntriesResponse{Term: r.Term, Success: success}))
}

func (n *node) append(to *node, r *raft.AppendEntriesRequest, success bool) {
	n.appendOn(n.dial(to.id+":1", to), r, success)
}

func (n *node) requestVote(term uint64, from *node, granted bool) {
	c := n.dial(from.id+":1", from)
	c.Sent(n.encode([]byte{1}, raft.RequestVoteRequest{Term: term}))
	c.Received(n.encode(nil, "", raft.RequestVoteResponse{Term: term, Granted: granted}))
}

// elect makes n the leader of a term with the vote of one other node.
func (n *node) elect(term uint64, voter *node) {
	n.setTerm(term)
	voter.setTerm(term)
	n.requestVote(term, voter, true)
	n.append(voter, &raft.AppendEntriesRequest{Term: term}, true)
}

// scenario continues the history of a healthy cluster, and names the oracles that must report it.
type scenario struct {
	name string
	want []Name
	play func(n1, n2, n3 *node)
}

func check(t *testing.T, scenarios []scenario) {
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			c, n1, n2, n3 := healthy(t)
			s.play(n1, n2, n3)
			wantViolations(t, c, s.want...)
		})
	}
}

func wantViolations(t *testing.T, c *Checker, want ...Name) {
	t.Helper()
	if got := c.Violations(); !slices.EqualFunc(got, want, func(v Violation, name Name) bool { return v.Oracle == name }) {
		t.Errorf("got the violations %v, want %v", got, want)
	}
}
