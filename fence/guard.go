package fence

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
)

// DefaultMaxResources is the default for [Guard.MaxResources]. That many resources take about 150
// MB if their names are 30 bytes long.
const DefaultMaxResources = 1_000_000

// Guard keeps the highest token of each resource. [OpenGuard] returns a guard that stores these marks in a
// directory. For any other guard, set either LoadMark and SaveMark, or InMemory. Change no field once the
// guard is in use. A Guard is safe for concurrent use and must not be copied.
//
// Only one guard at a time may use a set of stored marks. A guard remembers each mark, and does not load it
// again for the same token, so it would accept a token that another guard has made stale. It also waits only
// for its own older writes.
//
// A guard never evicts a resource. With InMemory, it would then accept any token, however old, so
// evicting idle resources would admit exactly those writers that were paused for a long time. When
// a guard is full, it refuses new resources and continues to serve the known ones.
type Guard struct {
	// LoadMark returns the token that SaveMark has last stored for a resource, or 0 if there is none.
	LoadMark func(resource string) (uint64, error)
	// SaveMark replaces the stored token of a resource atomically, and returns nil only when the token
	// is durable. It must have no effect after it has returned. The guard calls LoadMark and SaveMark
	// before it accepts a new token, and never concurrently for one resource. A client may choose the
	// resource's name, so that name must not lead to the mark of another resource, or to any other file.
	SaveMark func(resource string, token uint64) error
	// InMemory declares that the data is lost when the process exits, so the marks may be lost too.
	InMemory bool
	// MaxResources is the maximum number of resources, or 0 for [DefaultMaxResources].
	MaxResources int

	mu     sync.Mutex // guards the fields below, and the marks in the map
	marks  map[string]*mark
	closed bool
	lock   io.Closer // keeps other guards out of the directory of OpenGuard; nil if there is none
}

// validate returns an error unless the guard says where it keeps its marks.
func (g *Guard) validate() error {
	switch {
	case g.InMemory && (g.LoadMark != nil || g.SaveMark != nil):
		return errors.New("fence: Guard.InMemory conflicts with LoadMark and SaveMark; unset InMemory to store the marks")
	case !g.InMemory && (g.LoadMark == nil || g.SaveMark == nil):
		return errors.New("fence: a restart would lose the marks; get the guard from fence.OpenGuard, " +
			"set both Guard.LoadMark and Guard.SaveMark, or set Guard.InMemory if a restart also loses the data")
	}
	return nil
}

// Check accepts and records a token that is at least the highest token the resource has seen.
// Otherwise it returns a [*StaleError]. It can also return [ErrToken] for token 0, [ErrFull], an
// error that wraps the error of LoadMark or SaveMark, or an error about the guard itself.
//
// Check does not wait for older writes and guarantees nothing after it returns. Use it only if the
// check and the write are atomic, for example because the caller holds a mutex during both.
// Otherwise use [Guard.Do].
func (g *Guard) Check(resource string, token uint64) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, err := g.admitLocked(context.Background(), resource, token)
	return err
}

// Do checks a token and calls write. It guarantees that no write with an older token is in progress
// during the call or starts later. Do first waits until the older writes have finished or ctx is
// done; no older write can start during this wait. Writes with the same token may run concurrently.
// A holder must also read through Do, so that no older write can follow its read.
//
// If a newer token arrives, the context passed to write is canceled with a [*StaleError] as its
// cause, so that a holder that was paused during a write does not block its successor. The write
// should then stop, but finishing it is also safe. (Checking the token again after the write would
// not help, because the data would already have changed.)
//
// Do returns the errors of [Guard.Check] and of write. If ctx ends the wait, the error wraps
// [ErrBusy] and the cause of ctx. After a [*StaleError], [ErrToken], [ErrFull] or [ErrBusy], write
// has not been called, unless write itself returned that error.
func (g *Guard) Do(ctx context.Context, resource string, token uint64, write func(context.Context) error) error {
	running, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	leave, err := g.enter(ctx, resource, token, cancel)
	if err != nil {
		return err
	}
	defer leave() // runs even if write panics, so that newer writes do not wait forever
	return write(running)
}

// Highest returns the mark that the guard has in memory for a resource, or 0. It does not call LoadMark.
func (g *Guard) Highest(resource string) uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m := g.marks[resource]; m != nil {
		return m.highest
	}
	return 0
}

// Forget removes the mark of a resource from memory and returns true. If a write to the resource is in
// progress, it does nothing and returns false.
//
// With InMemory, the guard then accepts any token for the resource. In that case, forget a resource only
// if it will never be written again, for example because it was deleted and its name will not be reused.
func (g *Guard) Forget(resource string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m := g.marks[resource]; m != nil && m.busy() {
		return false
	}
	delete(g.marks, resource)
	return true
}

