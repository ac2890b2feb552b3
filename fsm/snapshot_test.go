package fsm_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"leasehold/fsm"
	"leasehold/lease"
)

// history applies commands to a table at rising indexes.
type history struct {
	table lease.Table
	next  lease.Entry
}

func (h *history) apply(c lease.Command) lease.Result {
	h.next.Index++
	h.next.At += 7
	return h.table.Apply(h.next, c)
}

// grow applies n random commands, most of which succeed.
func (h *history) grow(rnd *rand.Rand, n int) {
	if h.next.Index == 0 {
		h.next.Term = 1
		h.apply(lease.Lead{Node: "n1", Address: "n1:8000", ClusterID: "c"})
	}
	for range n {
		h.apply(h.draw(rnd))
	}
}

// draw draws a random command that suits the table's current state.
func (h *history) draw(rnd *rand.Rand) lease.Command {
	name, what := fmt.Sprintf("jobs/%d", rnd.IntN(40)), rnd.IntN(14)
	held := h.table.Get(name)
	waiters := slices.Collect(h.table.WaitersOf(name))
	switch {
	case what == 0:
		h.next.Term++
		return lease.Lead{Node: "n2", Address: "n2:8000", ClusterID: "other"}
	case held == nil || what <= 3:
		return lease.Acquire{
			Name: name, Holder: fmt.Sprint("h", rnd.IntN(3)), RequestID: fmt.Sprint("r", rnd.IntN(1000)),
			TTL:       time.Duration(1+rnd.IntN(9000)) * time.Millisecond,
			Wait:      time.Duration(rnd.IntN(3)) * time.Second,
			LockDelay: time.Duration(rnd.IntN(2)*rnd.IntN(60_000)) * time.Millisecond,
			Value:     string(make([]byte, rnd.IntN(20))), Reclaim: what == 3,
		}
	case what == 4:
		return lease.Write{
			Register: fmt.Sprint("register/", rnd.IntN(3)), Value: string(make([]byte, rnd.IntN(20))),
			Token: uint64(rnd.IntN(int(h.next.Index))), Lease: []string{"", "", name}[rnd.IntN(3)],
		}
	case what == 5 && len(waiters) > 0:
		w := waiters[rnd.IntN(len(waiters))]
		return lease.Abandon{Name: name, Holder: w.Holder, RequestID: w.RequestID, Place: w.Place, Reason: lease.ClientGone}
	case held.Cooldown != nil:
		return lease.Reopen{Name: name, Token: held.Cooldown.Token}
	case what <= 7:
		return lease.Renew{Name: name, Holder: held.Grant.Holder, Token: held.Grant.Token}
	case what <= 9:
		return lease.Release{Name: name, Holder: held.Grant.Holder, Token: held.Grant.Token}
	case what == 10:
		return lease.Revoke{Name: name, Token: held.Grant.Token, Reason: fmt.Sprint("reason ", rnd.IntN(9))}
	default:
		return lease.Expire{Name: name, Token: held.Grant.Token, Renewal: held.Grant.Renewal, Term: h.next.Term}
	}
}

func encode(t tester, table *lease.Table) []byte {
	t.Helper()
	var out bytes.Buffer
	if err := fsm.WriteSnapshot(&out, table.Snapshot()); err != nil {
		t.Fatalf("write: %v", err)
	}
	return out.Bytes()
}

// tester is the common subset of *testing.T and *rapid.T.
type tester interface {
	Helper()
	Fatalf(format string, args ...any)
}

// checkSameTable fails the test unless both tables have the same header and records.
func checkSameTable(t tester, got, want *lease.Table) {
	t.Helper()
	a, b := got.Snapshot(), want.Snapshot()
	if a.Header != b.Header {
		t.Fatalf("header %+v, want %+v", a.Header, b.Header)
	}
	if x, y := slices.Collect(a.All()), slices.Collect(b.All()); !reflect.DeepEqual(x, y) {
		t.Fatalf("leases %+v, want %+v", x, y)
	}
	if x, y := slices.Collect(a.AllWaiters()), slices.Collect(b.AllWaiters()); !reflect.DeepEqual(x, y) {
		t.Fatalf("waiters %+v, want %+v", x, y)
	}
	if x, y := slices.Collect(a.AllRegisters()), slices.Collect(b.AllRegisters()); !reflect.DeepEqual(x, y) {
		t.Fatalf("registers %+v, want %+v", x, y)
	}
	if x, y := slices.Collect(a.Ended()), slices.Collect(b.Ended()); !reflect.DeepEqual(x, y) {
		t.Fatalf("ended %+v, want %+v", x, y)
	}
}

