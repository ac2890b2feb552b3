package main

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// An outage simulates a cluster that is led by its first node until a fault is injected.
type outage struct {
	lasts     time.Duration
	hangs     bool   // a probe during the outage never returns; otherwise it fails immediately
	deposed   bool   // the first node has lost its leadership before the fault
	laterTerm uint64 // in which the second node leads after the fault; the first term is 1

	began    atomic.Pointer[time.Time]
	repaired bool
}

func (o *outage) probe(ctx context.Context) error {
	if began := o.began.Load(); began == nil || time.Since(*began) >= o.lasts {
		time.Sleep(2 * time.Millisecond)
		return nil
	}
	if o.hangs {
		<-ctx.Done()
	}
	return errors.New("no leader")
}

func (o *outage) status(server string) status {
	if o.began.Load() == nil {
		return status{leads: server == threeNodes.address(0, forClients) && !o.deposed, term: 1}
	}
	return status{leads: server == threeNodes.address(1, forClients), term: o.laterTerm}
}

// trial runs one trial in a bubble. Injecting the fault takes 10 ms.
func (o *outage) trial(t *testing.T) (gap time.Duration, err error) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster{peer: fake{onProbe: o.probe, onStatus: o.status}, ports: threeNodes}
		gap, err = c.trial(t.Context(), fault{
			inject: func(*cluster, int) error {
				o.began.Store(new(time.Now()))
				time.Sleep(10 * time.Millisecond)
				return nil
			},
			repair: func(*cluster, int) error { o.repaired = true; return nil },
		}, 0, 2)
		time.Sleep(time.Second) // the busy clients finish their calls
	})
	return gap, err
}

func TestTrial_MeasuresFromSignalToFirstSuccess(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		o := outage{lasts: 98 * time.Millisecond, hangs: hangs, laterTerm: 2}
		// The first probe after the outage starts at 100 ms and takes 2 ms.
		if gap, err := o.trial(t); gap != 102*time.Millisecond || err != nil || !o.repaired {
			t.Errorf("hangs=%v: gap %v, error %v, repaired %v; want a gap of 102ms and a repair", hangs, gap, err, o.repaired)
		}
	}
}

func TestTrial_FailsWithoutProofOfFailover(t *testing.T) {
	for want, o := range map[string]*outage{
		"lost its leadership":  {deposed: true, laterTerm: 2},
		"leads after term 1":   {laterTerm: 1},
		"no acquire succeeded": {lasts: time.Hour, laterTerm: 2},
	} {
		if _, err := o.trial(t); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
		if injected := o.began.Load() != nil; o.repaired != injected {
			t.Errorf("%s: injected %v, but repaired %v", want, injected, o.repaired)
		}
	}
}
