package fence_test

import (
	"errors"
	"testing"

	"leasehold/fence"
)

// The messages name the resource, and the tokens or clusters that conflict.
func TestErrors_Texts(t *testing.T) {
	for want, err := range map[string]error{
		`stale token: "a" has already seen token 9, which is higher than 8`:                          &fence.StaleError{Resource: "a", Token: 8, Highest: 9},
		`wrong cluster: "a" accepts only tokens from cluster "c1", but this token is from "c2"`:      &fence.ClusterError{Resource: "a", ClusterID: "c2", Pinned: "c1"},
		`wrong cluster: "a" accepts only tokens from cluster "c1", but this token has no cluster ID`: &fence.ClusterError{Resource: "a", Pinned: "c1"},
	} {
		if err.Error() != want {
			t.Errorf("got  %s\nwant %s", err, want)
		}
	}
	if err := error(&fence.ClusterError{}); !errors.Is(err, fence.ErrCluster) || errors.Is(err, fence.ErrStale) {
		t.Error("a ClusterError must match ErrCluster and must not match ErrStale")
	}
}
