package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"leasehold/cluster"
	"leasehold/cluster/clustertest"
	"leasehold/transport"
	"leasehold/transport/memory"
)

// command is what a student types on one machine.
type command struct {
	id, address string
	list        string // --cluster
	join        string
	bind        bool // the node listens on its machine although address is not the machine's address
	disk        *clustertest.Disk
}

// room is a network in which several groups start their nodes by hand.
type room struct {
	t     *testing.T
	net   *memory.Network
	nodes map[string]*cluster.Node // by machine
	disks map[string]*clustertest.Disk

	isOffLoopback bool // a short list has the effect that it has on real machines

	mu      sync.Mutex        // guards screens
	screens map[string]string // the log of each machine's latest start, and the error that ended it
}

const (
	ourList      = "n1=a1:1,n2=a2:1,n3=a3:1"
	neighborList = "n1=b1:1,n2=b2:1,n3=b3:1"
)

func newRoom(t *testing.T) *room {
	r := &room{t: t, net: memory.New(), nodes: map[string]*cluster.Node{}, disks: map[string]*clustertest.Disk{}, screens: map[string]string{}}
	t.Cleanup(func() {
		for machine := range r.nodes {
			r.stop(machine)
		}
	})
	return r
}

func parseList(list string) (peers []cluster.Peer) {
	for entry := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' }) {
		id, address, _ := strings.Cut(entry, "=")
		peers = append(peers, cluster.Peer{ID: id, Address: address})
	}
	return peers
}

type screen struct {
	room    *room
	machine string
}

func (s screen) Write(text []byte) (int, error) {
	s.room.mu.Lock()
	defer s.room.mu.Unlock()
	s.room.screens[s.machine] += string(text)
	return len(text), nil
}

func (r *room) screen(machine string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.screens[machine]
}

// start runs a command on a machine, which is named by its address. Without a disk, it uses the machine's disk.
func (r *room) start(machine string, c command) {
	if c.disk == nil {
		if r.disks[machine] == nil {
			r.disks[machine] = clustertest.NewDisk()
		}
		c.disk = r.disks[machine]
	}
	r.mu.Lock()
	r.screens[machine] = ""
	r.mu.Unlock()
	out := screen{r, machine}
	cfg := cluster.DefaultConfig()
	cfg.ID, cfg.Address, cfg.Founders, cfg.Join, cfg.Disk = c.id, c.address, parseList(c.list), strings.Fields(c.join), c.disk
	cfg.Network, cfg.Logger = r.net.Host(machine), hclog.New(&hclog.LoggerOptions{Output: out})
	cfg.OnlyFounders = r.isOffLoopback && len(cfg.Founders) > 0 && len(cfg.Founders) < 3
	if c.bind {
		cfg.Bind = machine
	} else if host, _, _ := strings.Cut(machine, ":"); strings.HasPrefix(c.address, host+":") { // another port of the machine
		cfg.Network = r.net.Host(c.address)
	}
	if n, err := cluster.Open(cfg); err != nil {
		fmt.Fprintln(out, err)
	} else {
		r.nodes[machine] = n
	}
}

func (r *room) stop(machine string) {
	if n := r.nodes[machine]; n != nil {
		n.Close()
		delete(r.nodes, machine)
	}
}

// startGroup starts the nodes of a list with the right commands, except on some machines.
func (r *room) startGroup(list string, except ...string) {
	for _, p := range parseList(list) {
		if !slices.Contains(except, p.Address) {
			r.start(p.Address, command{id: p.ID, address: p.Address, list: list})
		}
	}
}

