package torture

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"testing"
	"time"

	"leasehold/client"
	"leasehold/httpapi/wire"
	"leasehold/torture/work"
)

const (
	// longTTL outlasts the test, so a grant with this TTL that ends by itself was lost.
	longTTL = time.Hour
	// counterName is the name of a contended lease and of the register that it protects.
	counterName = "counter"
)

// upgradeLoad runs the clients of the upgrade test, and remembers what the cluster has acknowledged.
// Apart from startSlots, it uses only requests that every release supports.
//
// Each worker is a goroutine that runs rounds. A round retries its requests until their outcome is
// known, and the load pauses and stops only between rounds. So no request has an unknown outcome
// when the state is verified. A worker that finds a violation fails the test and cancels all rounds.
type upgradeLoad struct {
	t       *testing.T
	api     *client.API
	ctx     context.Context
	cancel  context.CancelFunc
	workers sync.WaitGroup
	running sync.RWMutex // read-locked during a round, locked during a pause
	stopped bool         // guarded by running

	mu        sync.Mutex            // guards the fields below
	completed map[string]int        // number of rounds, by worker
	highest   uint64                // highest acknowledged token
	held      map[string]wire.Grant // last acknowledged state of the grants that must be live, by name
	written   map[string]string     // last acknowledged value of each register
}

func startLoad(t *testing.T, servers []string) *upgradeLoad {
	api, err := client.NewAPI(client.Config{Servers: servers})
	if err != nil {
		t.Fatal(err)
	}
	l := &upgradeLoad{
		t: t, api: api,
		completed: make(map[string]int), held: make(map[string]wire.Grant), written: make(map[string]string),
	}
	l.ctx, l.cancel = context.WithCancel(t.Context())
	t.Cleanup(func() {
		l.workers.Wait()
		api.Close()
	})
	for i := range 3 {
		l.start(fmt.Sprint("counter-", i), l.increment)
		l.start(fmt.Sprint("renewer-", i), l.renewOwn)
	}
	l.start("collector", l.acquireAnother)
	l.start("sleeper", l.letExpire)
	return l
}

// startSlots fills a semaphore and admits readers, which all hold their slots to the end of the test.
// It then starts the workers that use those leases.
func (l *upgradeLoad) startSlots() {
	var semaphore, reader wire.Grant
	for i := range 2 {
		holder := fmt.Sprint("keeper-", i)
		semaphore = l.keepSlot("semaphore", holder, 2)
		reader = l.keepSlot("readers", holder, client.Shared)
	}
	l.start("latecomer", func(worker string) error {
		if _, err := l.renew(semaphore, ""); err != nil {
			return err
		}
		return l.expectRefusal(wire.AcquireRequest{Name: "semaphore", Holder: worker, Slots: 2})
	})
	l.start("reader", func(worker string) error { return l.read(worker, reader.Generation) })
}

func (l *upgradeLoad) keepSlot(name, holder string, slots int) wire.Grant {
	g, err := l.acquireSlot(name, holder, longTTL, slots)
	// The leader refuses slots until it has learned that every member supports them.
	for deadline := time.Now().Add(upgradeTimeout); isNotUpgraded(err) && time.Now().Before(deadline); {
		work.Sleep(l.ctx, 50*time.Millisecond)
		g, err = l.acquireSlot(name, holder, longTTL, slots)
	}
	if err != nil {
		l.t.Fatal(err)
	}
	l.locked(func() { l.held[g.Name] = g })
	return g
}

func isNotUpgraded(err error) bool {
	refusal, ok := errors.AsType[*client.Error](err)
	return ok && refusal.Code == wire.CodeNotUpgraded
}

// start runs a worker. It pauses between rounds to leave the processors to the nodes.
func (l *upgradeLoad) start(worker string, round func(worker string) error) {
	l.locked(func() { l.completed[worker] = 0 })
	next := func() bool {
		l.running.RLock()
		defer l.running.RUnlock()
		if l.stopped {
			return false
		}
		if err := round(worker); err != nil {
			if l.ctx.Err() == nil {
				l.t.Errorf("%s: %v", worker, err)
			}
			l.cancel()
			return false
		}
		l.locked(func() { l.completed[worker]++ })
		return true
	}
	l.workers.Go(func() {
		for next() {
			work.Sleep(l.ctx, 10*time.Millisecond)
		}
	})
}

func (l *upgradeLoad) locked(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
}

