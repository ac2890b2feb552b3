package sim

import (
	"context"

	"leasehold/faults"
	"leasehold/faults/lab"
	"leasehold/torture/history"
	"leasehold/torture/work"
)

// injectDiskFault makes a disk slow or full for the duration of the step, even if the node is down
// or restarts in the meantime.
func (sn *simulatedNodes) injectDiskFault(ctx context.Context, step faults.Step) {
	step.AtMillis = sn.log.Now().Milliseconds()
	sn.mu.Lock()
	sn.disks = append(sn.disks, step)
	sn.mu.Unlock()
	if injector := sn.cluster.Lab(step.Node); injector != nil && sn.Running(step.Node) {
		_, _ = injector.Begin(step.Fault) // a node that is stopping gets the fault when it restarts
	}
	work.Sleep(ctx, step.Duration())
}

// restoreDiskFaults starts the remaining disk faults of a node on the injector of its new process.
func (sn *simulatedNodes) restoreDiskFaults(id string, injector *lab.Injector) {
	for _, f := range sn.diskFaults(id) {
		_, _ = injector.Begin(f) // a new injector is neither full nor closed
	}
}

// diskFaults returns the active disk faults of a node, each with its remaining duration.
func (sn *simulatedNodes) diskFaults(id string) (active []faults.Fault) {
	now := sn.log.Now()
	sn.mu.Lock()
	defer sn.mu.Unlock()
	for _, step := range sn.disks {
		f := step.Fault
		if f.DurationMillis -= (now - step.At()).Milliseconds(); step.Node == id && f.DurationMillis > 0 {
			active = append(active, f)
		}
	}
	return active
}

// awaitDisk waits until a node's disk no longer hangs. On a real machine, a process cannot exit
// while its disk hangs, so no new process could start.
func (sn *simulatedNodes) awaitDisk(ctx context.Context, id string) {
	for _, f := range sn.diskFaults(id) {
		if history.KindOf(f) == history.HungDisk {
			work.Sleep(ctx, f.Duration())
		}
	}
}
