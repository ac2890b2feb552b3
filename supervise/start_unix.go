//go:build unix

package supervise

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"leasehold/client"
)

// startJob starts the monitor, and through it the guard and the command.
func startJob(l *client.Lease, command []string) (*job, error) {
	pipes, err := openPipes(3)
	if err != nil {
		return nil, err
	}
	questions, orders, reports := pipes[0], pipes[1], pipes[2]
	j := &job{
		lease: l, questions: questions.w, orders: orders.w, reportPipe: reports.r, monitorGone: make(chan struct{}),
		status: syscall.WaitStatus(syscall.SIGKILL),
	}
	j.monitor, err = helper(MonitorCommand, []*os.File{questions.r, orders.r, reports.w}, command)
	if err == nil {
		j.monitor.Env = append(os.Environ(),
			"LEASEHOLD_NAME="+l.Name(), "LEASEHOLD_TOKEN="+strconv.FormatUint(l.Token(), 10),
			"LEASEHOLD_HOLDER="+l.Holder(), "LEASEHOLD_CLUSTER_ID="+l.ClusterID(),
			"LEASEHOLD_SLOT="+strconv.Itoa(l.Slot()), "LEASEHOLD_GENERATION="+strconv.FormatUint(l.Generation(), 10))
		err = j.monitor.Start()
	}
	closeAll(questions.r, orders.r, reports.w)
	if err != nil {
		closeAll(questions.w, orders.w, reports.r)
		return nil, fmt.Errorf("start the monitor process: %w", err)
	}
	j.reports = receive(reports.r)
	go func() {
		_ = j.monitor.Wait()
		close(j.monitorGone)
	}()
	j.sendDeadline()
	if err := j.waitForStart(); err != nil {
		j.killRemaining() // it may have begun nevertheless
		j.close()
		return nil, err
	}
	return j, nil
}

// waitForStart waits until the command has been started, or may have been by a guard that
// is gone. The guard checks its deadline just before it starts the command. So it is sent later
// deadlines, and if the lease is lost meanwhile, there will be none.
func (j *job) waitForStart() error {
	late, starting := time.After(startTimeout), false
	tick := time.NewTicker(startTimeout / 100)
	defer tick.Stop()
	for {
		select {
		case r := <-j.reports:
			switch {
			case r.word == reportStarting:
				starting, j.guard = true, int(r.number)
			case r.word == reportFailed:
				return &StartError{Code: int(r.number), Err: errors.New(r.text)}
			case r.word == reportStarted, starting:
				j.record(r)
				return nil
			default:
				return j.helperError()
			}
		case <-tick.C:
			j.resumeHelpers() // they may be stopped already
			j.sendDeadline()
			if err := j.lease.Err(); err != nil && !starting {
				return err
			}
		case <-late:
			return fmt.Errorf("the command was not started within %v", startTimeout)
		}
	}
}

// helperError is why monitor or guard have died before the command was started. A signal
// for the whole group, as a terminal sends it, also reaches those that do not catch it yet.
func (j *job) helperError() error {
	select {
	case <-j.monitorGone:
		how, ok := j.monitor.ProcessState.Sys().(syscall.WaitStatus)
		if ok && how.Signaled() && slices.Contains(StopSignals, how.Signal()) {
			return &SignalError{how.Signal()}
		}
	case <-time.After(guardTimeout):
	}
	return errors.New("the guard process failed to start")
}