func (l *upgradeLoad) rounds() (completed map[string]int) {
	l.locked(func() { completed = maps.Clone(l.completed) })
	return completed
}

func (l *upgradeLoad) highestToken() (token uint64) {
	l.locked(func() { token = l.highest })
	return token
}

func (l *upgradeLoad) whilePaused(do func()) {
	l.running.Lock()
	defer l.running.Unlock()
	do()
}

func (l *upgradeLoad) stop() {
	l.whilePaused(func() { l.stopped = true })
	l.workers.Wait()
}

// untilKnown repeats an idempotent request until the cluster has accepted or refused it.
func untilKnown[Request, Response any](ctx context.Context, call func(context.Context, Request) (Response, error), request Request) (Response, error) {
	ctx, cancel := context.WithTimeout(ctx, upgradeTimeout)
	defer cancel()
	for {
		response, err := call(ctx, request)
		if ctx.Err() != nil || !errors.Is(err, client.ErrUnavailable) && !errors.Is(err, client.ErrUnknown) {
			return response, err
		}
		work.Sleep(ctx, 50*time.Millisecond)
	}
}

// acquire waits for a lease, and checks that its token exceeds all that were acknowledged before.
func (l *upgradeLoad) acquire(name, holder string, ttl time.Duration) (wire.Grant, error) {
	return l.acquireSlot(name, holder, ttl, 0)
}

// acquireSlot is like acquire, but asks for one of the given number of slots unless that is 0.
func (l *upgradeLoad) acquireSlot(name, holder string, ttl time.Duration, slots int) (wire.Grant, error) {
	floor := l.highestToken()
	for deadline := time.Now().Add(upgradeTimeout); ; {
		g, err := untilKnown(l.ctx, l.api.Acquire, wire.AcquireRequest{
			Name: name, Holder: holder, RequestID: rand.Text(), TTLMillis: ttl.Milliseconds(), WaitMillis: 5000, Slots: slots,
		})
		switch {
		case (errors.Is(err, client.ErrWaitTimeout) || errors.Is(err, client.ErrRequestEnded)) && time.Now().Before(deadline):
			continue // the request ended before a grant was acknowledged
		case err != nil:
			return g, fmt.Errorf("acquire %s: %w", name, err)
		case g.Token <= floor:
			return g, fmt.Errorf("%s was granted with token %d after token %d", name, g.Token, floor)
		}
		l.locked(func() { l.highest = max(l.highest, g.Token) })
		return g, nil
	}
}

func (l *upgradeLoad) renew(g wire.Grant, value string) (wire.Grant, error) {
	renewed, err := untilKnown(l.ctx, l.api.Renew, wire.RenewRequest{Name: g.Name, Holder: g.Holder, Token: g.Token, Value: &value})
	if err != nil {
		return g, fmt.Errorf("renew %s with token %d: %w", g.Name, g.Token, err)
	}
	return renewed, nil
}

// write writes to the register that is named after the lease, at most once per grant. So a repeated
// request is harmless: it has the same value, and it is refused after the release.
func (l *upgradeLoad) write(g wire.Grant, value string) error {
	_, err := untilKnown(l.ctx, func(ctx context.Context, w wire.WriteRequest) (wire.Write, error) {
		return l.api.PutRegister(ctx, g.Name, w)
	}, wire.WriteRequest{Value: value, Token: g.Token, Lease: g.Name})
	if err != nil {
		return fmt.Errorf("write register %s with token %d: %w", g.Name, g.Token, err)
	}
	l.locked(func() { l.written[g.Name] = value })
	return nil
}

// checkRegister checks that a register has the last acknowledged value, and returns that value.
func (l *upgradeLoad) checkRegister(name string) (want string, err error) {
	l.locked(func() { want = l.written[name] })
	r, err := untilKnown(l.ctx, func(ctx context.Context, name string) (wire.Register, error) {
		return l.api.Register(ctx, name, client.Linearizable)
	}, name)
	if err != nil {
		return "", fmt.Errorf("read register %s: %w", name, err)
	}
	if r.Value != want {
		return "", fmt.Errorf("register %s has value %q, but %q was acknowledged", name, r.Value, want)
	}
	return want, nil
}

