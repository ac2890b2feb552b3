// This program wrote log.txt. It must run in a checkout of commit 096eb61, so that the expected
// values come from the released code:
//
//	git worktree add /tmp/released 096eb61
//	cp fsm/testdata/096eb61/generate.go /tmp/released/generate.go
//	go -C /tmp/released run generate.go >fsm/testdata/096eb61/log.txt
package main

import (
	"crypto/sha256"
	"fmt"
	"log"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/fsm"
	"leasehold/lease"
)

var (
	machine = fsm.New(fsm.Config{Fail: func(err error) { log.Fatal(err) }})
	index   = uint64(1)
	term    = uint64(1)
)

// apply applies c, prints one line of log.txt, and returns the index of the entry.
func apply(c lease.Command) uint64 {
	index++
	at, data := time.UnixMilli(1_700_000_000_000+7*int64(index)), fsm.EncodeCommand(c)
	machine.Apply(&raft.Log{Index: index, Term: term, AppendedAt: at, Data: data})
	state, sum := machine.State(), sha256.New()
	if err := fsm.WriteSnapshot(sum, state); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%d %d %d %x %016x %x\n", index, term, at.UnixMilli(), data, state.Hash, sum.Sum(nil)[:8])
	return index
}

func acquire(name, holder string, wait, lockDelay time.Duration) lease.Acquire {
	return lease.Acquire{
		Name: name, Holder: holder, RequestID: "r-" + holder, Value: "value of " + holder,
		TTL: 5 * time.Second, Wait: wait, LockDelay: lockDelay,
	}
}

func abandon(name, holder string, place uint64, reason lease.Reason) lease.Abandon {
	return lease.Abandon{Name: name, Holder: holder, RequestID: "r-" + holder, Place: place, Reason: reason}
}

func main() {
	fmt.Println("# Written by generate.go with the code of commit 096eb61. Do not edit or regenerate with newer code.")
	fmt.Println("# index, term, time in ms, command, state hash, first 8 bytes of the snapshot's SHA-256")
	apply(lease.Lead{Node: "n1", Address: "n1:8000", ClusterID: "c1"})
	grants()
	for i, reason := range []lease.Reason{lease.WaitOver, lease.ClientGone, lease.NotBack} {
		waiters(fmt.Sprint("queue/", i), reason)
	}
	lockDelays()
	registers()
	for i := range lease.EndedKept { // wraps the ring of ended grants
		apply(lease.Acquire{Name: "z", Holder: "h", RequestID: fmt.Sprint(i), TTL: time.Second, Reclaim: true})
	}
	apply(acquire("a", "älice", 0, 0)) // the table has forgotten this request
}

func grants() {
	token := apply(acquire("a", "älice", 0, 0))
	apply(acquire("a", "älice", 0, 0))
	apply(acquire("a", "bob", 0, 0))
	apply(lease.Renew{Name: "a", Holder: "bob", Token: token})
	apply(lease.Renew{Name: "a", Holder: "älice", Token: token})
	apply(lease.Renew{Name: "a", Holder: "älice", Token: token, TTL: time.Minute, Value: new("new")})
	renewal := apply(lease.RenewMany{Holder: "älice", Renewals: []lease.Renewal{{Name: "a", Token: token}, {Name: "free", Token: 1}}})
	apply(lease.Expire{Name: "a", Token: token, Renewal: token, Term: term})
	term++
	index++ // Raft's no-op entry
	apply(lease.Lead{Node: "n2", Address: "n2:8000", ClusterID: "c2"})
	apply(lease.Expire{Name: "a", Token: token, Renewal: renewal, Term: term - 1})
	apply(lease.Expire{Name: "a", Token: token, Renewal: renewal, Term: term})
	apply(lease.Release{Name: "a", Holder: "älice", Token: token})
	apply(acquire("a", "älice", 0, 0))

	apply(acquire("a", "bob", 0, 0))
	token = apply(lease.Acquire{Name: "a", Holder: "bob", RequestID: "again", TTL: time.Second, Reclaim: true})
	apply(lease.Release{Name: "a", Holder: "bob", Token: token})
	apply(lease.Release{Name: "a", Holder: "bob", Token: token})
}

// waiters abandons four waiters: before the grant, after the grant, after a renewal, and after a
// retry without a wait.
func waiters(name string, reason lease.Reason) {
	holder, token := "first", apply(acquire(name, "first", 0, 0))
	place := apply(acquire(name, "queued", time.Minute, 0))
	apply(acquire(name, "queued", time.Minute, 0))
	apply(abandon(name, "queued", place, reason))
	apply(abandon(name, "queued", place, reason))
	for _, next := range []string{"renews", "retries", "granted"} {
		place = apply(acquire(name, next, time.Minute, time.Second))
		holder, token = next, apply(lease.Release{Name: name, Holder: holder, Token: token})
		switch next {
		case "renews":
			apply(lease.Renew{Name: name, Holder: holder, Token: token})
		case "retries":
			apply(acquire(name, holder, 0, 0))
		case "granted":
			apply(acquire(name, "last", time.Minute, 0))
		}
		apply(abandon(name, holder, place, reason))
	}
}

func lockDelays() {
	token := apply(acquire("d", "carol", 0, 3*time.Second))
	apply(acquire("d", "dave", time.Minute, time.Second))
	apply(lease.Expire{Name: "d", Token: token, Renewal: token, Term: term})
	apply(acquire("d", "erin", 0, 0))
	apply(lease.Reopen{Name: "d", Token: token + 1})
	token = apply(lease.Reopen{Name: "d", Token: token})
	apply(lease.Revoke{Name: "d", Token: token, Reason: "stuck", By: "ops"})
	apply(lease.Revoke{Name: "d", Token: token, Reason: "stuck", By: "ops"})
	apply(lease.Reopen{Name: "d", Token: token})
	token = apply(acquire("d", "erin", 0, time.Second))
	apply(lease.Revoke{Name: "d", Token: token, Reason: "no key"})
}

func registers() {
	token := apply(acquire("w", "fred", 0, 0))
	apply(lease.Write{Register: "x", Value: "unfenced"})
	apply(lease.Write{Register: "x", Value: "live", Token: token, Lease: "w"})
	apply(lease.Write{Register: "x", Value: "stale", Token: token - 1})
	apply(lease.Write{Register: "x", Value: "not live", Token: token + 1, Lease: "w"})
	apply(lease.Write{Register: "y", Value: "refused first write", Token: token, Lease: "free"})
	for i := range lease.WritesKept {
		apply(lease.Write{Register: "x", Value: fmt.Sprint(i), Token: token})
	}
}
