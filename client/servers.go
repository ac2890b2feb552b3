package client

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"leasehold/httpapi/wire"
)

// servers is the list of servers to ask, and which of them is taken for the
// leader.
type servers struct {
	given  []string // base URLs; never changes
	scheme string   // of a server that is known by its address

	mu sync.Mutex // guards what follows
	// ranked are the given ones and the members that a leader has told of, in the order
	// in which to ask: one that failed goes to the end, so that a silent one does not delay
	// every call.
	ranked []string
	// learned is when a leader was asked for the members last, and who led then.
	learned     time.Time
	learnedFrom string
	// leader is the base URL of the server that answered for the cluster last,
	// or that others named. Empty while unknown. It need not be a given one.
	leader     string
	answeredAt time.Time // when the leader answered last
	answeredBy string    // who led then
	// newLeader is closed, and replaced, when another server than that answers as the leader.
	newLeader chan struct{}

	// cluster is the id of the cluster that is asked, empty while unknown. clusterIDs has the
	// id that each server gave last.
	cluster    string
	clusterIDs map[string]string
	searched   bool           // a search has asked them all
	sizes      map[string]int // of the clusters in nodes, as far as a search has shown it
}

func newServers(addresses []string, scheme string) (*servers, error) {
	s := &servers{
		scheme: scheme, learned: time.Now(), newLeader: make(chan struct{}),
		clusterIDs: make(map[string]string), sizes: make(map[string]int),
	}
	for _, address := range addresses {
		base, err := parseServer(address, scheme)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(s.given, base) {
			s.given = append(s.given, base)
		}
	}
	s.ranked = slices.Clone(s.given)
	return s, nil
}

// order returns the servers in the order in which to ask them: the leader first.
func (s *servers) order() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leader == "" {
		return slices.Clone(s.ranked)
	}
	order := append(make([]string, 0, len(s.ranked)+1), s.leader)
	for _, server := range s.ranked {
		if server != s.leader {
			order = append(order, server)
		}
	}
	return order
}

// all returns the servers that were given, and then those that were learned.
func (s *servers) all() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.Clone(s.given)
	for _, server := range s.ranked {
		if !slices.Contains(all, server) {
			all = append(all, server)
		}
	}
	return all
}

func (s *servers) currentLeader() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leader
}

// setLeader: another server says that this one leads.
func (s *servers) setLeader(server string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leader = server
}

// leaderAnswered: the server has answered as a leader does.
func (s *servers) leaderAnswered(server string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leader, s.answeredAt = server, time.Now()
	if server != s.answeredBy {
		close(s.newLeader)
		s.answeredBy, s.newLeader = server, make(chan struct{})
	}
}

// nextLeader returns a channel that is closed when a new leader has answered a call.
func (s *servers) nextLeader() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.newLeader
}

// answeredWithin reports whether the leader has answered within d.
func (s *servers) answeredWithin(d time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leader != "" && !s.answeredAt.IsZero() && time.Since(s.answeredAt) < d
}

// failed forgets that the server leads, and puts it last. It leaves a newer hint
// alone, which another call may have learned meanwhile.
func (s *servers) failed(server string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leader == server {
		s.leader = ""
	}
	if i := slices.Index(s.ranked, server); i >= 0 {
		s.ranked = append(slices.Delete(s.ranked, i, i+1), server)
	}
}

// sameCluster records the cluster that a server belongs to, and reports whether it is the
// one that is asked. A node of another cluster, which was set up anew or is listed by
// mistake, must not answer in place of ours: it would grant what is held here.
//
// Ours is the cluster that more of the given servers name than any other. Of two with as many
// it is the larger one, for a node that was set up anew is alone, and else the one that
// answered first. After a search it takes most of the servers to change it. Then they are the
// majority of that cluster, and ours can have none: it was created anew.
func (s *servers) sameCluster(server, cluster string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if cluster == "" {
		return true // it does not say; versions before the header say so in some answers only
	}
	s.clusterIDs[server] = cluster
	if s.cluster == "" {
		s.cluster = cluster
	}
	if cluster != s.cluster {
		theirs, ours := s.countLocked(cluster), s.countLocked(s.cluster)
		if 2*theirs > len(s.given) || !s.searched && cmp.Or(theirs-ours, s.sizes[cluster]-s.sizes[s.cluster]) > 0 {
			s.cluster, s.leader = cluster, ""
		}
	}
	return cluster == s.cluster
}

// hasNodes records how large a cluster is.
func (s *servers) hasNodes(cluster string, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sizes[cluster] = n
}

// countLocked returns how many of the given servers have named the cluster.
func (s *servers) countLocked(cluster string) (n int) {
	for _, given := range s.given {
		if s.clusterIDs[given] == cluster {
			n++
		}
	}
	return n
}

// mayChange reports whether another cluster may turn out to be ours when so many more of the
// servers have answered.
func (s *servers) mayChange(open int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, given := range s.given {
		if id := s.clusterIDs[given]; id != "" && id != s.cluster {
			open++
		}
	}
	return !s.searched && s.cluster != "" && open > s.countLocked(s.cluster)
}

func (s *servers) wasSearched() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.searched
}

// markSearched records that all servers were asked, and those that answer have answered.
func (s *servers) markSearched() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.searched = true
}

// otherCluster is the error of a try at a server that is not ours.
func otherCluster(server, theirs, ours string) *Error {
	return &Error{
		Problem: wire.Problem{Code: codeUnreachable, Detail: fmt.Sprintf("%s: is a node of cluster %s, not of cluster %s", host(server), theirs, ours)},
		Server:  server,
	}
}

// clusterHeader names a cluster: in an answer that of the server, in a request the one that
// it is for.
const clusterHeader = "X-Leasehold-Cluster"

// clusterOf says of which cluster an answer is. Without the header, which a proxy may drop,
// most grants and leases tell it.
func clusterOf(header http.Header, body []byte) string {
	if id := header.Get(clusterHeader); id != "" {
		return id
	}
	var named struct {
		ClusterID string     `json:"cluster_id"`
		Lease     wire.Lease `json:"lease"` // of a refusal
	}
	_ = json.Unmarshal(body, &named) // which may be anything
	return cmp.Or(named.ClusterID, named.Lease.ClusterID)
}

// clusterID is that of the cluster that is asked, empty while unknown.
func (s *servers) clusterID() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cluster
}
