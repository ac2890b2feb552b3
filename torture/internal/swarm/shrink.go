package swarm

import "slices"

// Shrink returns a simpler plan for which fails still returns true. It drops steps one at a time, the
// last first, and then simplifies the steps that remain and the setting.
func Shrink(p Plan, fails func(Plan) bool) Plan {
	try := func(simplify func(*Plan)) {
		simpler := p
		simpler.Steps = slices.Clone(p.Steps)
		if simplify(&simpler); simpler.String() != p.String() && fails(simpler) {
			p = simpler
		}
	}
	for before := -1; before != len(p.Steps); {
		before = len(p.Steps)
		for i := before - 1; i >= 0; i-- {
			try(func(q *Plan) { q.Steps = slices.Delete(q.Steps, i, i+1) })
		}
	}
	for i := range p.Steps {
		try(func(q *Plan) { q.Steps[i].Until = "" })
		try(func(q *Plan) { q.Steps[i].On, q.Steps[i].Skip, q.Steps[i].After = "", 0, 0 })
	}
	try(func(q *Plan) { q.FastFailover = nil })
	try(func(q *Plan) { q.ContendEvery = 0 })
	try(func(q *Plan) { q.Slots = false })
	try(func(q *Plan) { q.BatchSize = 0 })
	try(func(q *Plan) { q.Proxied = false })
	try(func(q *Plan) { q.Joiners = 0 })
	try(func(q *Plan) { q.Founders = min(q.Founders, 3) })
	try(func(q *Plan) { q.SnapshotThreshold, q.TrailingLogs, q.SnapshotInterval = 0, 0, 0 })
	return p
}
