package faulty_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/transport"
	"leasehold/transport/conntest"
	"leasehold/transport/memory"
)

// These values mirror the unexported constants of package faulty.
const (
	retransmission = 200 * time.Millisecond
	maxHeld        = 256 << 10
)

// open starts the transport of a node whose links have the faults of the injector.
func open(t *testing.T, id string, network transport.Network, address string, b *lab.Injector) *transport.Transport {
	t.Helper()
	n, err := transport.Open(transport.Config{
		Address: address, Network: network, Lab: b,
		Self:  func() transport.Hello { return transport.Hello{ID: id} },
		Admit: func(string, transport.Hello) error { return nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
	return n
}

// labPair is two nodes with fault injection, and a Raft connection from n1 to n2.
type labPair struct {
	t                    *testing.T
	n1, n2               *transport.Transport
	injector1, injector2 *lab.Injector
	near, far            net.Conn // the ends of the connection at n1 and n2
}

// openLab returns a labPair on the in-memory network m, or on TCP if m is nil.
func openLab(t *testing.T, m *memory.Network) *labPair {
	t.Helper()
	p := &labPair{t: t, injector1: lab.New(nil, 1), injector2: lab.New(nil, 2)}
	t.Cleanup(func() { p.injector1.Close(); p.injector2.Close() })
	node := func(name string, b *lab.Injector) *transport.Transport {
		if m == nil {
			return open(t, name, transport.TCP(), "127.0.0.1:0", b)
		}
		return open(t, name, m.Host(name+":1"), name+":1", b)
	}
	p.n1, p.n2 = node("n1", p.injector1), node("n2", p.injector2)
	p.near, p.far = p.dial()
	return p
}

func (p *labPair) dial() (near, far net.Conn) {
	p.t.Helper()
	near, err := p.n1.Raft().Dial(raft.ServerAddress(p.n2.Addr().String()), 20*time.Second)
	if err != nil {
		p.t.Fatal(err)
	}
	if far, err = p.n2.Raft().Accept(); err != nil {
		p.t.Fatal(err)
	}
	return near, far
}

// begin injects a fault. The default duration is one minute.
func begin(t *testing.T, b *lab.Injector, f faults.Fault) *lab.Active {
	t.Helper()
	if f.DurationMillis == 0 {
		f.DurationMillis = 60_000
	}
	a, err := b.Begin(f)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// A cut stalls both directions of an existing connection. When the cut expires, all data arrives in
// order.
func TestConn_Cut_StallsAndHealsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openLab(t, memory.New())
		conntest.Send(t, p.near, "be")
		conntest.WantText(t, p.far, "be")
		start := time.Now()
		begin(t, p.injector1, faults.Fault{Kind: faults.Cut, Peers: []string{"n2"}, DurationMillis: 5000})
		conntest.Send(t, p.near, "fore ")
		conntest.Send(t, p.near, "and after")
		conntest.Send(t, p.far, "answer")
		conntest.WantSilence(t, p.far, time.Second)
		conntest.WantSilence(t, p.near, time.Second)
		conntest.WantText(t, p.far, "fore and after")
		conntest.WantText(t, p.near, "answer")
		conntest.WantElapsed(t, start, 5*time.Second)
		if held := p.injector1.HeldBack(); held != 3 {
			t.Errorf("%d messages are counted as held back, want 3", held)
		}
		if held := p.injector2.HeldBack(); held != 0 {
			t.Errorf("the node without a fault counts %d messages as held back, want 0", held)
		}
	})
}

// A cut in one direction, outgoing or incoming, does not affect the other direction.
func TestConn_Cut_OneDirection(t *testing.T) {
	for direction, stalled := range map[faults.Direction]int{faults.Out: 0, faults.In: 1} {
		synctest.Test(t, func(t *testing.T) {
			p := openLab(t, memory.New())
			start := time.Now()
			begin(t, p.injector1, faults.Fault{Kind: faults.Cut, Direction: direction, DurationMillis: 3000})
			ends := []net.Conn{p.near, p.far}
			from, to := ends[stalled], ends[1-stalled]
			conntest.Send(t, from, "stalls")
			conntest.Send(t, to, "flows")
			conntest.WantText(t, from, "flows")
			conntest.WantElapsed(t, start, 0)
			conntest.WantText(t, to, "stalls")
			conntest.WantElapsed(t, start, 3*time.Second)
		})
	}
}

// A fault that names only other peers or clients does not affect the connection between n1 and n2.
func TestConn_IgnoresFaultsForOtherPeers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openLab(t, memory.New())
		start := time.Now()
		begin(t, p.injector1, faults.Fault{Kind: faults.Cut, Peers: []string{"n3", faults.Clients}})
		begin(t, p.injector2, faults.Fault{Kind: faults.Delay, DelayMillis: 1000, Peers: []string{"n2"}})
		conntest.Send(t, p.near, "x")
		conntest.WantText(t, p.far, "x")
		conntest.WantElapsed(t, start, 0)
	})
}