// expectCluster checks that the nodes of a list become ready, and are the only members of their cluster.
func (r *room) expectCluster(list, when string) {
	r.t.Helper()
	peers := parseList(list)
	isReady := func() bool {
		for _, p := range peers {
			if n := r.nodes[p.Address]; n == nil || n.Ready() != nil {
				return false
			}
		}
		return true
	}
	for deadline := time.Now().Add(30 * time.Second); !isReady(); time.Sleep(101 * time.Millisecond) {
		if time.Now().After(deadline) {
			r.t.Fatalf("%s, the nodes %s are not ready; the first has logged:\n%s", when, list, r.screen(peers[0].Address))
		}
	}
	for _, p := range peers {
		var got []string
		for _, m := range r.nodes[p.Address].Members().Members {
			got = append(got, m.ID+"="+m.Address)
		}
		if strings.Join(got, ",") != list {
			r.t.Errorf("%s, %s has the members %s, want %s", when, p.Address, got, list)
		}
	}
}

// lastWeek runs and stops a cluster, and returns the data directory that it has left on the machine a2.
func (r *room) lastWeek(list string) *clustertest.Disk {
	r.startGroup(list)
	r.expectCluster(list, "last week")
	time.Sleep(time.Second) // every node saves the ID of the cluster
	old := r.disks["a2:1"]
	for _, p := range parseList(list) {
		r.stop(p.Address)
		delete(r.disks, p.Address)
	}
	return old
}

// expectScreen checks that a machine shows some texts, and not those that begin with an exclamation mark.
// A vertical bar separates alternatives.
func (r *room) expectScreen(machine string, texts ...string) {
	r.t.Helper()
	for _, text := range texts {
		text, isForbidden := strings.CutPrefix(text, "!")
		got := r.screen(machine)
		if slices.ContainsFunc(strings.Split(text, "|"), func(s string) bool { return strings.Contains(got, s) }) == isForbidden {
			r.t.Errorf("the text %q is on the screen of %s: %t, want %t:\n%s", text, machine, isForbidden, !isForbidden, got)
		}
	}
}

