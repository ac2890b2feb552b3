package lease_test

import (
	"fmt"
	"reflect"
	"slices"

	"leasehold/lease"
)

// checkAgrees compares a result, and the whole table after it, with the model.
func (m *model) checkAgrees(t tester, table *lease.Table, r lease.Result, want verdict) {
	t.Helper()
	m.checkVerdict(t, r, want)
	if l := table.Get(r.Name); l != r.Lease {
		t.Fatalf("index %d: the result shows lease %+v, the table has %+v", r.Entry.Index, fieldsOf(r.Lease), fieldsOf(l))
	}
	if r.Register != nil && r.Register != table.Register(r.Register.Name) {
		t.Fatalf("index %d: the result shows register %+v, which is not the register in the table", r.Entry.Index, r.Register)
	}
	if table.ClusterID() != m.cluster {
		t.Fatalf("the table has cluster ID %q, the model has %q", table.ClusterID(), m.cluster)
	}
	if table.Applied() != r.Entry {
		t.Fatalf("the table's applied entry is %+v, want %+v", table.Applied(), r.Entry)
	}
	m.checkLeases(t, table)
	m.checkQueues(t, table)
	m.checkRegisters(t, table)
	m.checkEnded(t, table)
}

func (m *model) checkVerdict(t tester, r lease.Result, want verdict) {
	t.Helper()
	got := verdict{err: r.Err, replayed: r.Replayed, already: r.Already, events: kinds(r)}
	if r.Ended != nil {
		got.ended = r.Ended.Token
	}
	if r.Waiter != nil {
		got.place = r.Waiter.Place
	}
	if got != want {
		t.Fatalf("the result of entry %d is wrong\n"+mismatch, r.Entry.Index, got, want)
	}
}

// String begins with the same words as describeResponse.
func (v verdict) String() string {
	text := "ok, " + v.events
	switch {
	case v.err != nil:
		text = "refused: " + v.err.Error()
	case v.replayed:
		text = "ok, the same result again"
	case v.already:
		text = "ok, it had ended already"
	}
	if v.ended != 0 {
		text += fmt.Sprintf("; the grant of token %d has ended", v.ended)
	}
	if v.place != 0 {
		text += fmt.Sprintf("; the waiter was queued at index %d", v.place)
	}
	return text
}

func (m *model) checkLeases(t tester, table *lease.Table) {
	t.Helper()
	index := table.Applied().Index
	shared := 0
	for _, name := range modelNames {
		if occupied := m.occupied(name); len(occupied) > 0 && occupied[0] != name {
			shared++
			if l := table.Get(name); l.State() != lease.Shared || l.Sharing.Generation != m.generation(name) {
				t.Fatalf("index %d: the table has %s as %+v, but the model has it shared in generation %d", index, name, fieldsOf(l), m.generation(name))
			}
		}
	}
	if n := len(m.held) + len(m.cooling) + shared; table.Len() != n || table.Held() != len(m.held) || len(names(table)) != n {
		t.Fatalf("index %d: the table has %d leases, %d of them held; the model %d, %d", index, table.Len(), table.Held(), n, len(m.held))
	}
	for name, g := range m.held {
		l := table.Get(name)
		if l.State() != lease.Held || l.Name != name || *l.Grant != g || l.Cooldown != nil || l.Waiters != len(m.queues[name]) {
			t.Fatalf("index %d: the table has %s as %+v, the model as %+v with %d waiters", index, name, fieldsOf(l), g, len(m.queues[name]))
		}
	}
	for name, c := range m.cooling {
		l := table.Get(name)
		if l.State() != lease.Cooling || l.Name != name || *l.Cooldown != c || l.Grant != nil || l.Waiters != len(m.queues[name]) {
			t.Fatalf("index %d: the table has %s as %+v, the model as %+v with %d waiters", index, name, fieldsOf(l), c, len(m.queues[name]))
		}
	}
}

func (m *model) checkQueues(t tester, table *lease.Table) {
	t.Helper()
	index, total := table.Applied().Index, 0
	for _, name := range modelNames {
		var got []lease.Waiter
		for w := range table.WaitersOf(name) {
			got = append(got, *w)
			if table.Waiting(w.Name, w.Holder, w.RequestID) != w {
				t.Fatalf("index %d: %+v is in the queue, but Waiting does not find it by its request", index, w)
			}
		}
		if want := m.queues[name]; !slices.Equal(got, want) {
			t.Fatalf("index %d: the queue of %s is %+v, the model says %+v", index, name, got, want)
		}
		total += len(got)
		if g, held := m.held[name]; held && table.Waiting(name, g.Holder, g.RequestID) != nil {
			t.Fatalf("index %d: the request that holds %s is also in its queue", index, name)
		}
	}
	if table.Waiters() != total {
		t.Fatalf("index %d: the table has %d waiters, the model %d", index, table.Waiters(), total)
	}
}

func (m *model) checkRegisters(t tester, table *lease.Table) {
	t.Helper()
	index := table.Applied().Index
	if table.Registers() != len(m.registers) {
		t.Fatalf("index %d: the table has %d registers, the model %d", index, table.Registers(), len(m.registers))
	}
	for name, want := range m.registers {
		want.Writes = want.Writes[max(0, len(want.Writes)-16):]
		if got := table.Register(name); got == nil || !reflect.DeepEqual(*got, want) {
			t.Fatalf("index %d: register %s is %+v, the model says %+v", index, name, got, want)
		}
	}
}

func (m *model) checkEnded(t tester, table *lease.Table) {
	t.Helper()
	index := table.Applied().Index
	kept := m.ended[max(0, len(m.ended)-1024):]
	last := map[string]*lease.Ended{}
	i := 0
	for e := range table.Ended() {
		if i >= len(kept) || *e != kept[i] {
			t.Fatalf("index %d: ended grant %d is %+v, which is not at that position among the model's %d ended grants", index, i, e, len(kept))
		}
		last[e.Name] = e
		i++
	}
	if i != len(kept) {
		t.Fatalf("index %d: the table remembers %d ended grants, the model %d", index, i, len(kept))
	}
	for _, name := range modelNames {
		if got := table.LastEnded(name); got != last[name] {
			t.Fatalf("index %d: the last ended grant of %s is %+v, want %+v", index, name, got, last[name])
		}
	}
}