// Data flows only when the last of several overlapping cuts has ended. Healing a cut manually takes
// effect immediately.
func TestConn_Cut_HealedByHand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openLab(t, memory.New())
		start := time.Now()
		first := begin(t, p.injector1, faults.Fault{Kind: faults.Cut})
		begin(t, p.injector2, faults.Fault{Kind: faults.Cut, Direction: faults.In, DurationMillis: 2000})
		begin(t, p.injector1, faults.Fault{Kind: faults.Cut, DurationMillis: 4000})
		conntest.Send(t, p.near, "x")
		time.Sleep(time.Second)
		p.injector1.Heal(first.ID)
		conntest.WantText(t, p.far, "x")
		conntest.WantElapsed(t, start, 4*time.Second)
		begin(t, p.injector1, faults.Fault{Kind: faults.Cut})
		conntest.Send(t, p.near, "y")
		time.AfterFunc(time.Second, func() { p.injector1.HealAll() })
		conntest.WantText(t, p.far, "y")
		conntest.WantElapsed(t, start, 5*time.Second)
	})
}

// During a cut, writes succeed until the buffer is full. A write then blocks until its deadline, or
// completes when the buffer drains after the cut.
func TestConn_Cut_WriterMeetsFullBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openLab(t, memory.New())
		begin(t, p.injector1, faults.Fault{Kind: faults.Cut, DurationMillis: 10_000})
		p.near.SetWriteDeadline(time.Now().Add(3 * time.Second))
		start := time.Now()
		n, err := p.near.Write(make([]byte, 2*maxHeld))
		if n != maxHeld || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("Write: got %d, %v, want %d bytes and a timeout", n, err, maxHeld)
		}
		conntest.WantElapsed(t, start, 3*time.Second)
		p.near.SetWriteDeadline(time.Time{})
		written := make(chan error, 1)
		go func() {
			_, err := p.near.Write(make([]byte, 2*maxHeld))
			written <- err
		}()
		if _, err := io.ReadFull(p.far, make([]byte, 3*maxHeld)); err != nil {
			t.Error(err)
		}
		if err := <-written; err != nil {
			t.Error(err)
		}
		conntest.WantElapsed(t, start, 10*time.Second)
	})
}

// Data written before Close arrives when the cut ends, followed by EOF. In the meantime, Write and
// a second Close fail with net.ErrClosed.
func TestConn_Close_DuringCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openLab(t, memory.New())
		start := time.Now()
		begin(t, p.injector1, faults.Fault{Kind: faults.Cut, DurationMillis: 2000})
		conntest.Send(t, p.near, "last words")
		if err := p.near.Close(); err != nil {
			t.Error(err)
		}
		if _, err := p.near.Write([]byte("x")); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Write after Close: got %v, want net.ErrClosed", err)
		}
		if err := p.near.Close(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("second Close: got %v, want net.ErrClosed", err)
		}
		conntest.WantText(t, p.far, "last words")
		conntest.WantElapsed(t, start, 2*time.Second)
		conntest.WantEnd(t, p.far, io.EOF)
		near, far := p.dial()
		begin(t, p.injector1, faults.Fault{Kind: faults.Cut, DurationMillis: 2000})
		near.Close() // with no data pending
		conntest.WantSilence(t, far, time.Second)
		conntest.WantEnd(t, far, io.EOF)
		conntest.WantElapsed(t, start, 4*time.Second)
	})
}

