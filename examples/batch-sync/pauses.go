package main

import (
	"math/rand/v2"
	"time"
)

// place is a point in the handling of a batch at which a pause can be injected.
type place int

const (
	nowhere    place = iota
	beforePush       // after the last check of the lock, before the push is sent
	slowAnswer       // the API has booked the batch but responds late; the worker's process keeps running
	beforeMark       // after the API's response, before the batch is marked in the database
	afterMark        // after the batch is marked, before the next batch begins
)

var places = []place{beforePush, slowAnswer, beforeMark, afterMark}

// pause describes the fault that a worker suffers during one batch. The zero value means no fault.
type pause struct {
	place  place
	length time.Duration
	crash  bool // the process crashes instead of pausing
}

// pauses determines when each worker is paused. The schedule depends only on the seed: the k-th
// batch that a worker handles has the same pause in every run, regardless of which batch it is and
// of what the other workers do.
type pauses struct {
	seed    uint64
	every   int           // a worker is paused once per this many batches; 0 means never
	ttl     time.Duration // TTL of the lock; a pause lasts 2 to 3 TTLs
	crashes bool          // whether half of the process pauses become crashes
}

// of returns the pause for one batch of a worker. step counts the worker's batches from 0.
func (p pauses) of(worker, step int) pause {
	if p.every == 0 {
		return pause{}
	}
	// The first pause comes within three batches. Otherwise the run would end before most workers
	// were paused.
	first := p.draw(worker, -1).IntN(min(p.every, 3))
	if step%p.every != first {
		return pause{}
	}
	r := p.draw(worker, step)
	hit := pause{
		place:  places[r.IntN(len(places))],
		length: 2*p.ttl + time.Duration(r.Int64N(int64(p.ttl))),
	}
	hit.crash = p.crashes && hit.place != slowAnswer && r.IntN(2) == 0
	return hit
}

func (p pauses) draw(worker, step int) *rand.Rand {
	return rand.New(rand.NewPCG(p.seed, uint64(worker)<<32|uint64(uint32(step))))
}