// In each row, the student at a2 makes one mistake, while a group of three and a single node run in the same room.
func TestFormation_OneMistake_StopsOnlyThatNode(t *testing.T) {
	const isTaken = "That member is running, so correct|two nodes have the ID n2" // depends on which node leads
	const startOver = "to start over, which destroys them, stop these nodes, delete their data directories and start them again: n2"
	withList := func(list string) command { return command{id: "n2", address: "a2:1", list: list} }
	for name, tt := range map[string]struct {
		mistake   command
		oldList   string // the list of the cluster whose data directory the student has kept
		says      string // on the student's screen
		othersSay string // on the other two screens
	}{
		"unknown ID":              {mistake: command{id: "n4", address: "a2:1", list: ourList}, says: "does not contain this node (n4)"},
		"ID of a peer":            {mistake: command{id: "n1", address: "a2:1", list: ourList}, says: "gives n1 the address a1:1, but the node was started with a2:1; correct --id"},
		"wrong ID in both places": {mistake: command{id: "m2", address: "a2:1", list: "n1=a1:1,m2=a2:1,n3=a3:1"}, says: "has n2=a2:1 where this node's --cluster has m2=a2:1", othersSay: "has m2=a2:1"},
		"wrong ID of a peer":      {mistake: withList("n1=a1:1,n2=a2:1,m3=a3:1"), says: "has n3=a3:1 where this node's --cluster has m3=a3:1", othersSay: "has m3=a3:1"},
		"command of a peer":       {mistake: command{id: "n1", address: "a1:1", list: ourList}, says: "cannot listen"},
		"the same with --bind":    {mistake: command{id: "n1", address: "a1:1", list: ourList, bind: true}, says: "leads to this node itself", othersSay: "is n1 with the address a1:1"},

		"wrong --address":            {mistake: command{id: "n2", address: "a22:1", list: ourList}, says: "was started with a22:1"},
		"wrong port in --address":    {mistake: command{id: "n2", address: "a2:2", list: ourList}, says: "was started with a2:2"},
		"wrong own entry":            {mistake: withList("n1=a1:1,n2=a22:1,n3=a3:1"), says: "gives n2 the address a22:1"},
		"wrong own address in both":  {mistake: command{id: "n2", address: "a22:1", list: "n1=a1:1,n2=a22:1,n3=a3:1"}, says: "a22:1"},
		"wrong own port in both":     {mistake: command{id: "n2", address: "a2:2", list: "n1=a1:1,n2=a2:2,n3=a3:1"}, says: "has n2=a2:1 where this node's --cluster has n2=a2:2"},
		"wrong address of a peer":    {mistake: withList("n1=a1:1,n2=a2:1,n3=a33:1"), says: "has n3=a3:1 where this node's --cluster has n3=a33:1", othersSay: "the list of n2 has n3=a33:1"},
		"wrong port of a peer":       {mistake: withList("n1=a1:2,n2=a2:1,n3=a3:1"), says: "has n1=a1:1 where this node's --cluster has n1=a1:2", othersSay: "the list of n2 has n1=a1:2"},
		"missing entry of a peer":    {mistake: withList("n1=a1:1,n2=a2:1"), says: "has n3=a3:1 where this node's --cluster has nothing", othersSay: "the list of n2 has nothing where"},
		"missing own entry":          {mistake: withList("n1=a1:1,n3=a3:1"), says: "does not contain this node (n2)"},
		"surplus entry":              {mistake: withList(ourList + ",n4=a4:1"), says: "has nothing where this node's --cluster has n4=a4:1", othersSay: "the list of n2 has n4=a4:1"},
		"swapped entries of peers":   {mistake: withList("n1=a3:1,n2=a2:1,n3=a1:1"), says: "where this node's --cluster has n1=a3:1,n3=a1:1", othersSay: "the list of n2 has n1=a3:1,n3=a1:1"},
		"swapped with the own entry": {mistake: withList("n1=a2:1,n2=a1:1,n3=a3:1"), says: "gives n2 the address a1:1"},

		"address of the next group":    {mistake: withList("n1=a1:1,n2=a2:1,n3=b3:1"), says: "Check the entry n3=b3:1", othersSay: "the list of n2 has n3=b3:1"},
		"address of its other member":  {mistake: withList("n1=a1:1,n2=a2:1,n3=b1:1"), says: "Check the entry n3=b1:1"},
		"address of a single node":     {mistake: withList("n1=c1:1,n2=a2:1,n3=a3:1"), says: "Check the entry n1=c1:1"},
		"surplus entry of that group":  {mistake: withList(ourList + ",n4=b1:1"), says: "Check the entry n4=b1:1"},
		"list of that group, adjusted": {mistake: withList("n1=b1:1,n2=a2:1,n3=b3:1"), says: isTaken},
		"--join of that group":         {mistake: command{id: "n2", address: "a2:1", join: "b1:1"}, says: isTaken, othersSay: "was started without --cluster"},

		"old directory":                 {mistake: withList(ourList), oldList: ourList, says: startOver, othersSay: startOver},
		"old directory of another list": {mistake: withList(ourList), oldList: "n1=x1:1,n2=a2:1,n3=x3:1", says: "although --cluster names other nodes", othersSay: "n2 was started with an old data directory"},
		"old directory of one node":     {mistake: withList(ourList), oldList: "n2=a2:1", says: "although --cluster names other nodes", othersSay: "n2 was started with an old data directory"},
		"old directory of another ID":   {mistake: withList(ourList), oldList: "n1=a2:1", says: "belongs to node n1, but this node is n2; correct --id or --data"},
	} {
		for _, startsFirst := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/starts first=%t", name, startsFirst), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r, mistake := newRoom(t), tt.mistake
					r.isOffLoopback = true
					if tt.oldList != "" {
						mistake.disk = r.lastWeek(tt.oldList)
					}
					r.startGroup(neighborList)
					r.startGroup("n1=c1:1")
					r.expectCluster(neighborList, "at first")
					steps := []func(){func() { r.start("a2:1", mistake) }, func() { r.startGroup(ourList, "a2:1") }}
					if !startsFirst {
						steps[0], steps[1] = steps[1], steps[0]
					}
					steps[0]()
					time.Sleep(1501 * time.Millisecond)
					steps[1]()
					time.Sleep(4501 * time.Millisecond)

					r.expectScreen("a2:1", tt.says, "!members remove")
					for _, machine := range []string{"a1:1", "a3:1"} {
						if err := r.nodes[machine].Err(); err != nil {
							t.Fatalf("the correct node at %s has stopped: %v", machine, err)
						}
						r.expectScreen(machine, tt.othersSay, "!members remove")
					}
					r.stop("a2:1")
					time.Sleep(time.Second)
					r.startGroup(ourList, "a1:1", "a3:1")
					r.expectCluster(ourList, "after the correction")
					r.expectCluster(neighborList, "in the end")
					r.expectCluster("n1=c1:1", "in the end")
				})
			})
		}
	}
}

