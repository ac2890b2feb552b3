package swarm

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"leasehold/cluster"
	"leasehold/lease"
)

// Plan is everything that a seed decides.
type Plan struct {
	Founders, Joiners int           // the initial members, and the nodes that join from the start
	Latency, Flush    time.Duration // of a link, and of a write to a disk
	Proxied           bool          // a proxy accepts each request immediately, however slow its link is

	// SnapshotThreshold, TrailingLogs and SnapshotInterval replace the defaults of cluster.Config,
	// unless the threshold is 0.
	SnapshotThreshold, TrailingLogs uint64
	SnapshotInterval                time.Duration

	FastFailover Switches `json:",omitempty"` // which nodes have cluster.Config.FastFailover set
	Manual       Switches `json:",omitempty"` // which nodes have cluster.Config.Manual set

	WriteEvery time.Duration // the pause between two writes
	Eager      bool          // a write also follows every change of the world
	ValueSize  int           // in bytes
	BatchSize  int           // the most commands in one write; 0 means 1

	// ContendEvery is the typical pause between the requests for a lease with a short TTL. If it is 0,
	// there are no such requests.
	ContendEvery time.Duration
	Slots        bool   `json:",omitempty"` // most of those requests are for slots
	ClientSeed   uint64 // for the choices of the clients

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
	contenders := "no contenders"
	if p.ContendEvery > 0 {
		contenders = fmt.Sprint("contenders every ", p.ContendEvery.Round(time.Millisecond))
	}
	if p.ContendEvery > 0 && p.Slots {
		contenders += " with slots"
	}
	return fmt.Sprintf("%d initial members, %d joiners, latency %v (proxied: %v), flush %v, %s, fast failover %v, manual mode %v, up to %d writes of %d bytes every %v (eager: %v), %s",
		p.Founders, p.Joiners, p.Latency.Round(time.Microsecond), p.Proxied, p.Flush.Round(time.Microsecond), snapshots, p.FastFailover, p.Manual,
		max(p.BatchSize, 1), p.ValueSize, p.WriteEvery.Round(time.Millisecond), p.Eager, contenders)
}

func (p Plan) String() string {
	lines := []string{p.Setting()}
	for _, s := range p.Steps {
		lines = append(lines, "  "+s.String())
	}
	return strings.Join(lines, "\n")
}

// recoveryTime returns how long the cluster may take to recover from a fault: the documented failover
// time with its 20 flushes, the round trips, and one second for the retries of nodes and clients.
func (p Plan) recoveryTime() time.Duration {
	return cluster.DefaultConfig().FailoverBound() + 20*p.Flush + 40*p.Latency + time.Second
}

// isQuick reports whether messages and flushes are so fast that no timeout of a node comes into play.
func (p Plan) isQuick() bool { return p.Latency+p.Flush < 10*time.Millisecond }

// still returns how long nothing happens between two rounds. It is somewhat longer than the cluster
// may take to recover, so that the liveness oracles can decide.
func (p Plan) still() time.Duration { return p.recoveryTime() + 2500*time.Millisecond }

// Generate draws the plan of a seed: a cluster, a load, a subset of the actions, and a few rounds of
// steps. Most quantities are log-uniform, so that an idle hour is as likely as a busy second.
func Generate(seed uint64) Plan {
	r := rand.New(rand.NewPCG(seed, 0x5a4))
	p := drawSetting(r)
	kinds, triggered, long := p.drawKinds(r), r.Float64(), r.IntN(8) == 0
	still := p.still()
	at := logUniform(r, time.Second, still)
	if r.IntN(8) == 0 { // The first round disturbs the formation of the cluster.
		at = 0
	}
	for range 2 + r.IntN(3) {
		round := p.drawRound(r, at, kinds, triggered)
		at = round[len(round)-1].At + still
		var longer time.Duration
		for _, s := range round {
			longer = max(longer, slowToShow[s.Do])
		}
		at += pick(r, 0, 0, longer)
		if long && r.IntN(2) == 0 {
			at += logUniform(r, 20*time.Second, 2*time.Minute)
			long = r.IntN(3) == 0
		}
		// A fault is short, or it ends at about the time at which the next round begins.
		for i := range round {
			around := pick(r, -1, time.Duration(1)) * logUniform(r, 10*time.Millisecond, time.Second)
			round[i].For = pick(r, logUniform(r, pick(r, 10*time.Millisecond, time.Second), still), at-round[i].At+around)
		}
		p.Steps = append(p.Steps, round...)
	}
	if r.IntN(3) == 0 {
		return p.WithLeaderCrashes(r.Uint64())
	}
	return p
}

// drawKinds draws the actions of a plan. Some actions are added where only they can have an effect.
func (p Plan) drawKinds(r *rand.Rand) []Action {
	kinds := subset(r, slices.Concat(automaticActions(), productive, productive))
	if slices.Contains(kinds, Revive) && !slices.Contains(kinds, Move) {
		kinds = append(kinds, Move) // Only a move leaves something to revive.
	}
	if p.BatchSize*p.ValueSize > 64<<10 {
		kinds = append(kinds, NarrowLink, FragileLink) // These faults affect only large requests.
	}
	if p.Founders == 1 && p.Joiners > 1 {
		kinds = append(kinds, Replace) // Only a sole initial member can form a second cluster alone.
	}
	return kinds
}