// Close immediately unblocks a pending Read and Write, whichever direction is cut.
func TestConn_Close_FreesReaderAndWriter(t *testing.T) {
	for _, m := range []bool{true, false} {
		for _, direction := range []faults.Direction{faults.Out, faults.In, faults.Both} {
			check := func(t *testing.T, p *labPair) {
				ended := make(chan error, 2)
				reading, _ := p.dial() // A Raft connection does not read while it writes.
				go func() { _, err := reading.Read(make([]byte, 1)); ended <- err }()
				begin(t, p.injector1, faults.Fault{Kind: faults.Cut, Direction: direction})
				writing := make(chan struct{})
				go func() {
					close(writing)
					_, err := p.near.Write(make([]byte, 64<<20)) // more than the network's buffers hold
					ended <- err
				}()
				<-writing
				start := time.Now()
				if m {
					synctest.Wait()
				}
				p.near.Close()
				reading.Close()
				for range 2 {
					select {
					case err := <-ended:
						if !errors.Is(err, net.ErrClosed) {
							t.Errorf("cut %s: got %v, want %v", direction, err, net.ErrClosed)
						}
					case <-time.After(5 * time.Second):
						t.Errorf("cut %s: Read or Write is still blocked 5s after Close", direction)
					}
				}
				if took := time.Since(start); took > 5*time.Second {
					t.Errorf("cut %s: unblocking Read and Write took %v, want at most 5s", direction, took)
				}
			}
			if m {
				synctest.Test(t, func(t *testing.T) { check(t, openLab(t, memory.New())) })
			} else {
				check(t, openLab(t, nil))
			}
		}
	}
}

// Raft logs this error, so it must be the single error that a plain connection returns.
func TestConn_SetDeadline_ReportsAClosedConnectionOnce(t *testing.T) {
	c := openLab(t, nil).near
	c.Close()
	if err := c.SetDeadline(time.Time{}); !errors.Is(err, net.ErrClosed) || strings.Count(err.Error(), net.ErrClosed.Error()) != 1 {
		t.Errorf("SetDeadline after Close returned %q, want %q once", err, net.ErrClosed)
	}
}

// Closing a transport during a cut leaks no goroutine, and does not wait for the cut to end.
func TestConn_TransportCloses_DuringCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openLab(t, memory.New())
		start := time.Now()
		begin(t, p.injector1, faults.Fault{Kind: faults.Cut})
		conntest.Send(t, p.near, "x")
		conntest.Send(t, p.far, "y")
		conntest.WantSilence(t, p.near, time.Second) // makes near read through its queue of held data
		var dialled sync.WaitGroup
		dialled.Go(func() {
			if _, err := p.n1.Raft().Dial(raft.ServerAddress(p.n2.Addr().String()), time.Minute); err == nil {
				t.Error("a connection was made over a cut")
			}
		})
		dialled.Go(func() { // stalls at n1
			if c, err := p.n2.Raft().Dial(raft.ServerAddress(p.n1.Addr().String()), 10*time.Second); err == nil {
				t.Errorf("a connection was made over a cut: %v", c)
			}
		})
		time.Sleep(time.Second)
		if err := p.n1.Close(); err != nil {
			t.Error(err)
		}
		conntest.WantElapsed(t, start, 2*time.Second)
		dialled.Wait()
	})
}

// A jam holds back data on existing connections, and delivers all of it when the jam ends. A
// connection that is opened during the jam is not affected, so its data overtakes the older data.
func TestConn_Jam_IsOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openLab(t, memory.New())
		conntest.Send(t, p.near, "on time")
		conntest.WantText(t, p.far, "on time")
		start := time.Now()
		time.Sleep(time.Millisecond)
		begin(t, p.injector1, faults.Fault{Kind: faults.Jam, Peers: []string{"n2"}, DurationMillis: 5000})
		conntest.Send(t, p.near, "old")
		time.Sleep(time.Second)
		near, far := p.dial()
		conntest.Send(t, near, "new")
		conntest.WantText(t, far, "new")
		conntest.WantElapsed(t, start, 1001*time.Millisecond)
		p.near.Close() // as Raft does after a timeout
		conntest.WantText(t, p.far, "old")
		conntest.WantEnd(t, p.far, io.EOF)
		conntest.WantElapsed(t, start, 5001*time.Millisecond)
	})
}