// Close makes the guard refuse all tokens, and unlocks the directory of [OpenGuard]. If a write is still in
// progress, Close returns [ErrBusy] and leaves the directory locked, because the next guard would not wait for
// that write. Close can then be called again.
func (g *Guard) Close() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed = true
	for resource, m := range g.marks {
		if m.busy() {
			return fmt.Errorf("%w: %q", ErrBusy, resource)
		}
	}
	lock := g.lock
	if lock == nil {
		return nil
	}
	g.lock = nil
	return lock.Close()
}

// admitLocked checks a token against the mark of its resource, and raises the mark to the token.
// The mark rises only after its save has succeeded, and no token passes during that save. So the saves
// stay in order, and every accepted token is durable. A save that fails or is interrupted may leave a
// higher mark in the storage than in memory, which is safe because no write has used that token.
func (g *Guard) admitLocked(ctx context.Context, resource string, token uint64) (*mark, error) {
	if err := g.validate(); err != nil {
		return nil, err
	}
	if g.closed {
		return nil, fmt.Errorf("%w: the guard is closed", errStorage)
	}
	if token == 0 {
		return nil, fmt.Errorf("%w: 0; tokens begin at 1", ErrToken)
	}
	m := g.marks[resource]
	if m == nil {
		limit := g.MaxResources
		if limit == 0 {
			limit = DefaultMaxResources
		}
		if len(g.marks) >= limit {
			return nil, fmt.Errorf("%w: the guard has reached its limit of %d", ErrFull, limit)
		}
		if g.marks == nil {
			g.marks = make(map[string]*mark)
		}
		m = new(mark)
		g.marks[resource] = m
	}
	if m.saving != nil {
		if err := g.waitLocked(ctx, m.saving, resource, token); err != nil {
			return nil, err
		}
		return g.admitLocked(ctx, resource, token) // Forget may have removed m
	}
	if token < m.highest {
		return nil, &StaleError{Resource: resource, Token: token, Highest: m.highest}
	}
	if token > m.highest {
		m.overtake(resource, token) // first, because an older write may hold a lock that the save needs
		if err := g.saveLocked(m, resource, token); err != nil {
			return nil, err
		}
		m.highest = token
	}
	return m, nil
}

// saveLocked stores a token unless the storage has a higher token. It unlocks g.mu in the meantime.
func (g *Guard) saveLocked(m *mark, resource string, token uint64) error {
	if g.InMemory {
		return nil
	}
	m.saving = make(chan struct{})
	g.mu.Unlock()
	defer func() { // runs even if the storage panics
		g.mu.Lock()
		close(m.saving)
		m.saving = nil
	}()
	stored, err := g.LoadMark(resource)
	if err != nil {
		return fmt.Errorf("%w: load %q: %w", errStorage, resource, err)
	}
	if token < stored {
		return &StaleError{Resource: resource, Token: token, Highest: stored}
	}
	// Save an equal token too, because an interrupted save may have written it without a flush.
	if err := g.SaveMark(resource, token); err != nil {
		return fmt.Errorf("%w: save %q: %w", errStorage, resource, err)
	}
	return nil
}

// enter checks a token and waits until no write with an older token is in progress. The caller must
// call leave when its write has finished. If a newer token arrives before then, the guard calls
// cancel.
func (g *Guard) enter(ctx context.Context, resource string, token uint64, cancel context.CancelCauseFunc) (leave func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for {
		// Repeat the check after each wait, because a newer token may have arrived.
		m, err := g.admitLocked(ctx, resource, token)
		if err != nil {
			return nil, err
		}
		if m.older == 0 {
			o := &operation{cancel}
			m.running = append(m.running, o)
			return func() { g.leave(m, o) }, nil
		}
		if err := g.waitLocked(ctx, m.whenDrained(), resource, token); err != nil {
			return nil, err
		}
	}
}

// waitLocked unlocks g.mu until done is closed or ctx ends.
func (g *Guard) waitLocked(ctx context.Context, done <-chan struct{}, resource string, token uint64) error {
	g.mu.Unlock()
	select {
	case <-done:
	case <-ctx.Done():
	}
	g.mu.Lock()
	// Give up even if done is closed too: the client may no longer be waiting for the result.
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %q, token %d: %w", ErrBusy, resource, token, context.Cause(ctx))
	}
	return nil
}

func (g *Guard) leave(m *mark, o *operation) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m.leave(o)
}
