// Package clienttest provides an in-memory leasehold server for testing code that uses package
// client. This is a complete test:
//
//	import (
//		"context"
//		"errors"
//		"testing"
//		"testing/synctest"
//		"time"
//
//		"leasehold/client"
//		"leasehold/client/clienttest"
//	)
//
//	func TestJobStopsWhenRevoked(t *testing.T) {
//		synctest.Test(t, func(t *testing.T) {
//			s := clienttest.NewServer(t)
//			time.AfterFunc(time.Minute, func() { s.Revoke("jobs/nightly", "maintenance") })
//
//			err := runJob(t.Context(), s.Client("worker"))
//			if !errors.Is(err, client.ErrLost) {
//				t.Errorf("got %v, want ErrLost", err)
//			}
//		})
//	}
//
//	// runJob is the code under test.
//	func runJob(ctx context.Context, c *client.Client) error {
//		l, err := c.Acquire(ctx, "jobs/nightly", client.AcquireOptions{})
//		if err != nil {
//			return err
//		}
//		defer l.Release()
//		select {
//		case <-time.After(time.Hour): // stands for the work
//			return nil
//		case <-l.Done():
//			return l.Err()
//		}
//	}
//
// A [Server] runs the lease table of a real node, so tokens, queues, lock delays, registers, events
// and error codes are the same. It opens no socket and adds neither Raft nor storage to a build. In
// a [testing/synctest] bubble its time is virtual, and outside a bubble it is real.
//
// A test can take a lease away from its holder in three ways:
//
//   - [Server.Revoke] ends the grant as an operator would.
//   - [Server.Expire] ends the grant before the holder's deadline, as if the holder's machine had
//     been suspended.
//   - [Server.Silence] stops the responses to some or all clients, until [Server.Resume].
//
// # Differences from a real cluster
//
//   - There is one node, and no leader changes or restarts. A stale read is never out of date.
//   - Requests take no virtual time. A loop that only sends requests therefore stops the clock of a
//     bubble, and needs a call of [time.Sleep].
//   - A request that a silence makes fail has had no effect, unless it was already in progress. On a
//     real cluster, [client.ErrUnknown] can also mean that only the response was lost. To test that
//     case, wrap the transport of the HTTPClient in [Server.Config].
//   - The calls that administer a cluster fail with the code not_found. They include those for
//     members, faults, snapshots and the Raft log.
//   - API keys are ignored.
//   - TTLs have the default bounds, 100 ms to 24 h. The numbers of leases, waiters and registers
//     have no limits.
//   - Error messages omit the advice that a real server appends.
//   - The server expects the requests of package client. It checks bodies as a real server does,
//     but is more tolerant of unknown query parameters and misplaced headers.
//
// # Reading the code
//
// A request enters at link.go, which routes it to writes.go or reads.go. The table and its
// deadlines are in node.go, waiting requests in wait.go, and watches in events.go.
package clienttest
