package fence

import (
	"errors"
	"fmt"
)

// Errors that the checks return. Use [errors.Is] to test for them, and [errors.AsType] to get the
// details from a [StaleError] or [ClusterError].
var (
	// ErrStale means that the resource has seen a higher token. Nothing was written, and every
	// later write with this token will be refused too.
	ErrStale = errors.New("stale token")
	// ErrCluster means that the token is from another cluster, so it cannot be compared.
	ErrCluster = errors.New("wrong cluster")
	// ErrToken means that the given value is not a valid token.
	ErrToken = errors.New("not a fencing token")
	// ErrFull means that the resource is new and the guard has reached [Guard.MaxResources].
	ErrFull = errors.New("too many resources")
	// ErrBusy means that the wait ended before the writes with older tokens had finished, or before
	// an earlier call of [Guard.SaveMark] had returned. The write was not started.
	ErrBusy = errors.New("an older write is still in progress")

	errStorage = errors.New("the storage of the marks has failed")
)

// StaleError reports a token that is lower than the highest token the resource has seen.
type StaleError struct {
	Resource string
	Token    uint64 // the refused token
	Highest  uint64 // the highest token that the resource has seen
}

func (e *StaleError) Error() string {
	return fmt.Sprintf("stale token: %q has already seen token %d, which is higher than %d", e.Resource, e.Highest, e.Token)
}

// Is makes errors.Is(err, ErrStale) true.
func (e *StaleError) Is(target error) bool { return target == ErrStale }

// ClusterError reports a token that is not from the cluster that the resource has pinned.
type ClusterError struct {
	Resource  string
	ClusterID string // the cluster ID sent with the token; empty if none was sent
	Pinned    string // the cluster ID that the resource accepts
}

func (e *ClusterError) Error() string {
	if e.ClusterID == "" {
		return fmt.Sprintf("wrong cluster: %q accepts only tokens from cluster %q, but this token has no cluster ID", e.Resource, e.Pinned)
	}
	return fmt.Sprintf("wrong cluster: %q accepts only tokens from cluster %q, but this token is from %q", e.Resource, e.Pinned, e.ClusterID)
}

// Is makes errors.Is(err, ErrCluster) true.
func (e *ClusterError) Is(target error) bool { return target == ErrCluster }
