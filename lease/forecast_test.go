package lease_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"leasehold/lease"
)

// A forecast that starts at any state agrees with the table after any commands, and leaves its own
// table unchanged. Growth reports every increase, and a restored table has the same usage.
func TestForecast_AgreesWithTable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m, table, base := newModel(), &lease.Table{}, &lease.Table{}
		e := lease.Entry{Index: 1, Term: 1}
		m.apply(e, lease.Lead{})
		table.Apply(e, lease.Lead{})
		base.Apply(e, lease.Lead{})
		next := func() lease.Command {
			e.Index++
			c := drawCommand(t, m, e)
			m.apply(e, c)
			return c
		}
		for i := range rapid.IntRange(0, 4).Draw(t, "queued requests") {
			e.Index++
			c := lease.Acquire{Name: "a", Holder: "alice", RequestID: strings.Repeat("q", i+1), TTL: time.Second, Wait: time.Second}
			m.apply(e, c)
			table.Apply(e, c)
			base.Apply(e, c)
		}
		for range rapid.IntRange(0, 40).Draw(t, "steps before") {
			c := next()
			table.Apply(e, c)
			base.Apply(e, c)
		}
		forecast, hash, usage := base.Forecast(), base.Hash(), base.Usage()
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			c := next()
			growth, before := forecast.Growth(c), table.Usage()
			forecast.Add(c)
			table.Apply(e, c)
			after := table.Usage()
			if got := forecast.Usage(); got != after {
				t.Fatalf("after %+v the forecast is %+v, want %+v", c, got, after)
			}
			want := lease.Usage{
				Leases: max(after.Leases-before.Leases, 0), Waiters: max(after.Waiters-before.Waiters, 0),
				Registers: after.Registers - before.Registers, Bytes: max(after.Bytes-before.Bytes, 0),
			}
			if growth != want {
				t.Fatalf("the growth of %+v is %+v, want %+v", c, growth, want)
			}
		}
		for _, name := range modelNames {
			if got, want := forecast.Waiters(name), len(slices.Collect(table.WaitersOf(name))); got != want {
				t.Fatalf("the forecast has %d waiters for %s, want %d", got, name, want)
			}
		}
		if base.Hash() != hash || base.Usage() != usage {
			t.Fatal("the forecast has changed its table")
		}
		checkRebuilds(t, table)
	})
}

func TestForecast_AgreesWithTable_WithSlots(t *testing.T) {
	holders := []string{"alice", "bob", "carol", "dave", "erin"}
	seeds := uint64(300)
	if testing.Short() {
		seeds = 30
	}
	for seed := range seeds {
		rnd, w := rand.New(rand.NewPCG(seed, 0)), replay(t, nil)
		var commands []lease.Command
		var forecast *lease.Forecast
		for step := range 80 {
			if step == 50 {
				forecast = replay(t, commands).table.Forecast()
			}
			moves := w.moves(holders)
			c, before := moves[rnd.IntN(len(moves))], w.table.Usage()
			commands = append(commands, c)
			w.check(c)
			if forecast == nil {
				continue
			}
			growth, after := forecast.Growth(c), w.table.Usage()
			if forecast.Add(c); forecast.Usage() != after {
				t.Fatalf("seed %d: after %+v the forecast is %+v, want %+v", seed, c, forecast.Usage(), after)
			}
			if growth.Bytes != max(after.Bytes-before.Bytes, 0) || growth.Leases != max(after.Leases-before.Leases, 0) {
				t.Fatalf("seed %d: the growth of %+v is %+v, but the usage went from %+v to %+v", seed, c, growth, before, after)
			}
			if restored := checkRebuilds(t, w.table).Usage(); restored != after {
				t.Fatalf("seed %d: the restored table has the usage %+v, want %+v", seed, restored, after)
			}
		}
	}
}

// The manual tells operators how the quota counts. The other tests compare the table only with itself.
func TestTable_Usage_CountsAsTheManualSays(t *testing.T) {
	const perLease, perWaiter, perRegister = 512, 16 << 10, 5 << 10
	l := newLog(t)
	for _, step := range []struct {
		command lease.Command
		added   int
	}{
		{lease.Acquire{Name: "a", Holder: "alice", RequestID: "r", Value: "v"}, perLease + len("a"+"alice"+"r"+"v")},
		{lease.Renew{Name: "a", Holder: "alice", Token: 1, Value: new("longer")}, len("longer") - len("v")},
		{lease.Acquire{Name: "a", Holder: "bob", RequestID: "r", Wait: time.Second}, perWaiter + len("a"+"bob"+"r")},
		{lease.Acquire{Name: "db", Holder: "bob", RequestID: "r", Slots: 2}, 2*perLease + len("db"+"db~1"+"bob"+"r")},
		{lease.Write{Register: "x", Value: "v"}, perRegister + len("x"+"v")},
	} {
		predicted, before := l.table.Forecast().Growth(step.command).Bytes, l.table.Usage().Bytes
		l.apply(step.command)
		if added := l.table.Usage().Bytes - before; added != int64(step.added) || predicted != added {
			t.Errorf("%+v added %d bytes after a prediction of %d, want %d", step.command, added, predicted, step.added)
		}
	}
}

func TestMaxGrowth_EqualsSizeOfLargestWaiter(t *testing.T) {
	c := lease.Acquire{
		Name: strings.Repeat("n", lease.MaxNameLen), Holder: strings.Repeat("h", lease.MaxHolderLen), RequestID: "first",
		Value: strings.Repeat("v", lease.MaxValueLen), TTL: time.Second, Wait: time.Second,
	}
	var table lease.Table
	table.Apply(lease.Entry{Index: 1}, c)
	c.RequestID = strings.Repeat("r", lease.MaxRequestIDLen)
	if got := table.Forecast().Growth(c).Bytes; got != lease.MaxGrowth {
		t.Errorf("the largest waiter adds %d bytes, want %d", got, lease.MaxGrowth)
	}
	if got := table.Forecast().Growth(lease.Write{Register: c.Name, Value: c.Value}).Bytes; got > lease.MaxGrowth {
		t.Errorf("the largest register adds %d bytes, want at most %d", got, lease.MaxGrowth)
	}
}
