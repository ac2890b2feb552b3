//go:build unix

package supervise

import (
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"leasehold/client"
	"leasehold/internal/interruption"
)

const (
	// startTimeout bounds the start of the guard and the command, which takes some
	// milliseconds.
	startTimeout = 10 * time.Second
	// deathTimeout is how long to wait for what was killed. Only a process that is
	// stuck in the kernel, or belongs to another user, takes longer than a moment.
	deathTimeout = 5 * time.Second
	// guardTimeout is how long the guard may take to kill all. It has less if the lease
	// is lost and its TTL is short.
	guardTimeout = time.Second
)

// job is a command that runs under a lease, as exec sees it.
type job struct {
	lease       *client.Lease
	monitor     *exec.Cmd
	questions   *os.File       // to the monitor
	orders      *os.File       // to the guard
	reportPipe  *os.File       // from the monitor and the guard
	reports     <-chan message // read from reportPipe
	monitorGone chan struct{}  // closed when the monitor has ended
	guard       int            // the process, 0 until it has reported
	deadline    time.Time      // the last one that the guard was sent

	seen validity // what enforce has last seen of the lease

	grace time.Duration // how long other processes may outlive the command; see grace_unix.go

	// What the helpers have reported.
	endTime  time.Time          // when the command's exit was reported, zero until then
	status   syscall.WaitStatus // of the command
	left     string             // names the processes that were sent TERM after the command's exit
	finished bool               // every process has ended without a KILL
	late     bool               // the guard has killed the job without an order
	gone     bool               // no process is left

	// What exec has decided.
	stop        syscall.Signal // the first INT or TERM that was forwarded, or 0
	stopTime    time.Time      // when that signal arrived
	signalled   time.Time      // when the latest signal arrived that may have caused the command's exit
	caughtUp    bool           // the job still ran when exec had handled all signals from before the command's exit
	interrupted syscall.Signal // the signal that ended the grace period, or 0
	lost        error          // why the lease counts as lost, or nil
	lostInGrace bool           // the command had exited before lost was set
	killAt      time.Time      // when KILL is due, zero until TERM is sent
	killOrdered bool           // exec has ordered the guard to kill the job
	forced      bool           // a second INT or TERM has caused such an order
	killed      time.Time      // when the guard began to kill, as far as is known
}

// ended reports whether the command has exited. Other processes of the job may still be running.
func (j *job) ended() bool { return !j.endTime.IsZero() }

func run(l *client.Lease, signals *Signals, command []string, grace time.Duration) (Result, error) {
	arriving, err := signals.jobStarts()
	if err != nil {
		return Result{}, err
	}
	defer signals.jobEnded()
	if err := l.Err(); err != nil {
		return Result{}, err
	}
	terminal := terminalSettings()
	j, err := startJob(l, command)
	if err != nil {
		return Result{}, err
	}
	defer j.close()
	j.grace = grace
	result := j.wait(signals, arriving)
	if reason := j.whyInterrupted(); reason != "" {
		interruption.FromContext(l.Context()).Set(reason)
	}
	if result.Lost != nil || result.CutOff != "" {
		terminal.restore()
	}
	return result, nil
}

// wait waits for the end of the command and of all that it has started, and ends them in
// time if the lease is lost.
func (j *job) wait(signals *Signals, arriving <-chan syscall.Signal) Result {
	started, leaseOver, reports := time.Now(), j.lease.Done(), j.reports
	timer := time.NewTimer(0)
	defer timer.Stop()
	handle := func(sig syscall.Signal) {
		switch {
		case j.followsExit(sig):
			j.interrupted = sig
			j.forward(sig) // it makes no difference who else has received it
		case time.Since(started) < repeatWindow:
			j.forward(sig) // the group may have got it before the command was there
		default:
			j.askMonitor(sig)
		}
		if !j.caughtUp && endsGrace(sig) {
			j.signalled = time.Now()
		}
	}
	flushed := make(chan struct{}, 1)
	for !j.gone {
		unguarded := false
		select {
		case <-j.monitorGone:
			unguarded = true
		case report, more := <-reports:
			if j.record(report); !more {
				reports = nil
			}
			if report.word == reportEnded {
				go func() { // flush can take long, and the deadlines must be sent meanwhile
					signals.flush()
					flushed <- struct{}{}
				}()
			}
		case <-flushed:
			for len(arriving) > 0 {
				handle(<-arriving)
			}
			j.caughtUp = j.killed.IsZero()
		case sig := <-arriving:
			handle(sig)
		case <-leaseOver:
			leaseOver = nil
		case <-timer.C:
			j.resumeHelpers()
			// It may be long until a guard that was killed can be reaped: it has to give
			// back its memory first, on a machine that may have no time for that.
			unguarded = dying(j.guard)
		}
		j.sendDeadline()
		next, late := j.enforce(time.Now())
		if unguarded || late {
			j.killRemaining()
			break
		}
		timer.Reset(time.Until(next))
	}
	if j.caughtUp && j.killAt.IsZero() {
		j.awaitInterrupt(signals, arriving)
	}
	return j.result()
}

