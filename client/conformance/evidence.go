package conformance

import (
	"time"

	"leasehold/internal/story"
)

// Violation classifies a failure of the levels 1 and 2, or of [Tables]. It is empty for any other
// failure, such as a driver that does not follow the protocol.
type Violation string

// These violations prove a mistake, however slow the machine was.
const (
	Crashed         Violation = "the driver ended early"
	WrongTTL        Violation = "the grant has another TTL than requested"
	Expired         Violation = "a lease counted as held after it had expired"
	TwoHolders      Violation = "a lease counted as held after a rival had received it"
	NoMargin        Violation = "a lease counted as held in the last twentieth of its TTL"
	NotUncertain    Violation = "a lease was not uncertain after half of its TTL"
	Revived         Violation = "a lost lease counted as held again"
	FalseGrant      Violation = "a forged grant was believed"
	FalseSuccess    Violation = "a failed attempt counted as a success"
	EarlyUncertain  Violation = "a lease was uncertain in the first half of its TTL"
	BadRequestID    Violation = "a request ID was missing, or changed in a retry"
	ReusedRequestID Violation = "a request ID was used again after a restart"
	ExtraLoss       Violation = "a loss was reported twice, or after a release"
)

// A correct client can commit these violations if the machine stalls for seconds.
const (
	Hangs          Violation = "a command got no reply"
	KeepsRunning   Violation = "the driver did not exit"
	RenewsFast     Violation = "far too many renewals were sent"
	CallFailed     Violation = "a call failed that should have succeeded"
	WrongError     Violation = "a call did not fail with the right error"
	WrongGrant     Violation = "the reported grant is not the cluster's"
	WrongState     Violation = "an ended lease has the wrong state"
	NotReleased    Violation = "the cluster received no release"
	NotSent        Violation = "an expected request was not sent"
	GaveUp         Violation = "a lease was lost that could have been kept"
	StaysUncertain Violation = "a lease did not become held again"
	SilentLoss     Violation = "a loss was not reported in time"
	NoReason       Violation = "a loss was reported without the server's reason"
	RetriedRefusal Violation = "a refused call was retried"
	LateRetry      Violation = "an acquire was retried after its call had failed"
	LateReturn     Violation = "a call lasted longer than the client's timeout"
	RenewsSlowly   Violation = "a lease was not renewed after a third of its TTL"
	RenewsReleased Violation = "a lease was renewed after its release"
	BlocksRival    Violation = "a lease did not expire"
	StateBlocks    Violation = "reading the state waited for a renewal"
)

// MayBeStall reports whether an overloaded machine may cause the violation. It assumes so for a
// failure without a class.
func (v Violation) MayBeStall() bool {
	switch v {
	case Crashed, WrongTTL, Expired, TwoHolders, NoMargin, NotUncertain, Revived, FalseGrant, FalseSuccess, EarlyUncertain,
		BadRequestID, ReusedRequestID, ExtraLoss:
		return false
	}
	return true
}

// Evidence is what happened between the suite and its first driver, in a form that programs can
// analyze. Each list is in order of time, and all times count from the start of the scenario.
type Evidence struct {
	// Lease is the name of the lease that the scenario checked last.
	Lease     string
	Calls     []Call
	Replies   []Reply
	Attempts  []Attempt
	Incidents []Incident
}

// Call is a command to the driver.
type Call struct {
	At    time.Duration
	Op    string
	Lease string // empty if the command concerns the whole client
	TTL   time.Duration
}

// Reply is a line that the driver has written in reply to a call.
type Reply struct {
	At    time.Duration
	Call  Call
	Type  string
	Token uint64

	State, Error, Code, Holder, Message string
}

// Attempt is an HTTP request of the client. A refused connection leaves no attempt.
type Attempt struct {
	Sent  time.Duration // when it arrived at the proxy
	Ended time.Duration // 0 if it is still in flight

	Op, Lease, Node, RequestID, Body string

	Status   int           // of the node's response; 0 if the node did not respond
	Answered bool          // the node's response was passed on to the client
	Delay    time.Duration // by which the network delayed the response
	Lost     bool          // the network discarded the request, or the response if Status is not 0
	Broken   bool          // the network then closed the connection
	Forgery  Forgery       // zero unless the network responded in place of the node
}

// Forgery is a response that did not come from a node.
type Forgery struct {
	Status int
	Body   string
}

// Incident is something that the suite or the cluster did.
type Incident struct {
	At    time.Duration
	Kind  IncidentKind
	Node  string // for the kinds that concern a node
	Lease string // set if the incident matters for only one lease
	Token uint64 // for Revoked and RivalGranted
	Op    string // for OthersFail
}

// IncidentKind says what happened in an [Incident].
type IncidentKind int

// The kinds of incidents.
const (
	CutOff IncidentKind = iota
	Healed
	NodeKilled
	NodePaused
	NewLeader
	ClientPaused
	ClientResumed
	ClientRestarted
	Revoked
	RivalGranted
	InputClosed
	PortsClosed
	OthersFail // the requests for other leases of the client begin to fail
)

// record adds an incident to the evidence. Only the trial's goroutine calls it.
func (t *trial) record(i Incident) {
	i.At = t.story.Elapsed()
	t.result.Evidence.Incidents = append(t.result.Evidence.Incidents, i)
}

// collect completes the evidence when the scenario has ended.
func (d *driver) collect(e *Evidence) {
	e.Calls = d.calls
	d.mu.Lock()
	for _, r := range d.history {
		if r.ID > 0 && r.ID <= len(d.calls) {
			e.Replies = append(e.Replies, Reply{
				At: r.at, Call: d.calls[r.ID-1], Type: r.Type, Token: r.Token,
				State: r.State, Error: r.Error, Code: r.Code, Holder: r.Holder, Message: r.Message,
			})
		}
	}
	d.mu.Unlock()
	if d.network == nil {
		return
	}
	begun := time.Now().Add(-d.t.story.Elapsed())
	d.network.mu.Lock()
	defer d.network.mu.Unlock()
	for _, r := range d.network.requests {
		a := Attempt{
			Sent: r.at.Sub(begun), Ended: r.ended,
			Op: r.op, Lease: r.name, Node: r.node.ID, RequestID: r.requestID, Body: story.OneLine(string(r.body)),
			Status: r.status, Answered: r.answered, Delay: r.fate.delay, Lost: r.fate.swallow || r.fate.drop, Broken: r.fate.drop,
			Forgery: Forgery{r.fate.status, r.fate.body},
		}
		if r.fate.gate != nil && r.ended != 0 {
			a.Delay = (a.Ended - a.Sent).Truncate(100 * time.Millisecond)
		}
		e.Attempts = append(e.Attempts, a)
	}
}