// productive are the actions that are drawn three times as often as the others, because they set off
// elections, snapshots and changes of members, which other steps can then disturb.
var productive = []Action{Kill, PowerCut, Isolate, Stall, HoldConnection, SlowDisk, Transfer, Join}

// slowToShow is how much longer some faults must last before the liveness oracles can decide.
var slowToShow = map[Action]time.Duration{ClosePort: unreachableFor, NarrowLink: 15 * time.Second, SlowDisk: 30 * time.Second, BlackHole: stalledFor}

// drawSetting draws the cluster and its load.
func drawSetting(r *rand.Rand) Plan {
	p := Plan{
		Founders: pick(r, 3, 3, 3, 3, 5, 1), Joiners: pick(r, 0, 0, 0, 1, 1, 2),
		Latency: logUniform(r, 100*time.Microsecond, 5*time.Millisecond), Flush: logUniform(r, 10*time.Microsecond, 5*time.Millisecond),
		Proxied: r.IntN(2) == 0, ClientSeed: r.Uint64() >> 32,
		WriteEvery: logUniform(r, 50*time.Millisecond, time.Hour), Eager: r.IntN(4) > 0, ValueSize: logUniform(r, 1, lease.MaxValueLen),
	}
	if p.Founders == 1 {
		p.Joiners = pick(r, 0, 1, 2, 2, 2, 3)
	}
	p.FastFailover = drawSwitches(r, p.Founders+p.Joiners)
	if r.IntN(4) == 0 {
		p.BatchSize, p.ValueSize = logUniform(r, 32, 512), pick(r, p.ValueSize, p.ValueSize, lease.MaxValueLen)
	}
	if r.IntN(3) > 0 && (p.BatchSize == 0 || r.IntN(2) == 0) { // A snapshot soon replaces a batch.
		p.SnapshotThreshold, p.TrailingLogs = logUniform[uint64](r, 1, 64), logUniform[uint64](r, 1, 32)
		p.SnapshotInterval = logUniform(r, 100*time.Millisecond, 5*time.Second)
	}
	if r.IntN(4) == 0 { // The nodes are in different regions.
		p.Latency = logUniform(r, 10*time.Millisecond, 50*time.Millisecond)
	}
	if r.IntN(8) == 0 { // All disks are slow.
		p.Flush = logUniform(r, 50*time.Millisecond, 280*time.Millisecond)
	}
	if r.IntN(3) == 0 {
		p.ContendEvery = logUniform(r, 100*time.Millisecond, 3*time.Second)
	}
	return p
}

// drawRound draws a few steps that are close together. Each waits for an event with the probability
// triggered, unless it is the first step in a quiet cluster.
func (p Plan) drawRound(r *rand.Rand, at time.Duration, kinds []Action, triggered float64) []Step {
	round := make([]Step, 1+r.IntN(pick(r, 4, 8)))
	for i := range round {
		s := Step{Do: pick(r, kinds...), To: pick(r, Leader, Leader, Leader, Follower, Follower, Nonvoter, Anyone, Same, Same), Seed: r.Uint64() >> 32}
		if (i > 0 || at == 0) && r.Float64() < triggered {
			s.On, s.Skip = pick(r, pick(r, events...), pick(r, delicate...), AnyEvent, RareEvent), pick(r, 0, 0, 0, 1, 2)
			if s.On == AnyEvent { // somewhere within whatever the previous step sets off
				s.Skip = r.IntN(12)
			}
			if slices.Contains(delicate, s.On) && r.IntN(2) == 0 {
				s.Do, s.Skip = pick(r, Kill, PowerCut, Isolate, HoldConnection), 0
			}
			s.To = pick(r, Actor, Actor, Peer, Peer, Leader, s.To)
			s.After = pick(r, 0, 0, time.Duration(1+r.IntN(3))*p.Latency+time.Microsecond, logUniform(r, time.Millisecond, 3*time.Second))
		} else if i > 0 {
			at += logUniform(r, time.Millisecond, p.still())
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
// Leaders then crash more often during transfers, snapshots and membership changes, and just after
// they were elected.
func (p Plan) WithLeaderCrashes(seed uint64) Plan {
	r := rand.New(rand.NewPCG(seed, 0xc7a5))
	var steps []Step
	for _, s := range p.Steps {
		if r.IntN(2) == 0 { // before the step, so that the kill already waits for the step's first event
			kill := Step{At: s.At, Do: Kill, To: Leader, For: logUniform(r, 10*time.Millisecond, p.still()/2), Seed: r.Uint64() >> 32}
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

// WithSlots returns the plan with contenders that also request slots.
func (p Plan) WithSlots(seed uint64) Plan {
	r := rand.New(rand.NewPCG(seed, 0x5107))
	p.Slots, p.ContendEvery = true, logUniform(r, 100*time.Millisecond, time.Second)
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