func TestFormation_SameTypoInEveryList_JoinsNoOtherCluster(t *testing.T) {
	for _, neighbor := range []string{"n3=b3:1", "n2=b2:1,n3=b3:1", neighborList} {
		synctest.Test(t, func(t *testing.T) {
			r := newRoom(t)
			r.startGroup(neighbor)
			r.startGroup("n1=a1:1,n2=a2:1,n3=b3:1,n4=a4:1,n5=a5:1", "b3:1")
			time.Sleep(10 * time.Second)
			r.expectCluster(neighbor, "beside a group with a typo")
			for _, machine := range []string{"a1:1", "a5:1"} {
				r.expectScreen(machine, "n3 at b3:1 belongs to a cluster that this node's list does not name", "!members remove")
			}
		})
	}
}

func TestJoin_NamesTheClusterInTheLog_AndWaitsIfThereAreTwo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.startGroup(ourList)
		r.startGroup(neighborList)
		r.expectCluster(ourList, "at first")
		r.start("a4:1", command{id: "n4", address: "a4:1", join: "b1:1 a1:1"})
		time.Sleep(5 * time.Second)
		r.expectScreen("a4:1", "belong to different clusters")
		r.expectCluster(neighborList, "after a typo in --join")

		r.stop("a4:1")
		r.start("a4:1", command{id: "n4", address: "a4:1", join: "a2:1 a1:1"})
		time.Sleep(5 * time.Second)
		r.expectCluster(ourList+",n4=a4:1", "after the correction")
		r.expectScreen("a4:1", "admitted to a cluster: cluster_id="+r.nodes["a1:1"].Status().ClusterID)
	})
}

// A new cluster has no ID until its first leader has chosen one.
func TestJoin_TwoClustersWithoutAnID_AreNotTakenForOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		addresses := []string{"a1:8000", "b1:8000"}
		c := clustertest.Prepare(t, 1, clustertest.Options{Configure: func(cfg *cluster.Config) { cfg.Founders, cfg.Join = nil, addresses }})
		for _, address := range addresses {
			own := address[:2]
			impostor(t, c, address, transport.Hello{ID: "m1", Address: address, Incarnation: own, Formed: true, Founders: map[string]string{"m1": own}})
		}
		c.Start("n1")
		mustKeepWaiting(t, c, "belong to different clusters", "n1")
		c.Close("n1")
	})
}

// n1 has lost its disk, and n2 has its data. Only n3 decides whether the cluster can continue.
func TestFormation_WhileAVoterIsSilent_AdvisesNeitherRemovalNorDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.startGroup(ourList)
		r.expectCluster(ourList, "at first")
		for _, p := range parseList(ourList) {
			r.stop(p.Address)
		}
		delete(r.disks, "a1:1")
		r.startGroup(ourList, "a3:1")
		time.Sleep(10 * time.Second)
		r.expectScreen("a1:1", "n2 at a2:1 remembers cluster", "first start or reconnect n3", "!members remove", "!delete", "!empty")
		r.expectScreen("a2:1", "!delete")

		r.startGroup(ourList, "a1:1", "a2:1")
		time.Sleep(10 * time.Second)
		r.expectScreen("a1:1", "leasehold members remove n1", "!delete")
	})
}

