package swarm

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Plan is everything that a seed decides.
type Plan struct {
	Founders, Joiners int           // the initial members, and the nodes that join from the start
	Latency, Flush    time.Duration // of a link, and of a write to a disk

	// SnapshotThreshold, TrailingLogs and SnapshotInterval replace the defaults of cluster.Config,
	// unless the threshold is 0.
	SnapshotThreshold, TrailingLogs uint64
	SnapshotInterval                time.Duration

	FastFailover Switches `json:",omitempty"` // which nodes have cluster.Config.FastFailover set

	WriteEvery time.Duration // the pause between two writes
	Eager      bool          // a write also follows every change of the world
	ValueSize  int           // in bytes

	Steps []Step
}

// Step is one action.
type Step struct {
	// At is when the step begins, or when it begins to wait for the event On.
	At    time.Duration
	On    Event         `json:",omitempty"`
	Skip  int           `json:",omitempty"` // how many such events pass first
	After time.Duration `json:",omitempty"` // the delay between the event and the action

	Do Action
	To Target
	// For is how long a fault lasts. It ends earlier if the event Until occurs.
	For   time.Duration
	Until Event  `json:",omitempty"`
	Seed  uint64 // for the other choices of the action
}

// Target selects the machine that an action applies to.
type Target string

// The targets. If no machine fits, the action applies to a random one.
const (
	Leader   Target = "leader"
	Follower Target = "follower"
	Nonvoter Target = "nonvoter"
	Anyone   Target = "anyone"
	Same     Target = "same"  // the target of the previous step
	Actor    Target = "actor" // the machine that caused the event
	Peer     Target = "peer"  // the machine that the request of the event goes to
)

func (s Step) String() string {
	text := fmt.Sprintf("at %v", s.At.Round(time.Millisecond))
	if s.On != "" {
		text += fmt.Sprintf(", %v after %s #%d", s.After.Round(time.Microsecond), s.On, s.Skip+1)
	}
	text += fmt.Sprintf(": %s %s for %v", s.Do, s.To, s.For.Round(time.Millisecond))
	if s.Until != "" {
		text += fmt.Sprintf(" or until %s", s.Until)
	}
	return text
}

// Setting describes the plan without its steps.
func (p Plan) Setting() string {
	snapshots := "default snapshots"
	if p.SnapshotThreshold > 0 {
		snapshots = fmt.Sprintf("a snapshot after %d entries (checked every %v, %d trailing)", p.SnapshotThreshold, p.SnapshotInterval.Round(time.Millisecond), p.TrailingLogs)
	}
	return fmt.Sprintf("%d initial members, %d joiners, latency %v, flush %v, %s, fast failover %v, a write of %d bytes every %v (eager: %v)",
		p.Founders, p.Joiners, p.Latency.Round(time.Microsecond), p.Flush.Round(time.Microsecond), snapshots, p.FastFailover, p.ValueSize, p.WriteEvery.Round(time.Millisecond), p.Eager)
}

func (p Plan) String() string {
	lines := []string{p.Setting()}
	for _, s := range p.Steps {
		lines = append(lines, "  "+s.String())
	}
	return strings.Join(lines, "\n")
}

// still is how long nothing happens between two rounds. It is somewhat longer than a cluster may
// take to recover, so that the liveness oracles can decide.
const still = 6 * time.Second

