package browser_test

import (
	"strings"
	"testing"
)

// These tests turn back to earlier steps of the tour.

const movedOn = "The picture may have moved on"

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
	p.waitForText("#tour .warning", "This step needs alice’s old token")
	p.click("Skip the question")
	p.clickIn("#tour", "Run")
	p.waitForText("#terminal", "accepted")
	p.waitForText("#tour article", "Read on anyway")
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

func TestPlayground_TourKeepsASkippedStepOpen(t *testing.T) {
	p := openTourWithAlice(t)
	p.turnTo("Next", "Write without a token")
	p.clickIn("#tour", "Read on anyway")
	p.turnTo("Back", "Let the lease expire")
	p.waitForNoText("#tour article", "is right")
	p.runBlock()
	p.turnTo("Next", "Write with a token")
	p.waitForNoText("#tour .warning", "Start over")
}

func TestPlayground_TourCreditsCommandsThatRunAfterTheirBlockWasGivenUp(t *testing.T) {
	p := openTour(t, "Write without a token")
	p.runInstead("leasehold register gte draft")
	p.waitForText("#tour article", "Read on anyway")
	p.clickIn("#tour", "Edit")
	p.clickIn("#tour", "Read on anyway")
	p.waitForText(".commands", "Not completed")
	p.clickOn("#terminal textarea")
	p.press("\r")
	p.waitForText(".commands", "Done")
}

func TestPlayground_TourAdvisesASkippedStepAfterABlockThatWasGivenUp(t *testing.T) {
	p := openTour(t, "Acquire a lease")
	p.runBlock()
	p.runInstead("leasehold acqiure")
	p.clickIn("#tour", "Read on anyway")
	p.turnTo("Next", "Let the lease expire")
	p.click("Skip the question")
	p.clickIn("#tour", "Run")
	p.waitForText("#tour .warning", "Complete step 3 first")
}
