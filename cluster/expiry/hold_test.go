package expiry

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestKeeper_HoldExpiries_GivesHoldersTimeToRenew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newHarness(t)
		g := b.acquire("renewed", time.Second)
		b.acquire("abandoned", time.Second)
		release := b.keeper.HoldExpiries()
		time.Sleep(5 * time.Second)
		b.keeper.ProposeIfDue("renewed")
		release()
		time.Sleep(RenewalGrace - time.Millisecond)
		b.keeper.ProposeIfDue("renewed")
		if early := append(b.proposals("renewed"), b.proposals("abandoned")...); len(early) > 0 {
			t.Fatalf("expiries were proposed during the hold, at %v", early)
		}
		if err := b.renew("renewed", g, 0); err != nil {
			t.Fatal(err)
		}
		renewed := time.Now()
		time.Sleep(2 * ProposalRetry)
		if b.held("abandoned") {
			t.Error("the grant that was not renewed outlasts the hold")
		}
		time.Sleep(5 * time.Second)
		b.wantExpireAt("renewed", renewed.Add(time.Second))
	})
}
