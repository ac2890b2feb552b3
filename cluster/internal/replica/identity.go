package replica

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"sync"

	"leasehold/cluster/disk"
)

// identityStore holds the node's [disk.Identity], which is saved in node.json. It never returns an
// identity that is not on disk yet.
type identityStore struct {
	// saving is a semaphore (capacity 1) that is held during an update. It is separate from mu, so
	// that readers do not wait for the disk.
	saving chan struct{}
	wake   chan struct{} // capacity 1; wakes SaveClusterID

	mu      sync.Mutex // guards current
	current disk.Identity
}

// Identity returns the node's identity as it is on disk.
func (r *Replica) Identity() disk.Identity {
	s := &r.identity
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// UpdateIdentity saves a changed identity to disk, and then makes it the current identity.
func (r *Replica) UpdateIdentity(change func(*disk.Identity)) error {
	s := &r.identity
	s.saving <- struct{}{}
	defer func() { <-s.saving }()
	id := r.Identity()
	change(&id)
	if err := r.Stores.Save(id); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.current = id
	return nil
}

// ClusterIDMayBeKnown is called when the state machine may have learned the cluster ID.
func (r *Replica) ClusterIDMayBeKnown() {
	select {
	case r.identity.wake <- struct{}{}:
	default:
	}
}

// SaveClusterID saves the cluster ID once clusterID returns it. It runs on its own goroutine,
// because Raft's FSM goroutine must not wait for the disk.
func (r *Replica) SaveClusterID(ctx context.Context, clusterID func() string) {
	for {
		select {
		case <-r.identity.wake:
		case <-ctx.Done():
			return
		}
		id := clusterID()
		if id == "" || r.Identity().ClusterID == id {
			continue
		}
		if err := r.UpdateIdentity(func(me *disk.Identity) { me.ClusterID = id }); err != nil {
			r.Log.Error("cannot save the cluster ID", "error", err)
		}
	}
}

// RandomID returns 16 random hex digits.
func RandomID() string {
	b := make([]byte, 8)
	rand.Read(b)
	return hex.EncodeToString(b)
}
