// This program is one node of a lease server. Three copies of it form a cluster.
//
// You write table.go and server.go. This file starts Raft, and http.go parses requests and encodes
// responses. Do not change these two files, because the check relies on them.
package main

import (
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
)

var (
	httpAddress = flag.String("http", "", "`host:port` for clients, which is also the node's Raft ID")
	raftAddress = flag.String("raft", "", "`host:port` for the other nodes")
	dataDir     = flag.String("data", "", "`directory` for the log and the snapshots")
	peers       = flag.String("peers", "", "all nodes, including this one, as `HTTP=RAFT,...`")
	timeout     = flag.Duration("election-timeout", time.Second, "how long a follower waits for the leader")
)

func main() {
	flag.Parse()
	if *httpAddress == "" || *raftAddress == "" || *dataDir == "" || *peers == "" {
		log.Fatal("--http, --raft, --data and --peers are required")
	}
	t := newTable()
	r, err := startRaft(t)
	if err != nil {
		log.Fatal("start Raft: ", err)
	}
	s := newServer(r, t)
	go s.expireLeases()
	serveAPI(s)
	serveDebug(r)
	log.Fatal(http.ListenAndServe(*httpAddress, nil))
}

func startRaft(fsm raft.FSM) (*raft.Raft, error) {
	var members raft.Configuration
	for peer := range strings.SplitSeq(*peers, ",") {
		id, address, ok := strings.Cut(peer, "=")
		if !ok {
			return nil, fmt.Errorf("invalid peer %q: must be HTTP=RAFT", peer)
		}
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(address)})
	}

	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(*httpAddress)
	config.HeartbeatTimeout, config.ElectionTimeout, config.LeaderLeaseTimeout = *timeout, *timeout, *timeout
	config.TrailingLogs = 8 // Keep few entries after a snapshot, so that a slow follower needs the snapshot.
	config.LogLevel = "warn"

	snapshots, err := raft.NewFileSnapshotStore(*dataDir, 2, io.Discard) // This also creates the directory.
	if err != nil {
		return nil, err
	}
	store, err := raftboltdb.NewBoltStore(filepath.Join(*dataDir, "raft.db")) // the log, the term and the vote
	if err != nil {
		return nil, err
	}
	tcp, err := raft.NewTCPTransport(*raftAddress, nil, 3, 10*time.Second, os.Stderr)
	if err != nil {
		return nil, err
	}
	// The first start writes the list of members to the log. Later starts find it there.
	if err := raft.BootstrapCluster(config, store, store, snapshots, tcp, members); err != nil && err != raft.ErrCantBootstrap {
		return nil, err
	}
	return raft.NewRaft(config, fsm, store, store, snapshots, serialTransport{tcp})
}

// serialTransport makes Raft handle one message at a time, as in the paper. Otherwise the library
// handles heartbeats on another goroutine, where they can change the term in the middle of an append.
type serialTransport struct{ *raft.NetworkTransport }

func (serialTransport) SetHeartbeatHandler(func(raft.RPC)) {}

// serveDebug adds two routes that show the inside of a node, to you and to the check.
func serveDebug(r *raft.Raft) {
	http.HandleFunc("GET /debug/raft", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, r.Stats())
	})
	http.HandleFunc("POST /debug/snapshot", func(w http.ResponseWriter, _ *http.Request) {
		if err := writeSnapshot(w, r); err != nil {
			writeError(w, err)
		}
	})
}

// writeSnapshot makes Raft take a snapshot now, and copies it to w.
func writeSnapshot(w io.Writer, r *raft.Raft) error {
	future := r.Snapshot()
	if err := future.Error(); err != nil {
		return err
	}
	_, snapshot, err := future.Open()
	if err != nil {
		return err
	}
	defer snapshot.Close()
	_, err = io.Copy(w, snapshot)
	return err
}
