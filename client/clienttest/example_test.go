package clienttest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"leasehold/client"
	"leasehold/client/clienttest"
)

func TestJobStopsWhenRevoked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := clienttest.NewServer(t)
		time.AfterFunc(time.Minute, func() { s.Revoke("jobs/nightly", "maintenance") })

		err := runJob(t.Context(), s.Client("worker"))
		if !errors.Is(err, client.ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
	})
}

// runJob is the code under test.
func runJob(ctx context.Context, c *client.Client) error {
	l, err := c.Acquire(ctx, "jobs/nightly", client.AcquireOptions{})
	if err != nil {
		return err
	}
	defer l.Release()
	select {
	case <-time.After(time.Hour): // stands for the work
		return nil
	case <-l.Done():
		return l.Err()
	}
}