// A delay adds the same latency to each packet, and does not accumulate from one packet to the
// next. Several delays add up, whether they are on one node or on both.
func TestConn_Delay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openLab(t, memory.New())
		begin(t, p.injector1, faults.Fault{Kind: faults.Delay, DelayMillis: 300, Direction: faults.Out})
		begin(t, p.injector1, faults.Fault{Kind: faults.Delay, DelayMillis: 100})
		begin(t, p.injector2, faults.Fault{Kind: faults.Delay, DelayMillis: 50, Direction: faults.In})
		start := time.Now()
		for _, word := range []string{"a", "b", "c"} {
			conntest.Send(t, p.near, word)
			time.Sleep(100 * time.Millisecond)
		}
		for i, word := range []string{"a", "b", "c"} {
			conntest.WantText(t, p.far, word)
			conntest.WantElapsed(t, start, 450*time.Millisecond+time.Duration(i)*100*time.Millisecond)
		}
		start = time.Now()
		conntest.Send(t, p.far, "back")
		conntest.WantText(t, p.near, "back")
		conntest.WantElapsed(t, start, 100*time.Millisecond)
		start = time.Now()
		p.dial() // two round trips: the TCP handshake, which n2's delay does not affect, and the preamble
		conntest.WantElapsed(t, start, 500*time.Millisecond+550*time.Millisecond)
		conntest.Send(t, p.near, "x")
		p.injector1.HealAll()
		start = time.Now()
		conntest.WantText(t, p.far, "x")
		conntest.WantElapsed(t, start, 50*time.Millisecond)
	})
}

// Jitter and loss delay packets by varying times, but never reorder them.
func TestConn_JitterAndLoss_KeepOrder(t *testing.T) {
	for _, f := range []faults.Fault{
		{Kind: faults.Delay, DelayMillis: 10, JitterMillis: 400},
		{Kind: faults.Loss, Percent: 50},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := openLab(t, memory.New())
			begin(t, p.injector1, f)
			var sent, got bytes.Buffer
			took := make(map[time.Duration]bool)
			go func() {
				for i := range 200 {
					word := strings.Repeat(string(rune('a'+i%26)), i)
					sent.WriteString(word)
					conntest.Send(t, p.near, word)
					time.Sleep(7 * time.Millisecond)
				}
				p.near.Close()
			}()
			last, b := time.Now(), make([]byte, 1<<10)
			for {
				n, err := p.far.Read(b)
				got.Write(b[:n])
				took[time.Since(last)] = true
				last = time.Now()
				if err != nil {
					break
				}
			}
			if got.String() != sent.String() {
				t.Errorf("%v: received %d bytes that differ from the %d bytes sent", f, got.Len(), sent.Len())
			}
			if len(took) < 5 {
				t.Errorf("%v: only %d distinct gaps between reads, want at least 5; the fault had no effect", f, len(took))
			}
		})
	}
}

// With 100% loss, nothing arrives until the fault ends. With 50% loss, a lost packet arrives after
// one or more retransmission timeouts.
func TestConn_Loss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := openLab(t, memory.New())
		start := time.Now()
		begin(t, p.injector1, faults.Fault{Kind: faults.Loss, Percent: 100, DurationMillis: 9000})
		conntest.Send(t, p.near, "x")
		conntest.WantText(t, p.far, "x")
		conntest.WantElapsed(t, start, 9*time.Second)
		begin(t, p.injector1, faults.Fault{Kind: faults.Loss, Percent: 50, DurationMillis: 600_000})
		seen := make(map[time.Duration]int)
		for range 400 {
			start = time.Now()
			conntest.Send(t, p.near, "x")
			conntest.WantText(t, p.far, "x")
			seen[time.Since(start)]++
		}
		for late, share := range map[time.Duration]int{0: 200, retransmission: 100, 3 * retransmission: 50} {
			if n := seen[late]; n < share/2 || n > share*2 {
				t.Errorf("%d of 400 packets were late by %v, want about %d: %v", n, late, share, seen)
			}
		}
	})
}