// increment waits for the contended lease and increments the register. A lost write or a second
// holder shows as an unexpected value or a refused request.
func (l *upgradeLoad) increment(worker string) error {
	g, err := l.acquire(counterName, worker, longTTL)
	if err != nil {
		return err
	}
	value, err := l.checkRegister(counterName)
	if err != nil {
		return err
	}
	count, _ := strconv.Atoi(value) // 0 before the first write
	if err := l.write(g, strconv.Itoa(count+1)); err != nil {
		return err
	}
	if _, err := l.renew(g, ""); err != nil {
		return err
	}
	return l.release(g)
}

func (l *upgradeLoad) release(g wire.Grant) error {
	if _, err := untilKnown(l.ctx, l.api.Release, wire.ReleaseRequest{Name: g.Name, Holder: g.Holder, Token: g.Token}); err != nil {
		return fmt.Errorf("release token %d: %w", g.Token, err)
	}
	return nil
}

// renewOwn holds one lease from the first round to the end of the test. The value never changes,
// so that a delayed copy of a renewal cannot undo a later renewal.
func (l *upgradeLoad) renewOwn(worker string) (err error) {
	var g wire.Grant
	l.locked(func() { g = l.held[worker] })
	if g.Token == 0 {
		if g, err = l.acquire(worker, worker, longTTL); err != nil {
			return err
		}
	}
	if g, err = l.renew(g, "renewed by "+worker); err == nil {
		l.locked(func() { l.held[g.Name] = g })
	}
	return err
}

// acquireAnother acquires a new lease and writes a new register. Neither changes again, so whatever
// is lost at any time is missing at the end.
func (l *upgradeLoad) acquireAnother(worker string) error {
	g, err := l.acquire(fmt.Sprint("kept/", l.rounds()[worker]), worker, longTTL)
	if err != nil {
		return err
	}
	l.locked(func() { l.held[g.Name] = g })
	return l.write(g, g.RequestID)
}

// letExpire waits for the expiry of the grant of the previous round. Meanwhile a second request
// gives up its position in a queue. Leaders propose the entries for both on their own.
func (l *upgradeLoad) letExpire(worker string) error {
	if _, err := l.acquire("expiring", fmt.Sprint(worker, "-", l.rounds()[worker]), 100*time.Millisecond); err != nil {
		return err
	}
	var taken wire.Grant
	l.locked(func() { taken = l.held["kept/0"] })
	if taken.Token == 0 {
		return nil
	}
	return l.expectRefusal(wire.AcquireRequest{Name: taken.Name, Holder: worker})
}

// expectRefusal waits briefly for a lease that is held to the end of the test.
func (l *upgradeLoad) expectRefusal(request wire.AcquireRequest) error {
	request.RequestID, request.TTLMillis, request.WaitMillis = rand.Text(), 1000, 20
	g, err := untilKnown(l.ctx, l.api.Acquire, request)
	if !errors.Is(err, client.ErrNotAcquired) {
		return fmt.Errorf("acquire %s, which is taken: got token %d, %v", request.Name, g.Token, err)
	}
	return nil
}

// read joins the readers of startSlots, leaves them, and checks that they still exclude a writer.
func (l *upgradeLoad) read(worker string, generation uint64) error {
	g, err := l.acquireSlot("readers", worker, longTTL, client.Shared)
	if err != nil {
		return err
	}
	if g.Generation != generation {
		return fmt.Errorf("%s has generation %d, but the earlier readers have %d", g.Name, g.Generation, generation)
	}
	if err := l.release(g); err != nil {
		return err
	}
	return l.expectRefusal(wire.AcquireRequest{Name: "readers", Holder: worker})
}

// verify checks that the cluster has everything that it acknowledged. The load must have stopped.
func (l *upgradeLoad) verify() {
	l.t.Helper()
	for name := range l.written {
		if _, err := l.checkRegister(name); err != nil {
			l.t.Fatal(err)
		}
	}
	live := make(map[string]wire.Lease)
	for page, err := range l.api.LeasePages(l.ctx, client.LeasesQuery{Limit: 1000}) {
		if err != nil {
			l.t.Fatal(err)
		}
		for _, lease := range page.Leases {
			live[lease.Name] = lease
		}
	}
	for name, g := range l.held {
		if got := live[name]; got.Token != g.Token || got.Holder != g.Holder || got.Value != g.Value {
			l.t.Fatalf("%s is %+v, but %+v was acknowledged", name, got, g)
		}
	}
	l.t.Logf("verified %d grants, %d registers and %s increments; the highest token is %d", len(l.held), len(l.written), l.written[counterName], l.highest)
}
