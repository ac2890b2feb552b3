package browser_test

import "testing"

// These tests try to take the tour out of order.

const movedOn = "The picture may have moved on"

// checkReadOnly checks that the step has no control that runs commands or answers a question.
func (p *page) checkReadOnly() {
	p.t.Helper()
	if controls := p.texts("#tour article button:not([aria-disabled=true])"); len(controls) > 0 {
		p.t.Errorf("the step %q offers %q, want no controls", p.texts("#tour h3")[0], controls)
	}
}

func TestPlayground_TourLetsAPassedStepOnlyBeRead(t *testing.T) {
	p := openTourAt(t, "Let the lease expire")
	p.runBlock()
	p.checkReadOnly()
	p.waitForNoText("#tour .warning", movedOn)

	// The commands of "Find the token" would now save bob's token as alice's.
	for _, title := range []string{"Find the token", "Acquire a lease"} {
		p.turnTo("Back", title)
		p.checkReadOnly()
		p.waitForText("#tour .warning", "You have passed this step. "+movedOn)
	}
}

func TestPlayground_TourRunsOnlyTheFirstOpenBlock(t *testing.T) {
	p := openTour(t, "Write without a token")
	p.waitForText("#tour .warning", "Step 2, “Acquire a lease”, comes first.")
	p.checkReadOnly()
	p.checkAccessibility("a later step of the tour")
	p.typeLines(tourSteps(t)[4])
	p.waitForText("#terminal", "by alice, too late")
	p.waitForNoText(".commands", "Done")

	p.clickOn("#tour .warning a")
	p.waitForText("#tour h3", "Acquire a lease")
	p.completeStepsBefore("Write without a token")
	p.waitForText(".commands .main", "Run") // The early writes did not follow bob's grant.

	// The commands of the current block count whichever step is shown.
	p.turnTo("Next", "Heal the network")
	p.typeLines(tourSteps(t)[4])
	p.waitForText("#tour .warning", "Step 6, “Write with a token”, comes first.")
}

func TestPlayground_TourWaitsForAnEarlierStep(t *testing.T) {
	p := openTourAt(t, "Find the token")
	p.clickIn("#tour", "Edit")
	p.waitFor("document.activeElement.matches('textarea')")
	p.press("; sleep 9999\r")
	p.waitForText("#terminal .output", "alice has token") // From now on, Stop interrupts only the sleep.
	p.waitForText(".commands", "Running")
	p.clickIn("#tour", "Next")
	p.waitForText("#tour .warning", "Step 3, “Find the token”, comes first.")
	p.clickIn("#terminal", "Stop")
	p.waitForNoText("#tour .warning", "comes first")
}
