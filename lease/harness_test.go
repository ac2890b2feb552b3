package lease_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"leasehold/lease"
)

// tester is the common subset of *testing.T and *rapid.T.
type tester interface {
	Helper()
	Logf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// log applies commands to a table at increasing indexes, and checks the invariants after each
// command. Exercise 4 shows its messages to students, and derives the broken rule from their words.
type log struct {
	t     tester
	table *lease.Table
	entry lease.Entry // the next entry
	kept  promises
	// want, if set, is the correct response to the next command, as describeResponse formats it. A
	// wrong response is easier to understand than the invariant that it breaks, so it is checked first.
	want string
}

func newLog(t tester) *log {
	return &log{t: t, table: &lease.Table{}, entry: lease.Entry{Index: 1, Term: 1, At: 1000}}
}

// apply applies c at the next index.
func (l *log) apply(c lease.Command) lease.Result {
	l.t.Helper()
	e := l.entry
	l.entry.Index++
	l.entry.At += 10
	before := contents(l.table)
	r := l.table.Apply(e, c)
	got := describeResponse(c, r)
	l.t.Logf("entry %d: %s → %s", e.Index, describeCommand(c), got)
	if l.want != "" && got != l.want {
		l.t.Fatalf(mismatch, got, l.want)
	}
	l.want = ""
	checkResult(l.t, r, e)
	l.kept.check(l.t, l.table, r)
	if !changes(r) {
		if after := contents(l.table); after != before {
			l.t.Fatalf("index %d: the result reports no change, but the table changed from\n%sto\n%s", e.Index, before, after)
		}
	}
	checkRebuilds(l.t, l.table)
	return r
}

const mismatch = "your table:      %v\na correct table: %v"

// describeCommand formats the type of a command and the fields that are set.
func describeCommand(c lease.Command) string {
	v := reflect.ValueOf(c)
	text := v.Type().Name()
	for i := range v.NumField() {
		if field := v.Field(i); !field.IsZero() {
			text += fmt.Sprintf(" %s=%v", v.Type().Field(i).Name, reflect.Indirect(field))
		}
	}
	return text
}

// restart replaces the table with a table that is restored from its snapshot.
func (l *log) restart() {
	l.t.Logf("entry %d is the last in a snapshot, from which the table is now restored", l.table.Applied().Index)
	l.table = checkRebuilds(l.t, l.table)
}

// acquire acquires a lease and returns its token. It fails the test unless the result is a new
// grant.
func (l *log) acquire(name, holder, request string) uint64 {
	l.t.Helper()
	r := l.apply(lease.Acquire{Name: name, Holder: holder, RequestID: request, TTL: 5 * time.Second})
	if r.Err != nil || r.Replayed {
		l.t.Fatalf("acquire of %s by %s: got %v, replayed %v, want a new grant", name, holder, r.Err, r.Replayed)
	}
	return r.Lease.Grant.Token
}

// churn applies n acquires of the name, each followed by its release. It skips
// the checks of apply, which would make long runs slow.
func (l *log) churn(n int, name string) {
	l.t.Logf("entry %d and the following: %s is acquired and released %d times", l.entry.Index, name, n)
	for range n {
		token := l.entry.Index
		for _, c := range []lease.Command{
			lease.Acquire{Name: name, Holder: "churn", RequestID: fmt.Sprint("churn-", token), TTL: time.Second},
			lease.Release{Name: name, Holder: "churn", Token: token},
		} {
			if r := l.table.Apply(l.entry, c); r.Err != nil {
				l.t.Fatalf("churn at index %d: %v", l.entry.Index, r.Err)
			}
			l.entry.Index++
		}
	}
}

// wait queues a request for a lease that is held or cooling, and returns the waiter's Place.
func (l *log) wait(name, holder, request string) uint64 {
	l.t.Helper()
	r := l.apply(lease.Acquire{Name: name, Holder: holder, RequestID: request, TTL: 5 * time.Second, Wait: time.Minute})
	if r.Err != nil || r.Replayed || r.Waiter == nil {
		l.t.Fatalf("waiting acquire of %s by %s: got %v, replayed %v, waiter %+v, want a new waiter", name, holder, r.Err, r.Replayed, r.Waiter)
	}
	return r.Waiter.Place
}

// changes reports whether an entry with this result may have changed more than the applied index. A
// refused write is a change, because the register counts it. So is a retried acquire that returns
// its grant, because it can set Grant.Taken.
func changes(r lease.Result) bool {
	replayedGrant := r.Replayed && r.Waiter == nil
	return r.Register != nil || replayedGrant || r.Err == nil && !r.Replayed && !r.Already
}

// eventSequences lists the sequences of event kinds that a single entry can produce.
var eventSequences = []string{
	"leader", "granted", "renewed", "queued", "abandoned", "written", "refused",
	"released", "released granted",
	"expired", "expired granted", "expired cooling",
	"revoked", "revoked granted", "revoked cooling",
	"reclaimed granted",
	"reopened", "reopened granted",
}

// kinds returns the kinds of a result's events in order, separated by spaces.
func kinds(r lease.Result) string {
	var kinds []string
	for _, ev := range r.Events {
		kinds = append(kinds, string(ev.Kind))
	}
	return strings.Join(kinds, " ")
}

// checkResult checks the invariants of every result: a new token equals the entry's index, the
// events form one of the eventSequences, and the other fields agree with the events.
func checkResult(t tester, r lease.Result, e lease.Entry) {
	t.Helper()
	if r.Entry != e {
		t.Fatalf("applied entry %+v, but the result names entry %+v", e, r.Entry)
	}
	if r.Each != nil { // RenewMany has one result per renewal
		checkEach(t, r)
		return
	}
	sequence := kinds(r)
	if r.Replayed || r.Already {
		if sequence != "" || r.Err != nil {
			t.Fatalf("index %d: a repeated request returned %v and the events %q, want no error and no events", e.Index, r.Err, sequence)
		}
		return
	}
	if !slices.Contains(eventSequences, sequence) {
		t.Fatalf("index %d: the events %q are not a valid sequence for one entry", e.Index, sequence)
	}
	if (r.Err != nil) != (sequence == "refused") {
		t.Fatalf("index %d: error %v with the events %q", e.Index, r.Err, sequence)
	}
	first, _, _ := strings.Cut(sequence, " ")
	ends := slices.Contains([]string{"released", "expired", "revoked", "reclaimed"}, first)
	if r.Err == nil && (r.Ended != nil) != ends {
		t.Fatalf("index %d: ended %+v with the events %q", e.Index, r.Ended, sequence)
	}
	if (r.Waiter != nil) != (sequence == "queued" || sequence == "abandoned") {
		t.Fatalf("index %d: waiter %+v with the events %q", e.Index, r.Waiter, sequence)
	}
	for _, ev := range r.Events {
		if ev.Index != e.Index || ev.Term != e.Term || ev.At != e.At {
			t.Fatalf("event %+v does not have the index, term and time of its entry %+v", ev, e)
		}
		if ev.Why() == "" {
			t.Fatalf("event %+v has no explanation", ev)
		}
		if ev.Register != (r.Register != nil) {
			t.Fatalf("the Register flag of event %+v disagrees with the result's register %+v", ev, r.Register)
		}
		if name := ev.Name; ev.Kind != lease.KindLeader && !ev.Register && name != r.For(name).Name || ev.Register && name != r.Register.Name {
			t.Fatalf("event %+v and its result %+v have different names", ev, r)
		}
		if ev.Kind == lease.KindGranted {
			if g := r.For(ev.Name).Lease.Grant; ev.Token != e.Index || g.Token != e.Index || ev.Holder != g.Holder || ev.RequestID != g.RequestID {
				t.Fatalf("event %+v at index %d does not match the grant %+v", ev, e.Index, g)
			}
		}
	}
}

// checkRebuilds restores a table from its snapshot, checks that the two tables are equal, and
// returns the restored table. This also shows that the incrementally updated hash matches the
// contents.
func checkRebuilds(t tester, table *lease.Table) *lease.Table {
	t.Helper()
	s := table.Snapshot()
	again, err := lease.Restore(s.Header, s.Parts())
	if err != nil {
		t.Fatalf("the snapshot at index %d does not restore: %v", s.Applied.Index, err)
	}
	if got, want := contents(again), contents(table); got != want {
		t.Fatalf("the restored table has\n%sbut the original has\n%s", got, want)
	}
	if got, want := again.Hash(), table.Hash(); got != want {
		t.Fatalf("the restored table has hash %x, want %x", got, want)
	}
	if got, want := again.Usage(), table.Usage(); got != want {
		t.Fatalf("the restored table has usage %+v, but the original has %+v", got, want)
	}
	return again
}

// contents formats the whole state, except for the applied entry.
func contents(table *lease.Table) string {
	return snapshotContents(table.Snapshot())
}

func snapshotContents(s *lease.Snapshot) string {
	var b strings.Builder
	fmt.Fprintf(&b, "cluster %q, %+v at %+v, %d leases, %d waiters, %d registers, %d ended\n",
		s.ClusterID, s.Leader, s.LeadEntry, s.Leases, s.Waiters, s.Registers, s.EndedEver)
	for l := range s.All() {
		b.WriteString(fieldsOf(l) + "\n")
	}
	for w := range s.AllWaiters() {
		fmt.Fprintf(&b, "waiter %+v\n", *w)
	}
	for reg := range s.AllRegisters() {
		fmt.Fprintf(&b, "register %+v\n", *reg)
	}
	for e := range s.Ended() {
		fmt.Fprintf(&b, "%+v\n", *e)
	}
	return b.String()
}

// fieldsOf formats a lease with the records that it points to.
func fieldsOf(l *lease.Lease) string {
	if l == nil {
		return "free"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s %d waiters", l.Name, l.Waiters)
	if l.Grant != nil {
		fmt.Fprintf(&b, " held %+v", *l.Grant)
	}
	if l.Cooldown != nil {
		fmt.Fprintf(&b, " cooling %+v", *l.Cooldown)
	}
	if l.Sharing != nil {
		fmt.Fprintf(&b, " shared %+v", *l.Sharing)
	}
	return b.String()
}

// names lists the leases that are not free, in the order of Table.Ascend.
func names(table *lease.Table) []string {
	var names []string
	for l := range table.Ascend("") {
		names = append(names, l.Name)
	}
	if !slices.IsSorted(names) {
		panic("Ascend is out of order")
	}
	return names
}

// wantErr fails the test unless the result's error is err.
func wantErr(t *testing.T, r lease.Result, err error) {
	t.Helper()
	if r.Err != err {
		t.Fatalf("index %d: got %v, want %v", r.Entry.Index, r.Err, err)
	}
}

func checkEach(t tester, r lease.Result) {
	t.Helper()
	var events []lease.Event
	for _, one := range r.Each {
		checkResult(t, one, r.Entry)
		events = append(events, one.Events...)
	}
	if fmt.Sprint(events) != fmt.Sprint(r.Events) {
		t.Fatalf("index %d: the events %+v differ from the events of the individual renewals", r.Entry.Index, r.Events)
	}
}