// Under random faults, both in memory and over TCP, all data arrives intact and in order in both
// directions.
func TestConn_Random(t *testing.T) {
	check := func(t *testing.T, p *labPair, unit time.Duration) {
		random := rand.New(rand.NewPCG(7, 7))
		const size = 2 << 20
		data := make([]byte, size)
		for i := range data {
			data[i] = byte(random.Uint32())
		}
		var all sync.WaitGroup
		turns := make(chan struct{}, 4) // paces the writers, so that they do not finish before the faults begin
		pour := func(c net.Conn, seed uint64) {
			random := rand.New(rand.NewPCG(seed, 0))
			for rest := data; len(rest) > 0; {
				<-turns
				n := min(len(rest), 1+random.IntN(64<<10))
				if _, err := c.Write(rest[:n]); err != nil {
					t.Error(err)
					return
				}
				rest = rest[n:]
			}
			c.Close()
		}
		drain := func(c net.Conn) {
			if got, err := io.ReadAll(c); err != nil || !bytes.Equal(got, data) {
				t.Errorf("got %d bytes, %v, want the %d that were written", len(got), err, len(data))
			}
		}
		near, far := p.dial()
		all.Go(func() { pour(p.near, 1) })
		all.Go(func() { drain(p.far) })
		all.Go(func() { pour(far, 2) })
		all.Go(func() { drain(near) })
		done := make(chan struct{})
		go func() { all.Wait(); close(done) }()
		ms := func() int64 { return 1 + random.Int64N(int64(20*unit/time.Millisecond)) }
		kinds := []faults.Kind{faults.Cut, faults.Jam, faults.Delay, faults.Loss}
		for begun := 0; ; begun++ {
			f := faults.Fault{
				Kind:           kinds[random.IntN(len(kinds))],
				Direction:      []faults.Direction{faults.In, faults.Out, faults.Both}[random.IntN(3)],
				DurationMillis: ms(),
			}
			switch f.Kind {
			case faults.Delay:
				f.DelayMillis, f.JitterMillis = ms(), ms()
			case faults.Loss:
				f.Percent = 1 + random.Int64N(100)
			}
			select {
			case <-done:
				if begun < 20 {
					t.Errorf("only %d faults were injected, want at least 20", begun)
				}
				return
			case <-time.After(time.Duration(random.Int64N(int64(unit)))):
			}
			for range 4 {
				select {
				case turns <- struct{}{}:
				default:
				}
			}
			begin(t, []*lab.Injector{p.injector1, p.injector2}[random.IntN(2)], f)
			if random.IntN(4) == 0 {
				p.injector1.HealAll()
			}
		}
	}
	t.Run("memory", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { check(t, openLab(t, memory.New()), 20*time.Millisecond) })
	})
	t.Run("tcp", func(t *testing.T) { check(t, openLab(t, nil), 2*time.Millisecond) })
}

// Over real TCP, a cut stalls both directions, deadlines still apply, and the held data arrives
// after the cut is healed.
func TestConn_Cut_TCP(t *testing.T) {
	p := openLab(t, nil)
	conntest.Send(t, p.near, "before")
	conntest.WantText(t, p.far, "before")
	cut := begin(t, p.injector1, faults.Fault{Kind: faults.Cut})
	conntest.Send(t, p.near, "out")
	conntest.Send(t, p.far, "in")
	conntest.WantSilence(t, p.far, 100*time.Millisecond)
	conntest.WantSilence(t, p.near, 100*time.Millisecond)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := p.n1.Probe(ctx, p.n2.Addr().String()); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("probe during the cut: got %v, want context.DeadlineExceeded", err)
	}
	p.injector1.Heal(cut.ID)
	conntest.WantText(t, p.far, "out")
	conntest.WantText(t, p.near, "in")
	p.near.Close()
	conntest.WantEnd(t, p.far, io.EOF)
}

// A node inspects the raw socket to detect a disconnected client. During a cut the socket is
// inaccessible, because the node could not have learned of a disconnect.
func TestConn_SyscallConn_TCP(t *testing.T) {
	p := openLab(t, nil)
	raw, err := p.near.(syscall.Conn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	asked := func() (yes bool) {
		if err := raw.Control(func(uintptr) { yes = true }); err != nil {
			t.Error(err)
		}
		return yes
	}
	before := asked()
	cut := begin(t, p.injector1, faults.Fault{Kind: faults.Cut})
	during := asked()
	p.injector1.Heal(cut.ID)
	if after := asked(); !before || during || !after {
		t.Errorf("the socket was accessible before, during and after the cut: %v %v %v, want true false true", before, during, after)
	}
}
