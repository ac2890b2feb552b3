package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"leasehold/client"
	"leasehold/examples/nodes"
)

// demonstrate starts a cluster if necessary, starts the replicas, and injects the configured
// faults. It then waits until every slot has a result, and stops everything that it started.
func demonstrate(ctx context.Context, s settings, out io.Writer) (r report, err error) {
	keep := func(closing func() error) { err = errors.Join(err, closing()) }
	if s.servers == "" {
		cluster, err := nodes.Start(3)
		if err != nil {
			return r, err
		}
		defer keep(cluster.Close)
		s.servers = strings.Join(cluster.Servers(), ",")
	}
	if err := s.answers(ctx); err != nil {
		return r, err
	}
	folder, err := os.MkdirTemp("", "cron-slots-")
	if err != nil {
		return r, err
	}
	defer keep(func() error { return os.RemoveAll(folder) })
	s.sqlite = filepath.Join(folder, "results.db")
	s.job = "report-" + time.Now().Format("20060102-150405.000") // a unique name for each run
	records, err := s.openRecords(ctx)
	if err != nil {
		return r, err
	}
	defer keep(records.close)
	if err := records.create(ctx); err != nil {
		return r, fmt.Errorf("create the tables: %w", err)
	}
	s.schedule.first = slot{time.Now().Add(s.schedule.every).Truncate(max(s.schedule.every, time.Millisecond))}
	if r, err = s.perform(ctx, out); err != nil {
		return r, err
	}
	err = r.read(ctx, s, records)
	return r, err
}

// perform runs the replicas until the last slot is done.
func (s settings) perform(ctx context.Context, out io.Writer) (r report, err error) {
	fmt.Fprintf(out, "%d replicas, %d slots, one every %v starting at %s UTC; a job takes %v, the TTL is %v\n",
		s.replicas, s.schedule.count, s.schedule.every, short(s.schedule.first.String()), s.work, s.ttl)
	crew, err := newCrew(s, out)
	if err != nil {
		return r, err
	}
	defer func() {
		err = errors.Join(err, crew.Close())
		r.pids = crew.PIDs()
	}()
	ctx, cancel := context.WithTimeoutCause(ctx, s.waitLimit(), errors.New("the demonstration timed out"))
	defer cancel()
	if r, err = crew.injectFaults(ctx); err != nil {
		return r, err
	}
	if !crew.has(allDone) {
		_, err = crew.until(ctx, func(e event) bool { return e.Kind == allDone })
	}
	r.events = crew.seen
	return r, err
}

// answers checks that the cluster responds. Without this check, the replicas would keep waiting for
// a cluster that does not exist.
func (s settings) answers(ctx context.Context) error {
	api, err := client.NewAPI(client.Config{Servers: s.serverList()})
	if err != nil {
		return err
	}
	defer api.Close()
	_, err = api.Lease(ctx, "any", client.Linearizable)
	return err
}

// waitLimit returns the time limit of a demonstration, which is far above its normal duration.
func (s settings) waitLimit() time.Duration {
	return time.Duration(s.schedule.count)*(s.schedule.every+s.work) + time.Duration(s.kills+s.pauses)*5*s.ttl + 30*time.Second
}
