package trace

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// newRecorder returns a recorder without Raft. Its first record will be a Role record.
func newRecorder() *Recorder {
	return New(Config{
		Self:   "n1",
		NodeID: func(id raft.ServerID) string { return string(id) },
		Kind:   func(l *raft.Log) string { return string(l.Data) },
	})
}

func addRequests(t *Recorder, rpc RPC, count int) {
	for range count {
		t.add(&Record{Type: Sent, RPC: rpc})
	}
}

func seqsOf(records []Record) []uint64 {
	var seqs []uint64
	for _, r := range records {
		seqs = append(seqs, r.Seq)
	}
	return seqs
}

func TestRead_PagesMergeBothRings(t *testing.T) {
	trace := newRecorder()
	for i := range 300 {
		addRequests(trace, Heartbeat, i%4)
		addRequests(trace, PreVote, i%3)
	}
	const total = 1 + 450 + 300
	for _, limit := range []int{1, 7, readStep, readStep + 1, total - 1, total, total + 1} {
		for after := uint64(0); after < total; {
			page := trace.Read(after, limit)
			if want := min(limit, int(total-after)); len(page.Records) != want {
				t.Fatalf("Read(%d, %d) returned %d records, want %d", after, limit, len(page.Records), want)
			}
			for _, r := range page.Records {
				if after++; r.Seq != after {
					t.Fatalf("limit %d: got record %d, want %d", limit, r.Seq, after)
				}
			}
			if page.Dropped != 0 || page.More != (after < total) {
				t.Fatalf("limit %d, up to record %d: Dropped = %d, More = %v", limit, after, page.Dropped, page.More)
			}
		}
	}
}

func TestRead_AtOrBeyondTheEnd_IsEmpty(t *testing.T) {
	trace := newRecorder()
	addRequests(trace, Heartbeat, 2)
	for _, after := range []uint64{3, 4, 1<<64 - 1} {
		if page := trace.Read(after, 10); len(page.Records) != 0 || page.Dropped != 0 || page.More || page.BootID != trace.bootID {
			t.Errorf("Read(%d) = %+v, want an empty page with the recorder's boot ID", after, page)
		}
	}
}

func TestRead_CountsOverwrittenRecords(t *testing.T) {
	trace := newRecorder()
	addRequests(trace, Heartbeat, largeRing+100) // Records 2 to 101 are overwritten.
	for _, c := range []struct {
		after   uint64
		limit   int
		seqs    []uint64
		dropped uint64
	}{
		{0, 1, []uint64{1}, 0}, // The gap follows the last returned record.
		{0, 3, []uint64{1, 102, 103}, 100},
		{1, 1, []uint64{102}, 100},
		{100, 1, []uint64{102}, 1},
		{101, 1, []uint64{102}, 0},
	} {
		page := trace.Read(c.after, c.limit)
		if !slices.Equal(seqsOf(page.Records), c.seqs) || page.Dropped != c.dropped || !page.More {
			t.Errorf("Read(%d, %d): records %v, Dropped = %d, More = %v; want %v, %d, true",
				c.after, c.limit, seqsOf(page.Records), page.Dropped, page.More, c.seqs, c.dropped)
		}
	}
	addRequests(trace, PreVote, smallRing) // Record 1 is overwritten too.
	if page := trace.Read(0, 20000); len(page.Records) != largeRing+smallRing || page.Dropped != 101 || page.More {
		t.Errorf("both rings are full: %d records, Dropped = %d, More = %v; want %d, 101, false", len(page.Records), page.Dropped, page.More, largeRing+smallRing)
	}
}

func TestRecorder_HeartbeatsCannotEvictAnElectionOrARepair(t *testing.T) {
	trace := newRecorder()
	election := []Record{
		{Type: Sent, RPC: TimeoutNow},
		{Type: Received, RPC: PreVote},
		{Type: Stored, Stored: WriteTerm},
		{Type: Stored, Stored: WriteVote},
		{Type: Response, RPC: RequestVote},
		{Type: Control},
		{Type: Received, RPC: AppendEntries, LogIndex: 9},
		{Type: Response, RPC: AppendEntries},
		{Type: Stored, Stored: WriteDelete},
		{Type: Received, RPC: InstallSnapshot},
		{Type: Stored, Stored: WriteSnapshot},
	}
	for i := range election {
		trace.add(&election[i])
	}
	for _, r := range []Record{
		{Type: Sent, RPC: Heartbeat},
		{Type: Response, RPC: AppendEntries, Success: true},
		{Type: Response, RPC: AppendEntries, Error: true},
		{Type: Response, RPC: InstallSnapshot, Error: true},
		{Type: Stored, Stored: WriteAppend},
	} {
		for range largeRing {
			trace.add(&r)
		}
	}
	page := trace.Read(0, 20000)
	if page.Dropped != 4*largeRing {
		t.Errorf("Dropped = %d, want %d", page.Dropped, 4*largeRing)
	}
	if got := page.Records[:1+len(election)]; got[0].Type != Role || !slices.Equal(got[1:], election) {
		t.Errorf("the trace begins with %+v, want a Role record and %+v", got, election)
	}
}

