package browser_test

import (
	"strings"
	"testing"
)

// These tests turn back to earlier steps of the tour.

const movedOn = "The picture has moved on"

// checkReadOnly checks that the step has no control that runs commands or answers a question.
func (p *page) checkReadOnly() {
	p.t.Helper()
	if controls := p.texts("#tour article button:not([aria-disabled=true])"); len(controls) > 0 {
		p.t.Errorf("the step %q offers %q, want no controls", p.texts("#tour h3")[0], controls)
	}
}

func TestPlayground_TourLetsAPassedStepOnlyBeRead(t *testing.T) {
	p := openTourWithAlice(t)
	p.runBlock()
	p.checkReadOnly()
	p.waitForNoText("#tour .warning", movedOn)

	// The commands of "Find the token" would now save bob's token as alice's.
	for _, title := range []string{"Find the token", "Acquire a lease"} {
		p.turnTo("Back", title)
		p.checkReadOnly()
		if got := p.texts("#tour .warning")[0]; !strings.HasPrefix(got, "You have passed this step. "+movedOn) {
			t.Errorf("the passed step %q says %q, want %q", title, got, movedOn)
		}
	}

	// The terminal still accepts those commands, but the write that follows is not stale.
	p.enter("ALICE=$BOB")
	p.turnTo("Next", "Write with a token")
	p.click("Skip the question")
	p.clickIn("#tour", "Run")
	p.waitForText("#tour .warning", "report was written with token")
	p.waitForNoText("#tour article", "is right")
}

func TestPlayground_TourMovesOnWithTheFirstCommandOfALaterStep(t *testing.T) {
	for name, begin := range map[string]func(*page, string){
		"edited": (*page).runInstead,
		"typed":  func(p *page, line string) { p.enter(line) },
	} {
		t.Run(name, func(t *testing.T) {
			p := openTourWithAlice(t)
			p.turnTo("Back", "Find the token")
			p.waitForNoText("#tour .warning", movedOn)
			p.turnTo("Next", "Let the lease expire")
			begin(p, "leasehold release --holder alice --token $ALICE jobs/nightly")
			p.turnTo("Back", "Find the token")
			p.waitForText("#tour .warning", movedOn)
			p.checkReadOnly()
		})
	}
}

func TestPlayground_TourPassesASkippedStepWhenALaterStepIsComplete(t *testing.T) {
	p := openTour(t, "Write without a token")
	p.runBlock()
	p.waitForText("#tour .warning", "You have not completed step 2")
	p.turnTo("Back", "Let the lease expire")
	p.waitForText("#tour .warning", "You have passed this step without completing it. "+movedOn)
	p.waitForText(".commands", "Not completed")
	p.waitForText("#tour article", "Answer 3 is right")
	p.checkReadOnly()

	// The student can no longer go back to complete step 2, so the tour must not advise that.
	p.turnTo("Next", "Reject a stale write")
	p.clickIn("#tour", "Run")
	p.waitForText("#tour .warning", "To complete step 2 first, click “Start over”.")
}