// A restored table equals the original, and the same further commands lead both to the same state
// and the same snapshot bytes.
func TestSnapshot_RoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var h history
		seed := rapid.Uint64().Draw(t, "seed")
		h.grow(rand.New(rand.NewPCG(seed, 0)), rapid.IntRange(0, 300).Draw(t, "commands"))
		data := encode(t, &h.table)
		restored, err := fsm.ReadSnapshot(bytes.NewReader(data))
		if err != nil {
			t.Fatalf("read: %v", err)
		}
		checkSameTable(t, restored, &h.table)

		other := &history{table: *restored, next: h.next}
		h.grow(rand.New(rand.NewPCG(seed, 1)), 50)
		other.grow(rand.New(rand.NewPCG(seed, 1)), 50)
		checkSameTable(t, &other.table, &h.table)
		if !bytes.Equal(encode(t, &other.table), encode(t, &h.table)) {
			t.Fatalf("equal states have different bytes")
		}
	})
}

// A snapshot preserves a full ring of ended grants, including the position of the next write.
func TestSnapshot_RoundTrip_FullRing(t *testing.T) {
	var h history
	h.next.Term = 1
	churn := func(h *history, n int) {
		for range n {
			token := h.apply(lease.Acquire{Name: "a", Holder: "h", RequestID: fmt.Sprint(h.next.Index), TTL: time.Second}).Lease.Grant.Token
			h.apply(lease.Release{Name: "a", Holder: "h", Token: token})
		}
	}
	for _, n := range []int{lease.EndedKept - 1, 1, 1, lease.EndedKept/2 + 3} {
		churn(&h, n)
		restored, err := fsm.ReadSnapshot(bytes.NewReader(encode(t, &h.table)))
		if err != nil {
			t.Fatal(err)
		}
		other := &history{table: *restored, next: h.next}
		churn(&h, 5)
		churn(other, 5)
		checkSameTable(t, &other.table, &h.table)
	}
}

// Equal states have equal snapshot bytes, whether they were reached by the log alone or by a
// snapshot and the rest of the log, although the trees then grew in different orders.
func TestWriteSnapshot_DeterministicBytes(t *testing.T) {
	var whole history
	rnd := rand.New(rand.NewPCG(3, 4))
	whole.grow(rnd, 400)
	want := encode(t, &whole.table)
	if h := whole.table.Snapshot().Header; h.Waiters < 5 || h.Registers < 3 || !hasCooling(&whole.table) {
		t.Fatalf("the state has too few waiters, registers or cooling leases for this test: %+v", h)
	}
	for cut := range 20 {
		var h history
		rnd := rand.New(rand.NewPCG(3, 4))
		h.grow(rnd, cut*20)
		restored, err := fsm.ReadSnapshot(bytes.NewReader(encode(t, &h.table)))
		if err != nil {
			t.Fatal(err)
		}
		rest := &history{table: *restored, next: h.next}
		rest.grow(rnd, 400-cut*20)
		if got := encode(t, &rest.table); !bytes.Equal(got, want) {
			t.Errorf("with a restore after %d commands, the final snapshot has different bytes", cut*20)
		}
	}
	if !bytes.Equal(encode(t, &whole.table), want) {
		t.Error("writing twice gives different bytes")
	}
}

func hasCooling(table *lease.Table) bool {
	for l := range table.Ascend("") {
		if l.State() == lease.Cooling {
			return true
		}
	}
	return false
}

// smallSnapshot returns a snapshot that has every kind of record and is small enough to corrupt at every
// byte: held leases with and without waiters, a cooling lease, two registers and ended grants.
func smallSnapshot(t tester) []byte {
	h := history{}
	h.next.Term = 1
	h.apply(lease.Lead{Node: "n1", Address: "n1:8000", ClusterID: "c1"})
	h.apply(lease.Acquire{Name: "a", Holder: "h", RequestID: "r", TTL: time.Second, Value: "v"})
	h.apply(lease.Release{Name: "a", Holder: "h", Token: 2})
	h.apply(lease.Acquire{Name: "a", Holder: "h", RequestID: "r2", TTL: 300 * time.Millisecond, LockDelay: time.Second})
	h.apply(lease.Acquire{Name: "b", Holder: "other", RequestID: "r", TTL: time.Second})
	h.apply(lease.Acquire{Name: "a", Holder: "w1", RequestID: "r", TTL: time.Second, Wait: time.Second, LockDelay: time.Second, Value: "v"})
	h.apply(lease.Acquire{Name: "a", Holder: "w2", RequestID: "r", TTL: time.Second, Wait: time.Second})
	h.apply(lease.Acquire{Name: "d", Holder: "h", RequestID: "r", TTL: time.Second, LockDelay: 3 * time.Second})
	h.apply(lease.Acquire{Name: "d", Holder: "w1", RequestID: "r", TTL: time.Second, Wait: time.Second})
	h.apply(lease.Revoke{Name: "d", Token: 8, Reason: "stuck"})
	h.apply(lease.Write{Register: "x", Value: "v", Token: 4, Lease: "a"})
	h.apply(lease.Write{Register: "x", Value: "w", Token: 3})
	h.apply(lease.Write{Register: "y"})
	if s := h.table.Snapshot().Header; s.Leases != 3 || s.Waiters != 3 || s.Registers != 2 || s.EndedEver != 2 || !hasCooling(&h.table) {
		t.Fatalf("the small snapshot has the header %+v, want 3 leases (one cooling), 3 waiters, 2 registers and 2 ended grants", s)
	}
	return encode(t, &h.table)
}