// A reader that follows the trace accounts for every record exactly once, as returned or as dropped,
// while writers overwrite the rings during its reads.
func TestRead_WhileRecordsAreAdded(t *testing.T) {
	const writers, each = 4, largeRing / 2
	trace := newRecorder()
	var running sync.WaitGroup
	for _, rpc := range [writers]RPC{Heartbeat, Heartbeat, AppendEntries, PreVote} {
		running.Go(func() { addRequests(trace, rpc, each) })
	}
	done := make(chan struct{})
	go func() { running.Wait(); close(done) }()

	var last Record
	var accounted uint64
	for finished := false; !finished; {
		select {
		case <-done:
			finished = true
		default:
		}
		page := trace.Read(last.Seq, 3*readStep)
		for _, r := range page.Records {
			if r.Seq <= last.Seq || r.At < last.At || r.At > page.Now {
				t.Fatalf("at time %v, record %+v follows %+v", page.Now, r, last)
			}
			last = r
		}
		accounted += uint64(len(page.Records)) + page.Dropped
		finished = finished && !page.More
	}
	if want := uint64(1 + writers*each); accounted != want || last.Seq != want {
		t.Errorf("accounted for %d records up to %d, want %d", accounted, last.Seq, want)
	}
}

func TestControl_BeforeRaftStarts_FollowsARoleRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		trace := newRecorder()
		time.Sleep(time.Second)
		began := time.Now()
		time.Sleep(2 * time.Second)
		trace.Control("kill", "n2", began, true)
		want := []Record{
			{Seq: 1, At: 3 * time.Second, Type: Role},
			{Seq: 2, At: 3 * time.Second, Type: Control, Action: "kill", Peer: "n2", Began: time.Second, Success: true},
		}
		if got := trace.Read(0, 10).Records; !slices.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestLog_RecordsEachRunOfTermAndKind(t *testing.T) {
	trace := newRecorder()
	var entries []*raft.Log
	for i, e := range []struct {
		term uint64
		kind string
	}{{2, "renew"}, {2, "renew"}, {3, "renew"}, {3, "acquire"}, {3, "renew"}, {3, "renew"}, {3, "renew"}} {
		entries = append(entries, &raft.Log{Index: uint64(10 + i), Term: e.term, Data: []byte(e.kind)})
	}
	if err := trace.Log(raft.NewInmemStore()).StoreLogs(entries); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, r := range trace.Read(1, 10).Records {
		got = append(got, fmt.Sprintf("%v %d+%d term %d %s", r.Stored, r.LogIndex, r.Entries, r.LogTerm, r.Kind))
	}
	want := []string{"append 10+2 term 2 renew", "append 12+1 term 3 renew", "append 13+1 term 3 acquire", "append 14+3 term 3 renew"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

var errDisk = errors.New("the disk has failed")

type failingStore struct{ *raft.InmemStore }

func (failingStore) StoreLogs([]*raft.Log) error { return errDisk }
func (failingStore) Set(_, _ []byte) error       { return errDisk }

func TestStores_FailedWriteIsNotRecorded(t *testing.T) {
	trace := newRecorder()
	for _, err := range []error{
		trace.Log(failingStore{}).StoreLog(&raft.Log{Index: 1}),
		trace.Stable(failingStore{}).Set([]byte(voteKey), []byte("n2:1")),
	} {
		if !errors.Is(err, errDisk) {
			t.Errorf("got %v, want the error of the store", err)
		}
	}
	if records := trace.Read(0, 10).Records; len(records) != 0 {
		t.Errorf("failed writes left the records %+v, want none", records)
	}
}

func TestSenders_FollowAnAddressAndStayBounded(t *testing.T) {
	trace := newRecorder()
	for i := range 3 * maxSenders {
		address := fmt.Appendf(nil, "host:%d", i/2) // Each address passes to a second node.
		id := fmt.Sprint("n", i)
		trace.Received(raft.RPC{Command: &raft.RequestVoteRequest{RPCHeader: raft.RPCHeader{ID: []byte(id), Addr: address}}})
		if got := trace.nodeAt(address); got != id || len(trace.senders.byAddress) > maxSenders {
			t.Fatalf("the node at %s is %q, want %s; the table has %d entries", address, got, id, len(trace.senders.byAddress))
		}
	}
}

// Config.Trace in package cluster states this size.
func TestRings_TakeAboutThreeMegabytes(t *testing.T) {
	if size := (largeRing + smallRing) * reflect.TypeFor[Record]().Size(); size > 3_500_000 {
		t.Errorf("the rings take %d bytes, want at most 3.5 MB", size)
	}
}

func TestLastEntry_FollowsWhatRaftAdopts(t *testing.T) {
	last := lastEntry{current: position{5, 2}}
	for _, step := range []struct {
		what   string
		record Record
		want   position // its index is Raft's last index after the step
	}{
		{"an append is stored", Record{Stored: WriteAppend, LogIndex: 6, Entries: 3, LogTerm: 3}, position{5, 2}},
		{"Raft adopts the append", Record{}, position{8, 3}},
		{"a shorter suffix replaces it", Record{Stored: WriteAppend, LogIndex: 6, Entries: 1, LogTerm: 4}, position{6, 4}},
		{"a snapshot arrives", Record{Type: Received, RPC: InstallSnapshot, LogIndex: 20, LogTerm: 5}, position{6, 4}},
		{"Raft installs the snapshot", Record{}, position{20, 5}},
		{"Raft refuses a later snapshot", Record{Type: Received, RPC: InstallSnapshot, LogIndex: 30, LogTerm: 6}, position{20, 5}},
	} {
		last.expect(&step.record)
		if got := last.at(step.want.index); got != step.want {
			t.Fatalf("%s: the last entry is %+v, want %+v", step.what, got, step.want)
		}
	}
}
