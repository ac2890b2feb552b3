package conformance

import (
	"net/http"

	"leasehold/httpapi/wire"
)

// slots checks a lease with two slots. A rival holds the first slot throughout, so the client's grant
// has neither the name that the client requested, nor a generation that equals its token.
func slots(t *trial) {
	const limit, second = 2, job + "~2"
	d := t.startDriver(command{})
	if !d.supportsSlots {
		t.skip(`the reply to open does not contain "slots":true`)
	}
	anySlot := wire.AcquireRequest{Name: job, Slots: limit}
	first := t.rivalAcquires(anySlot)
	acquire := command{Op: "acquire", Name: job, Slots: limit, TTLMillis: shortTTL.Milliseconds(), WaitMillis: new(int64)}

	const forgedToken = 999_999
	forged := false
	d.network.inject("the next acquire receives a forged grant of a slot beyond its limit", func(r request) fate {
		if forged || r.op != "acquire" || r.status != 0 {
			return fate{}
		}
		forged = true
		return fate{status: http.StatusOK, body: forgedGrant(job+"~3", r.holder, forgedToken)}
	})
	r := d.next(d.send(acquire))
	if r.Token == forgedToken {
		t.violatef(FalseGrant, "The client requested one of %d slots, and accepted a forged grant of slot 3. %s", limit, ruleFitsRequest)
	}
	if r.Type == "error" { // a client need not retry after an invalid response
		r = d.next(d.send(acquire))
	}
	if d.mustHaveType(r, "acquired"); r.Name != second || r.Generation != first.Generation {
		t.violatef(WrongGrant, "The grant must have the name %s and the generation %d, as in the server's response, but the driver wrote %s.", second, first.Generation, r.line)
	}
	g := d.confirm(r)
	g.mustLast(shortTTL, "Renew a slot by the name in the response to the acquire.")

	d.expectError(d.send(acquire), "NotAcquired", "both slots are held")
	d.expectError(d.acquire(job, longTTL, 0), "NotAcquired", "an exclusive acquire needs all slots to be free")
	g.mustLast(0, "A refusal that shows a shared lease does not end the grants of its slots.")
	g.release()

	rival := t.rivalAcquires(anySlot)
	acquire.TTLMillis, acquire.WaitMillis = longTTL.Milliseconds(), new(longWaitTime.Milliseconds())
	id := d.send(acquire)
	t.awaitQueue(job, 1)
	cancelAfterGrant(d, id, rival)
}