// Generate draws the plan of a seed: a cluster, a load, a subset of the actions, and a few rounds of
// steps. Most quantities are log-uniform, so that an idle hour is as likely as a busy second.
func Generate(seed uint64) Plan {
	r := rand.New(rand.NewPCG(seed, 0x5a4))
	p := Plan{
		Founders: pick(r, 3, 3, 3, 3, 5, 1), Joiners: pick(r, 0, 0, 0, 1, 2),
		Latency: logUniform(r, 100*time.Microsecond, 5*time.Millisecond), Flush: logUniform(r, 10*time.Microsecond, 5*time.Millisecond),
		WriteEvery: logUniform(r, 50*time.Millisecond, time.Hour), Eager: r.IntN(4) > 0, ValueSize: logUniform(r, 1, 1000),
	}
	if p.Founders == 1 {
		p.Joiners = pick(r, 0, 1, 2, 2, 2, 3)
	}
	// A generator of its own keeps this draw from changing the rest of a seed's plan.
	p.FastFailover = drawSwitches(rand.New(rand.NewPCG(seed, 0xfa57)), p.Founders+p.Joiners)
	if r.IntN(3) > 0 {
		p.SnapshotThreshold, p.TrailingLogs = logUniform[uint64](r, 1, 64), logUniform[uint64](r, 1, 32)
		p.SnapshotInterval = logUniform(r, 100*time.Millisecond, 5*time.Second)
	}
	kinds, triggered, long := subset(r, allActions()), r.Float64(), r.IntN(8) == 0
	if slices.Contains(kinds, Revive) && !slices.Contains(kinds, Move) {
		kinds = append(kinds, Move) // only a move leaves something to revive
	}
	at := logUniform(r, time.Second, still)
	for range 2 + r.IntN(3) {
		round := p.drawRound(r, at, kinds, triggered)
		at = round[len(round)-1].At + still
		if slices.ContainsFunc(round, func(s Step) bool { return s.Do == ClosePort }) && r.IntN(2) == 0 {
			at += unreachableFor
		}
		if long && r.IntN(2) == 0 {
			at += logUniform(r, 20*time.Second, 2*time.Minute)
			long = r.IntN(3) == 0
		}
		// A fault is short, or it ends at about the time at which the next round begins.
		for i := range round {
			around := pick(r, -1, time.Duration(1)) * logUniform(r, 10*time.Millisecond, time.Second)
			round[i].For = pick(r, logUniform(r, 10*time.Millisecond, still), at-round[i].At+around)
		}
		p.Steps = append(p.Steps, round...)
	}
	return p
}

// drawRound draws a few steps that are close together. Each but the first waits for an event with
// the probability triggered.
func (p Plan) drawRound(r *rand.Rand, at time.Duration, kinds []Action, triggered float64) []Step {
	round := make([]Step, 1+r.IntN(4))
	for i := range round {
		s := Step{Do: pick(r, kinds...), To: pick(r, Leader, Leader, Follower, Follower, Nonvoter, Anyone, Same, Same), Seed: r.Uint64() >> 32}
		if i > 0 && r.Float64() < triggered {
			s.On, s.Skip = pick(r, pick(r, events...), AnyEvent, RareEvent), pick(r, 0, 0, 1, 2)
			if s.On == AnyEvent { // somewhere within whatever the previous step sets off
				s.Skip = r.IntN(12)
			}
			s.To = pick(r, Actor, Peer, Leader, s.To)
			s.After = pick(r, 0, time.Duration(1+r.IntN(3))*p.Latency+time.Microsecond, logUniform(r, time.Millisecond, 3*time.Second))
		} else if i > 0 {
			at += logUniform(r, time.Millisecond, still)
		}
		if r.Float64() < triggered/3 {
			s.Until = pick(r, pick(r, events...), RareEvent)
		}
		s.At = at
		round[i] = s
	}
	return round
}

// WithLeaderCrashes returns the plan with a further kill near about half of its steps. Most of the
// kills hit the leader. The others hit the node that causes the next event, such as a candidate.
func (p Plan) WithLeaderCrashes(seed uint64) Plan {
	r := rand.New(rand.NewPCG(seed, 0xc7a5))
	var steps []Step
	for _, s := range p.Steps {
		if r.IntN(2) == 0 { // before the step, so that the kill already waits for the step's first event
			kill := Step{At: s.At, Do: Kill, To: Leader, For: logUniform(r, 10*time.Millisecond, still/2), Seed: r.Uint64() >> 32}
			if kill.On = pick(r, "", AnyEvent, RareEvent); kill.On != "" {
				kill.Skip, kill.To = pick(r, 0, 0, r.IntN(12)), pick(r, Leader, Leader, Actor)
				kill.After = pick(r, 0, logUniform(r, p.Latency, 100*time.Millisecond))
			}
			steps = append(steps, kill)
		}
		steps = append(steps, s)
	}
	p.Steps = steps
	return p
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

// subset returns at least two of the elements. Small subsets are as likely as large ones.
func subset[T any](r *rand.Rand, of []T) []T {
	all := slices.Clone(of)
	r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:logUniform(r, 2, len(all)+1)]
}

// logUniform draws from [low, high), and gives every order of magnitude the same probability.
func logUniform[T ~int | ~int64 | ~uint64](r *rand.Rand, low, high T) T {
	return T(float64(low) * math.Pow(float64(high)/float64(low), r.Float64()))
}