func TestJoin_QuickRestartOnAnEmptyDirectory_IsNotMistakenForADuplicate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.startGroup(ourList)
		r.expectCluster(ourList, "at first")
		r.stop("a2:1")
		r.start("a2:1", command{id: "n2", address: "a2:1", join: "a1:1 a3:1", disk: clustertest.NewDisk()})
		time.Sleep(5 * time.Second)
		r.expectScreen("a2:1", "leasehold members remove n2", "!That member is running")
	})
}

func TestJoin_QuickRestartWithoutAQuorum_IsNotAdvisedARemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.startGroup(ourList)
		r.expectCluster(ourList, "at first")
		r.stop("a3:1")
		time.Sleep(5 * time.Second)
		r.stop("a2:1")
		r.start("a2:1", command{id: "n2", address: "a2:1", join: "a1:1", disk: clustertest.NewDisk()})
		time.Sleep(5 * time.Second)
		r.expectScreen("a2:1", "first start or reconnect n3", "!members remove", "!delete")
	})
}

// The advice for each duplicate needs a probe of the voter, whose link is slow.
func TestJoin_DuplicatesOfASlowVoter_DoNotHoldUpAnotherJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.startGroup(ourList)
		r.expectCluster(ourList, "at first")
		leader, voter := r.nodes["a1:1"].Status().Leader.Address, parseList(ourList)[0]
		if voter.Address == leader {
			voter = parseList(ourList)[1]
		}
		r.net.Delay(leader, voter.Address, 199*time.Millisecond)
		r.net.Delay(voter.Address, leader, 199*time.Millisecond)
		for _, machine := range []string{"d1:1", "d2:1", "d3:1", "d4:1"} {
			r.start(machine, command{id: voter.ID, address: machine, join: leader})
		}
		time.Sleep(3 * time.Second)
		r.start("a4:1", command{id: "n4", address: "a4:1", join: leader})
		time.Sleep(3 * time.Second)
		r.expectScreen("a4:1", "admitted to a cluster")
	})
}

// n1 and n2 lose their disks one after the other, while the majority is out of their reach.
func TestFormation_ShortList_ClaimantLosesItsDisk_FormsNoSecondCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.startGroup("n1=a1:1")
		const all = ourList + ",n4=a4:1,n5=a5:1"
		for _, p := range parseList(all)[1:] {
			r.start(p.Address, command{id: p.ID, address: p.Address, join: "a1:1"})
		}
		time.Sleep(10 * time.Second)
		r.expectCluster(all, "after growing")
		r.stop("a1:1")
		r.net.Partition([]string{"a1:1", "a2:1"}, []string{"a3:1", "a4:1", "a5:1"})
		r.isOffLoopback = true
		r.start("a1:1", command{id: "n1", address: "a1:1", list: "n1=a1:1", disk: clustertest.NewDisk()})
		time.Sleep(3 * time.Second)
		r.stop("a2:1")
		r.start("a2:1", command{id: "n2", address: "a2:1", join: "a1:1", disk: clustertest.NewDisk()})
		time.Sleep(5 * time.Second)
		if s := r.nodes["a1:1"].Status(); s.Role != cluster.Starting || !strings.Contains(s.Waiting, "has lost its data since") {
			t.Errorf("n1 is %s and waits for %q, want it to keep the claim of n2", s.Role, s.Waiting)
		}
	})
}

func TestJoin_NeighborsVoterIsRestarting_AdvisesNoRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.startGroup(neighborList)
		r.expectCluster(neighborList, "at first")
		r.stop("b2:1")
		time.Sleep(5 * time.Second)
		r.start("a2:1", command{id: "n2", address: "a2:1", join: "b1:1"})
		time.Sleep(5 * time.Second)
		r.expectScreen("a2:1", "That member is silent at b2:1; correct", "!members remove")
	})
}