// A snapshot is encoded exactly as existing snapshots on disk are.
func TestWriteSnapshot_Golden(t *testing.T) {
	const want = "a233081a87c4851b843763224c69b969fa05fbed41b9347406ba18bef66b12e4"
	if got := fmt.Sprintf("%x", sha256.Sum256(smallSnapshot(t))); got != want {
		t.Errorf("the snapshot has SHA-256 %s, want %s; a changed format would make existing snapshots unreadable", got, want)
	}
}

// ReadSnapshot rejects a snapshot that is truncated at any length or has a trailing byte.
func TestReadSnapshot_RejectsTruncatedOrTrailingBytes(t *testing.T) {
	whole := smallSnapshot(t)
	for size := range whole {
		if _, err := fsm.ReadSnapshot(bytes.NewReader(whole[:size])); err == nil {
			t.Errorf("ReadSnapshot accepted the first %d of %d bytes", size, len(whole))
		}
	}
	if _, err := fsm.ReadSnapshot(bytes.NewReader(append(bytes.Clone(whole), 0))); err == nil {
		t.Error("ReadSnapshot accepted a snapshot with a trailing byte")
	}
}

// A damaged length must not make the reader allocate that much memory. Without the limit, the first length
// would end in an unexpected EOF, and the second in a panic.
func TestReadSnapshot_RejectsAHugeRecordBeforeReadingIt(t *testing.T) {
	for _, size := range []uint64{64<<10 + 1, 1 << 62} {
		data := binary.AppendUvarint([]byte("leasehold snapshot\x02"), size)
		if _, err := fsm.ReadSnapshot(bytes.NewReader(data)); err == nil || !strings.Contains(err.Error(), "malformed") {
			t.Errorf("a record of %d bytes: got %v, want an error that calls it malformed", size, err)
		}
	}
}

// ReadSnapshot detects every single flipped bit, and never returns a different state.
func TestReadSnapshot_FlippedBit(t *testing.T) {
	whole := smallSnapshot(t)
	for i := range whole {
		for bit := range 8 {
			damaged := bytes.Clone(whole)
			damaged[i] ^= 1 << bit
			if table, err := fsm.ReadSnapshot(bytes.NewReader(damaged)); err == nil {
				t.Errorf("with bit %d of byte %d flipped, ReadSnapshot returned %+v, want an error", bit, i, table.Snapshot().Header)
			}
		}
	}
}

// largest returns a table whose records are as large as clients can make them, and its snapshot.
// Its register has a full list of writes.
func largest(t tester) (*lease.Table, []byte) {
	name := func(c string) string { return strings.Repeat(c, lease.MaxNameLen) }
	holder, id := strings.Repeat("h", lease.MaxHolderLen), strings.Repeat("r", lease.MaxRequestIDLen)
	value := strings.Repeat("v", lease.MaxValueLen)
	h := history{}
	h.next = lease.Entry{Index: 1 << 60, Term: 1 << 60, At: 1 << 60}
	acquire := lease.Acquire{Name: name("a"), Holder: holder, RequestID: id, TTL: 1000 * time.Hour, Wait: lease.MaxWait, LockDelay: lease.MaxLockDelay, Value: value}
	token := h.apply(acquire).Lease.Grant.Token
	acquire.RequestID = id[1:]
	h.apply(acquire)
	for range lease.WritesKept {
		h.apply(lease.Write{Register: name("x"), Value: value, Token: token, Lease: name("a")})
	}
	acquire.Name = name("b")
	token = h.apply(acquire).Lease.Grant.Token
	h.apply(lease.Revoke{Name: name("b"), Token: token, Reason: strings.Repeat("w", lease.MaxReasonLen)})
	return &h.table, encode(t, &h.table)
}

