package disk

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// Disk is where a node keeps what must survive it.
type Disk interface {
	// Open locks the disk and checks everything on it. It fails, and changes nothing, if
	// the disk is in use, is damaged, or holds something else.
	Open() (*Stores, error)
}

// Stores are the parts of an open [Disk].
type Stores struct {
	// Name of the disk, for messages. May be empty.
	Name      string
	Log       raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
	// Identity says whose disk this is; its ID is empty on a fresh disk.
	Identity Identity
	// Save makes an identity durable.
	Save func(Identity) error
	// Missing, unless nil, returns an error if the files of the disk were deleted or
	// replaced while it is open. See [Guarded.WatchFiles].
	Missing func() error
	// Close unlocks the disk.
	Close func() error
}

// Wrap puts the name of the disk before an error.
func (s *Stores) Wrap(err error) error {
	if s.Name == "" {
		return err
	}
	return fmt.Errorf("%s: %w", s.Name, err)
}

// Identity says whose disk it is and which cluster the node belongs to.
type Identity struct {
	Version int    `json:"version"`
	ID      string `json:"id"`
	Address string `json:"address"`
	// AddressSince is the index of a configuration that has this node at Address; 0 if unknown.
	AddressSince uint64 `json:"address_since,omitempty"`
	// MoveTerm is set if the other voters have moved this node to Address. The node takes part only
	// in the election of a log that reaches at least this term and AddressSince.
	MoveTerm uint64 `json:"move_term,omitempty"`
	// RequestedAddresses are the addresses to which this node has asked to move, without having
	// learned that it has.
	RequestedAddresses []string `json:"requested_addresses,omitempty"`
	// Incarnation is a random number, made when the disk is first used.
	Incarnation string `json:"incarnation"`
	// Founders are the incarnations of the initial members, by id. They are saved before
	// this node first takes part in the cluster.
	Founders map[string]string `json:"founders,omitempty"`
	// FoundersAt are their addresses, saved with Founders.
	FoundersAt map[string]string `json:"founders_at,omitempty"`
	// Formed: the node has taken part in the cluster, so it must have Raft state.
	Formed bool `json:"formed"`
	// ClusterID is empty until the first leader has given the cluster one.
	ClusterID string `json:"cluster_id,omitempty"`
	// JoinedAt is the index of the first configuration with this node in it; 0 for a founder.
	JoinedAt uint64 `json:"joined_at,omitempty"`
	// RemovedAt is the index of a later configuration without it; 0 if it was not removed.
	RemovedAt uint64 `json:"removed_at,omitempty"`
	// SupersededBy is the address at which another copy of this disk has continued as the member.
	SupersededBy string `json:"superseded_by,omitempty"`
	// Claimants are the addresses of nodes of another cluster that expected a member in this node's
	// place. Only a lone initial member records them.
	Claimants []string `json:"claimants,omitempty"`
	// Upgraded says of each other initial member that has responded, by ID, whether its version
	// lets nodes join.
	Upgraded map[string]bool `json:"upgraded,omitempty"`
	// DivergedAt is an index at which the node's state differed from that of a majority, or 0.
	DivergedAt uint64 `json:"diverged_at,omitempty"`
}