func TestFormation_PairWithTheAddressOfASingleNode_DoesNotJoinIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.startGroup("n1=c1:1")
		r.isOffLoopback = true
		r.startGroup("n1=c1:1,n2=a2:1", "c1:1")
		time.Sleep(5 * time.Second)
		r.expectScreen("a2:1", "Check the entry n1=c1:1")
		r.expectCluster("n1=c1:1", "beside a pair with a typo")
	})
}

// With its short list, the node would form a second cluster after the next loss of its disk.
func TestJoin_ShortList_DoesNotJoinTheClusterThatHasOutgrownIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.startGroup("n1=a1:1")
		r.start("a2:1", command{id: "n2", address: "a2:1", join: "a1:1"})
		r.start("a3:1", command{id: "n3", address: "a3:1", join: "a1:1"})
		time.Sleep(10 * time.Second)
		r.stop("a1:1")
		delete(r.disks, "a1:1")
		r.isOffLoopback = true
		r.startGroup("n1=a1:1")
		time.Sleep(5 * time.Second)
		for _, machine := range []string{"a2:1", "a3:1"} {
			if n := r.nodes[machine]; n.Status().Role == cluster.Leader {
				mustRemove(t, n, "n1")
			}
		}
		time.Sleep(5 * time.Second)
		r.expectScreen("a1:1", "instead of --cluster", "!admitted")

		r.stop("a1:1")
		r.start("a1:1", command{id: "n1", address: "a1:1", join: "a2:1"})
		time.Sleep(5 * time.Second)
		r.expectCluster(ourList, "with --join")
	})
}

// Last week, a1 and b2 were in one group. The old directory on b2 expects a member at a1.
func TestFormation_ClaimantIsInAnotherCluster_NeitherJoinsNorForms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		const old = "n1=a1:1,n2=b2:1,n3=x3:1"
		r.startGroup(old)
		r.expectCluster(old, "last week")
		time.Sleep(time.Second)
		r.stop("a1:1")
		r.stop("x3:1")
		delete(r.disks, "a1:1")
		r.startGroup(ourList, "a2:1", "a3:1")
		time.Sleep(5 * time.Second)
		if got := r.disks["a1:1"].Identity().Claimants; !slices.Equal(got, []string{"b2:1"}) {
			t.Fatalf("a1 has saved the claimants %q, want b2", got)
		}

		r.stop("b2:1")
		delete(r.disks, "b2:1")
		r.startGroup(neighborList)
		r.expectCluster(neighborList, "after the correction")
		r.startGroup(ourList, "a1:1")
		time.Sleep(5 * time.Second)
		r.expectScreen("a1:1", "once expected this node", "restart it on an empty data directory")
		r.expectScreen("a2:1", "has not ruled out that a cluster exists")

		r.stop("a1:1")
		delete(r.disks, "a1:1")
		r.startGroup(ourList, "a2:1", "a3:1")
		r.expectCluster(ourList, "after following the advice")
		r.expectCluster(neighborList, "in the end")
	})
}

// A copy of an unused directory, as in the image of a virtual machine, must not pass for the directory of a voter.
func TestOpen_UnusedDirectoryWithAnotherID_GetsANewIncarnation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRoom(t)
		r.start("a2:1", command{id: "n1", address: "a1:1", list: ourList})
		before := r.disks["a2:1"].Identity()
		r.startGroup(ourList)
		r.expectCluster(ourList, "after the correction")
		if after := r.disks["a2:1"].Identity(); before.ID != "n1" || after.ID != "n2" || after.Incarnation == before.Incarnation {
			t.Errorf("the identity changed from %+v to %+v, want another ID and another incarnation", before, after)
		}
	})
}