// The largest records that clients can create survive a round trip.
func TestSnapshot_RoundTrip_LargestRecords(t *testing.T) {
	want, data := largest(t)
	got, err := fsm.ReadSnapshot(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	checkSameTable(t, got, want)
}

// ReadSnapshot also detects every flipped bit in a register with the maximum of 16 writes, where a
// count that is too high could otherwise be mistaken for the maximum.
func TestReadSnapshot_FlippedBit_FullRegister(t *testing.T) {
	h := history{}
	h.next.Term = 1
	for i := range uint64(lease.WritesKept) {
		h.apply(lease.Write{Register: "x", Token: i % 3})
	}
	whole := encode(t, &h.table)
	for i := range whole {
		for bit := range 8 {
			damaged := bytes.Clone(whole)
			damaged[i] ^= 1 << bit
			if _, err := fsm.ReadSnapshot(bytes.NewReader(damaged)); err == nil {
				t.Errorf("with bit %d of byte %d flipped, ReadSnapshot accepted the snapshot", bit, i)
			}
		}
	}
}

// ReadSnapshot rejects an unsupported version, older or newer, and names it in the error.
func TestReadSnapshot_OtherVersion(t *testing.T) {
	for _, version := range []byte{0, 1, 4, 255} {
		data := smallSnapshot(t)
		data[len("leasehold snapshot")] = version
		_, err := fsm.ReadSnapshot(bytes.NewReader(data))
		if want := fmt.Sprintf("unsupported snapshot version %d: this version of leasehold reads versions 2 to 3", version); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// Freed names, refused acquires and abandoned waiters do not make a snapshot grow. Only the ring of
// 1,024 ended grants remains, and it is full at both measurements.
func TestWriteSnapshot_FreedNamesCostNothing(t *testing.T) {
	names := 50_000
	if testing.Short() {
		names = 5000
	}
	h := history{}
	h.next = lease.Entry{Index: 1 << 20, Term: 1, At: 1 << 41} // large enough that the varints keep their length
	acquireAndFree := func(from, to int) {
		for i := from; i < to; i++ {
			name, id := fmt.Sprintf("jobs/%08d", i), fmt.Sprintf("request-%08d", i)
			token := h.apply(lease.Acquire{Name: name, Holder: "alice", RequestID: id, TTL: time.Second, LockDelay: time.Second}).Lease.Grant.Token
			h.apply(lease.Acquire{Name: name, Holder: "bob", RequestID: id, TTL: time.Second})
			place := h.apply(lease.Acquire{Name: name, Holder: "carol", RequestID: id, TTL: time.Second, Wait: time.Second}).Waiter.Place
			h.apply(lease.Abandon{Name: name, Holder: "carol", RequestID: id, Place: place, Reason: lease.WaitOver})
			if i%2 == 0 {
				h.apply(lease.Release{Name: name, Holder: "alice", Token: token})
				continue
			}
			h.apply(lease.Expire{Name: name, Token: token, Renewal: token, Term: 1})
			h.apply(lease.Reopen{Name: name, Token: token})
		}
	}
	acquireAndFree(0, lease.EndedKept)
	before := len(encode(t, &h.table))
	acquireAndFree(lease.EndedKept, names)
	after := len(encode(t, &h.table))
	// Allow for two varints that may have grown: the count of ended grants and the hash.
	if after > before+16 {
		t.Errorf("the snapshot has grown from %d to %d bytes", before, after)
	}
	if s := h.table.Snapshot().Header; s.Leases != 0 || s.Waiters != 0 || s.EndedEver != uint64(names) {
		t.Errorf("the header is %+v, want no leases, no waiters and %d ended grants", s, names)
	}
}

// No input makes ReadSnapshot panic or allocate without bound, and every table that it returns
// survives another round trip.
func FuzzReadSnapshot(f *testing.F) {
	f.Add(smallSnapshot(f))
	f.Add(encode(f, new(lease.Table)))
	f.Add([]byte("leasehold snapshot\x01"))
	f.Add([]byte("leasehold snapshot\x02"))
	_, large := largest(f)
	f.Add(large)
	f.Fuzz(func(t *testing.T, data []byte) {
		table, err := fsm.ReadSnapshot(bytes.NewReader(data))
		if err != nil {
			return
		}
		again, err := fsm.ReadSnapshot(bytes.NewReader(encode(t, table)))
		if err != nil {
			t.Fatal(err)
		}
		checkSameTable(t, again, table)
	})
}