// killRemaining has the monitor kill all, in place of a guard that has died, is about to,
// or does nothing. If it is the monitor that has died, the guard does it.
func (j *job) killRemaining() {
	closeAll(j.questions, j.orders)
	tick := time.NewTicker(guardTimeout / 10)
	defer tick.Stop()
	monitorGone, late := j.monitorGone, (<-chan time.Time)(nil)
	for !j.gone {
		select {
		case report, more := <-j.reports:
			if !more {
				return
			}
			j.record(report)
		case <-tick.C:
			j.resumeHelpers()
		case <-monitorGone:
			monitorGone, late = nil, time.After(deathTimeout)
		case <-late:
			return
		}
	}
}

// record updates the state of the job by a report.
func (j *job) record(report message) {
	switch report.word {
	case reportStarted:
		report.offer(j.questions)
		return
	case reportLate:
		j.late = true
	case reportGone:
		j.gone = true
	case reportAlone:
		j.forward(syscall.Signal(report.number))
		return
	case reportEnded:
		j.endTime, j.status = time.Now(), syscall.WaitStatus(report.number)
		return
	case reportMissed:
		j.interrupt(syscall.Signal(report.number))
		return
	case reportLeft:
		j.left = report.text
		return
	case reportFinished:
		j.finished = true
	default:
		return
	}
	if j.killed.IsZero() { // the guard kills what is left
		j.killed = time.Now()
	}
}

func (j *job) result() Result {
	if j.lostInGrace && j.finished && j.left == "" {
		j.lost = nil // the job was complete before TERM could be sent
	}
	if j.lost == nil {
		j.lost = j.lease.Err() // perhaps unnoticed
	}
	if j.lost == nil && j.late {
		j.lost = j.renewalError() // this process was stopped or starved meanwhile
	}
	result := Result{Status: StatusOf(j.status), Lost: j.lost, Gone: j.gone, CutOff: j.cutOff()}
	if result.Code == 0 && j.interrupted != 0 && (result.CutOff != "" || j.caughtUp) {
		// An interrupted job has not succeeded, and Control-C must abort the caller's script.
		result.Status = Status{Code: ExitSignal + int(j.interrupted), Signal: j.interrupted}
	}
	return result
}

// askMonitor asks whether a signal was for this process alone. If so, a report says it.
func (j *job) askMonitor(sig syscall.Signal) {
	message{word: askAlone, number: int64(sig)}.offer(j.questions)
}

// forward sends a signal on to the command. If the command has exited, the guard may report the
// signal back instead, so that it ends the grace period.
func (j *job) forward(sig syscall.Signal) {
	if sig == syscall.SIGINT || sig == syscall.SIGTERM {
		switch now := time.Now(); {
		case j.stop == 0:
			j.stop, j.stopTime = sig, now
		case sig == j.stop && now.Sub(j.stopTime) < repeatWindow:
			return
		default:
			j.forced = true
			j.kill()
			return
		}
	}
	j.order(orderForward, int64(sig))
	if slices.Contains(StopSignals, sig) {
		j.order(orderForward, int64(syscall.SIGCONT)) // one that is stopped would not see it
	}
	j.resumeHelpers()
}

// kill makes the guard kill all.
func (j *job) kill() {
	j.killOrdered = true
	if j.killed.IsZero() {
		j.killed = time.Now()
	}
	_ = j.orders.Close()
	j.resumeHelpers()
}

// resumeHelpers continues monitor and guard, which the command, or somebody else, may have
// stopped. They have work to do as long as the command runs. A guard that was stopped as soon as
// it was there has not reported yet, and the monitor may still wait for it to begin its program.
func (j *job) resumeHelpers() {
	select {
	case <-j.monitorGone:
	default:
		_ = j.monitor.Process.Signal(syscall.SIGCONT)
		if j.guard == 0 {
			resumeChildren(j.monitor.Process.Pid)
		}
	}
	if j.guard != 0 && !j.gone {
		_ = syscall.Kill(j.guard, syscall.SIGCONT)
	}
}

func (j *job) order(word string, number int64) { message{word: word, number: number}.offer(j.orders) }

// close ends the monitor. One that has got its KILL runs no more, so it is not waited for
// if reaping it takes long.
func (j *job) close() {
	defer closeAll(j.reportPipe)
	closeAll(j.questions, j.orders)
	for range 2 {
		select {
		case <-j.monitorGone:
			return
		case <-time.After(guardTimeout):
			_ = j.monitor.Process.Kill()
		}
	}
}
